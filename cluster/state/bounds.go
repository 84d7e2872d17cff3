package state

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/raftvip/raftvip/internal/vipaddr"
)

// Limits of the replicated state. From feature level 2 on, the state machine enforces them for
// every proposal, because every node must store whatever one member adds.
const (
	// MaxGroupName is the maximum length of a group name in bytes. The wire format has one byte for
	// the length.
	MaxGroupName = 255
	// MaxNodes is far above the cluster size that suits Raft.
	MaxNodes = 64
	// maxRemoved is the number of removed nodes that are told why they are refused. Older ones are
	// forgotten and then treated as unknown peers.
	maxRemoved = 256
	// MaxInstances and MaxAddresses apply to the whole cluster.
	MaxInstances = 1024
	MaxAddresses = 4096
	// maxTokens limits the number of join tokens, and MaxTokenUses the nodes that can join with one
	// token.
	maxTokens    = 256
	MaxTokenUses = 100
	// MaxInstanceName and MaxText limit an instance name and a history text, in bytes.
	MaxInstanceName = 255
	MaxText         = 1000
	// MinHeartbeat and MaxHeartbeat limit the failure detection time. An operator may configure at
	// most 10 s, but a guard may need more.
	MinHeartbeat = 20 * time.Millisecond
	MaxHeartbeat = time.Minute
)

// bounded reports whether the limits apply to this state. Log entries from before the limits
// existed must keep their effect.
func (s *State) bounded() bool { return s.Level >= 2 }

// printable replaces control characters and truncates text to most bytes.
func printable(text string, most int) string {
	text = strings.Map(func(r rune) rune {
		if r == utf8.RuneError || !unicode.IsPrint(r) {
			return '?'
		}
		return r
	}, text)
	if len(text) <= most {
		return text
	}
	const more = "..."
	cut := most - len(more)
	for cut > 0 && !utf8.RuneStart(text[cut]) {
		cut--
	}
	return text[:cut] + more
}

// checkText rejects a name that is too long or contains control characters.
func checkText(what, text string, most int) error {
	if len(text) > most || printable(text, most) != text {
		return Refuse(CodeBadRequest, "", "%s %q: must be at most %d bytes of printable text", what, printable(text, 80), most)
	}
	return nil
}

// checkInstance validates an instance.
func checkInstance(in Instance) error {
	if in.Name == "" {
		return Refuse(CodeBadRequest, "", "an instance has no name")
	}
	if err := checkText("instance", in.Name, MaxInstanceName); err != nil {
		return err
	}
	if err := checkText("group", in.Group, MaxGroupName); err != nil {
		return err
	}
	if in.VRRP != "" && in.VRRP != "hybrid" {
		return Refuse(CodeBadRequest, "", "instance %s: unknown vrrp mode %q", in.Name, printable(in.VRRP, 80))
	}
	if in.VirtualRouterID < 0 || in.VirtualRouterID > 255 {
		return Refuse(CodeBadRequest, "", "instance %s: virtual_router_id %d: must be 0 to 255", in.Name, in.VirtualRouterID)
	}
	if err := checkGARP(in.GARP); err != nil {
		return Refuse(CodeBadRequest, "", "instance %s: %s", in.Name, err)
	}
	for _, a := range in.Addresses {
		if err := checkVIP(a); err != nil {
			return err
		}
	}
	return nil
}

// checkGARP applies the same limits as the configuration file: 4294 seconds and 10000 packets.
func checkGARP(g GARP) error {
	const longest, most = 4294 * time.Second, 10000
	for _, d := range []time.Duration{g.MasterDelay, g.MasterRefresh, g.Interval, g.GNAInterval} {
		if d < 0 || d > longest+time.Second {
			return fmt.Errorf("announcement interval %s: must be 0 to %s", d, longest)
		}
	}
	for _, k := range []int{g.MasterRepeat, g.MasterRefreshRepeat} {
		if k < 0 || k > most {
			return fmt.Errorf("%d announcements: must be 0 to %d", k, most)
		}
	}
	return nil
}

// checkVIP validates a virtual address. It does not require an interface, because the instance may
// name one for all of its addresses.
func checkVIP(a Address) error {
	err := vipaddr.Check(a.Prefix)
	if err == nil && a.Dev != "" {
		err = vipaddr.CheckInterface(a.Dev)
	}
	if err != nil {
		return Refuse(CodeBadRequest, "", "virtual address %s: %s", printable(a.Prefix.String(), 80), err)
	}
	if a.Brd != "" && a.Brd != "+" && a.Brd != "-" {
		if brd, err := netip.ParseAddr(a.Brd); err != nil || !brd.Is4() {
			return Refuse(CodeBadRequest, "", "virtual address %s: brd %q: must be an IPv4 address, + or -", a.Prefix, printable(a.Brd, 80))
		}
	}
	if _, err := vipaddr.ParseOptions(a.Options); err != nil {
		return Refuse(CodeBadRequest, "", "virtual address %s: %s", a.Prefix, printable(err.Error(), 200))
	}
	for what, text := range map[string]string{"scope": a.Scope, "label": a.Label} {
		if err := checkText(what, text, 15); err != nil {
			return err
		}
	}
	return nil
}

// checkInstances validates each instance and the limits on their total.
func checkInstances(all []Instance) error {
	if len(all) > MaxInstances {
		return Refuse(CodeBadRequest, "", "%d instances: at most %d are allowed", len(all), MaxInstances)
	}
	addresses := 0
	for _, in := range all {
		if err := checkInstance(in); err != nil {
			return err
		}
		addresses += len(in.Addresses)
	}
	if addresses > MaxAddresses {
		return Refuse(CodeBadRequest, "", "%d virtual addresses: at most %d are allowed", addresses, MaxAddresses)
	}
	return nil
}

func checkHeartbeat(d time.Duration) error {
	if d < MinHeartbeat || d > MaxHeartbeat {
		return Refuse(CodeBadRequest, "", "heartbeat_timeout %s: must be %s to %gs", d, MinHeartbeat, MaxHeartbeat.Seconds())
	}
	return nil
}

// checkToken validates a token record.
func (s *State) checkToken(t TokenRecord) error {
	if t.ID == "" || len(t.ID) > MaxTokenID || len(t.Hash) > MaxProof || checkText("token", t.ID+t.Hash, MaxTokenID+MaxProof) != nil {
		return Refuse(CodeBadRequest, "", "token %q is invalid", printable(t.ID, 80))
	}
	if t.Uses < 1 || t.Uses > MaxTokenUses {
		return Refuse(CodeBadRequest, "", "token %s: must be valid for 1 to %d nodes", t.ID, MaxTokenUses)
	}
	if _, known := s.Tokens[t.ID]; !known && len(s.Tokens) >= maxTokens {
		return Refuse(CodeBadRequest, `revoke some first, see "raftvip token list"`, "the cluster already has the maximum of %d join tokens", len(s.Tokens))
	}
	return nil
}

// forgetRemoved drops the oldest removed nodes beyond maxRemoved.
func (s *State) forgetRemoved() {
	if len(s.Removed) <= maxRemoved {
		return
	}
	ids := slices.SortedFunc(maps.Keys(s.Removed), func(a, b string) int {
		return cmp.Or(s.Removed[a].At.Compare(s.Removed[b].At), cmp.Compare(a, b))
	})
	for _, id := range ids[:len(ids)-maxRemoved] {
		delete(s.Removed, id)
	}
}

// MaxTokenID and MaxProof limit the ID and the hash of a token, in bytes.
const (
	MaxTokenID = 64
	MaxProof   = 128
)
