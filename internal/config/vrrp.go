package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// VRRPMode selects how an instance uses VRRP (RFC 9568, RFC 3768).
type VRRPMode string

// Modes of VRRP. An instance without VRRP has none of them: [Instance.VRRP] is nil.
const (
	// VRRPHybrid: the Raft owner speaks VRRP for the whole cluster and has the
	// addresses while it is VRRP master too.
	VRRPHybrid VRRPMode = "hybrid"
	// VRRPOnly: the instance is a plain VRRP router; Raft has no part in it.
	VRRPOnly VRRPMode = "only"
)

// VRRP is how an instance speaks VRRP. Keywords are keepalived's, and so are the
// defaults unless stated otherwise.
type VRRP struct {
	Pos  Pos
	Mode VRRPMode
	// Version is 2 or 3. Default: vrrp_version; IPv6 is always 3.
	Version int
	// IPv6 is the family of the virtual_ipaddress lines, all of which have one.
	IPv6 bool
	// Password is that of auth_type PASS, 1 to 8 bytes, version 2 only; empty is no
	// authentication. Never print it.
	Password string
	// AHPos is the line auth_type AH, if a password goes with it. raftvip does not speak AH.
	AHPos Pos
	// HMAC authenticates advertisements with a trailer; nil turns that off.
	HMAC *HMAC
	// Source is the sender's address; invalid: the interface's own.
	Source netip.Addr
	// TrackSource (track_src_ip): the absence of Source is a fault.
	TrackSource bool
	// Group is the multicast group. Default 224.0.0.18 or ff02::12.
	Group netip.Addr
	// Peers, if not empty, receive advertisements by unicast instead of multicast.
	Peers []VRRPPeer
	// TTL is that of packets to peers, 0 to 255; 0 is the kernel's. Default 255.
	TTL int
	// CheckSource drops packets from senders that are not in Peers.
	CheckSource bool
	// NoPeerIsFault (unicast_fault_no_peer): without a peer the instance is in
	// fault, instead of sending to the group.
	NoPeerIsFault bool
	// VMACBase (vmac_xmit_base) sends advertisements from the parent interface of Instance.VMAC.
	VMACBase bool
	// LowerPrio is how a master that has heard a lower priority announces its addresses.
	LowerPrio LowerPrio
	// PlainChecksum (v3_checksum_as_v2): version 3 over IPv4 without pseudo-header.
	PlainChecksum bool
	// SkipCheckAddresses: the address list is not compared while the sender stays
	// the same master.
	SkipCheckAddresses bool
	// LowerPrioNoAdvert: as master, do not answer an advertisement of lower priority
	// at once. HigherPrioSendAdvert: send one more when yielding.
	LowerPrioNoAdvert    bool
	HigherPrioSendAdvert bool
	// OwnerIgnoreAdverts ignores other routers' advertisements when the priority is 255.
	OwnerIgnoreAdverts bool
	// DownTimerAdverts is the number of missed advertisements before a take-over, 1
	// to 100. Default 3.
	DownTimerAdverts int
	// StartupDelay holds the instance at the start of the daemon. Default 0.
	StartupDelay time.Duration
	// DelayAfterBoot holds the instance until the machine has been up for so long. Default 0.
	DelayAfterBoot time.Duration
	// VRF is the VRF searched for the interface of Source if none is named; "" searches all.
	VRF string
	// Strict is vrrp_strict. Its effects are already applied to the fields above.
	Strict bool
}

// SilentUntil returns the end of StartupDelay and DelayAfterBoot for a daemon that started at began.
// Both times count from the machine's boot.
func (v *VRRP) SilentUntil(began time.Duration) time.Duration {
	return max(began+v.StartupDelay, v.DelayAfterBoot)
}

// A VRRPPeer is one line of unicast_peer.
type VRRPPeer struct {
	Pos  Pos
	Addr netip.Addr
	// MinTTL and MaxTTL bound the TTL of received packets, 0 to 255; -1 is unbounded.
	MinTTL, MaxTTL int
}

// Default groups of VRRP.
var (
	vrrpGroup4 = netip.MustParseAddr("224.0.0.18")
	vrrpGroup6 = netip.MustParseAddr("ff02::12")
)

// LowerPrio holds the garp_lower_prio_* settings.
type LowerPrio struct {
	// Repeat and Delay are as GARP.MasterRepeat and GARP.MasterDelay, and by default the same.
	// With vrrp_strict there are no such announcements, and Repeat is 0.
	Repeat int
	Delay  time.Duration
}

// vrrpBlock is the VRRP part of an instance until all blocks are read.
type vrrpBlock struct {
	VRRP
	sourceWord string
	hmacByTime bool // anti_replay time
}

// vrrpMode finds the mode of an instance first, because other keywords depend on it wherever it
// appears in the block. The last occurrence counts, as with other keywords.
func (l *loader) vrrpMode(block []*syntax.Node) (mode VRRPMode, pos Pos) {
	if l.opt.AllVRRP {
		mode = VRRPOnly
	} else if l.opt.Stage.SpeaksVRRP() {
		mode = VRRPHybrid
	}
	for _, n := range block {
		if n.Keyword() != "vrrp" || n.HasBlock || len(n.Args()) == 0 {
			continue
		}
		switch m := VRRPMode(n.Args()[0].Text); m {
		case VRRPHybrid, VRRPOnly:
			mode, pos = m, n.Pos
		default:
			mode, pos = "", n.Pos
		}
	}
	return mode, pos
}

// keywords are those of an instance that only VRRP uses. Where VRRP is off they have no effect, and
// nothing in them is looked at.
func (v *vrrpBlock) keywords() keywords {
	source := scalar("unicast_src_ip", &v.Source, func(l *loader, n *syntax.Node) (netip.Addr, bool) {
		v.sourceWord = n.Keyword()
		return l.plainAddress(n, "an IPv4 or IPv6 address of this node", false)
	}, netip.Addr.String)
	return keywords{
		number("version", &v.Version, 2, 3).inherits("vrrp_version"),
		source.shownIf(v.Source.IsValid()), source.alias("mcast_src_ip"),
		bareFlag("track_src_ip", &v.TrackSource),
		scalar("mcast_dst_ip", &v.Group, (*loader).multicastAddress, netip.Addr.String).inherits("vrrp_mcast_group4").shownIf(len(v.Peers) == 0),
		number("unicast_ttl", &v.TTL, 0, 255),
		bareFlag("check_unicast_src", &v.CheckSource).inherits("vrrp_check_unicast_src"),
		bareFlag("unicast_fault_no_peer", &v.NoPeerIsFault),
		flag("vmac_xmit_base", &v.VMACBase),
		flag("v3_checksum_as_v2", &v.PlainChecksum).inherits("v3_checksum_as_v2"),
		flag("skip_check_adv_addr", &v.SkipCheckAddresses).inherits("vrrp_skip_check_adv_addr"),
		flag("lower_prio_no_advert", &v.LowerPrioNoAdvert).inherits("vrrp_lower_prio_no_advert"),
		flag("higher_prio_send_advert", &v.HigherPrioSendAdvert).inherits("vrrp_higher_prio_send_advert"),
		flag("owner_ignore_adverts", &v.OwnerIgnoreAdverts).inherits("vrrp_owner_ignore_adverts"),
		number("down_timer_adverts", &v.DownTimerAdverts, 1, 100).inherits("vrrp_down_timer_adverts"),
		interfaceWord("vrf", &v.VRF, "the name of a VRF"),
		seconds("garp_lower_prio_delay", &v.LowerPrio.Delay, "0", "4294").inherits("vrrp_garp_lower_prio_delay"),
		number("garp_lower_prio_repeat", &v.LowerPrio.Repeat, 0, 10000).inherits("vrrp_garp_lower_prio_repeat"),
		flag("strict_mode", &v.Strict).inherits("vrrp_strict"),
		{name: "native_ipv6", read: (*loader).noValue}, // deprecated: always so
		lineList("unicast_peer", v.Peers, v.readPeers, func(p VRRPPeer) (string, Pos) {
			return joinWords(p.Addr.String(), wordIf(p.MinTTL >= 0, "min_ttl "+strconv.Itoa(p.MinTTL)), wordIf(p.MaxTTL >= 0, "max_ttl "+strconv.Itoa(p.MaxTTL))), p.Pos
		}),
		keyword{name: "authentication", block: true, read: v.readAuthentication, show: func(s *shower) {
			s.secrets[s.block] = v.Password
			s.line("#", "authentication { auth_type PASS }", s.where()+"; its password is not shown")
		}}.shownIf(v.Password != ""),
		keyword{name: "auth_hmac", block: true, read: v.readHMAC, show: func(s *shower) {
			s.secrets[s.block] = fmt.Sprint(v.HMAC.Keys)
			s.line("#", fmt.Sprintf("auth_hmac { active_key %d ; mode %s }", v.HMAC.Active, v.HMAC.Mode), s.where()+"; its keys are not shown")
		}}.shownIf(v.HMAC != nil),
	}
}

// vrrpKeywords are those of global_defs that only VRRP uses. The instances show what they inherit.
func (d *defaults) vrrpKeywords() keywords {
	group := func(name string, to *netip.Addr, family string) keyword {
		return scalar(name, to, func(l *loader, n *syntax.Node) (netip.Addr, bool) {
			a, ok := l.multicastAddress(n)
			if ok && a.Is6() != to.Is6() {
				l.errorf(n.Pos, "%s %s: wrong family; must be an %s multicast address", name, a, family)
				return a, false
			}
			return a, ok
		}, netip.Addr.String)
	}
	v := &d.vrrp
	return keywords{
		group("vrrp_mcast_group4", &d.group4, "IPv4").hidden(),
		group("vrrp_mcast_group6", &d.group6, "IPv6").hidden(),
		bareFlag("vrrp_skip_check_adv_addr", &v.SkipCheckAddresses).hidden(),
		bareFlag("vrrp_check_unicast_src", &v.CheckSource).hidden(),
		flag("vrrp_lower_prio_no_advert", &v.LowerPrioNoAdvert).hidden(),
		flag("vrrp_higher_prio_send_advert", &v.HigherPrioSendAdvert).hidden(),
		flag("vrrp_owner_ignore_adverts", &v.OwnerIgnoreAdverts).hidden(),
		bareFlag("vrrp_strict", &v.Strict).hidden(),
		flag("v3_checksum_as_v2", &v.PlainChecksum).hidden(),
		number("vrrp_down_timer_adverts", &v.DownTimerAdverts, 1, 100).hidden(),
		seconds("vrrp_garp_lower_prio_delay", &v.LowerPrio.Delay, "0", "4294").hidden(),
		number("vrrp_garp_lower_prio_repeat", &v.LowerPrio.Repeat, 0, 10000).hidden(),
	}
}

func (l *loader) multicastAddress(n *syntax.Node) (netip.Addr, bool) {
	return l.plainAddress(n, "a multicast address", true)
}

// plainAddress reads an address without length or zone.
func (l *loader) plainAddress(n *syntax.Node, allowed string, multicast bool) (netip.Addr, bool) {
	s, ok := l.value(n, allowed)
	if !ok {
		return netip.Addr{}, false
	}
	a, err := netip.ParseAddr(l.withoutLength(n.Pos, n.Keyword(), s))
	return a, l.require(err == nil && a.Zone() == "" && !a.Is4In6() && !a.IsUnspecified() && !a.IsLoopback() && a.IsMulticast() == multicast, n, allowed)
}

// withoutLength takes the prefix length off an address that needs none.
func (l *loader) withoutLength(pos Pos, keyword, s string) string {
	address, length, ok := strings.Cut(s, "/")
	if _, err := netip.ParsePrefix(s); !ok || err != nil {
		return s
	}
	l.notef(pos, "%s: %s: /%s is ignored, as in keepalived; write the address alone", keyword, s, length)
	return address
}

// maxPassword is what fits into an advertisement of version 2.
const maxPassword = 8

// withoutAuthentication ends the warnings about an incomplete block. Completing it on one router would make two masters.
const withoutAuthentication = "there is no authentication, as in keepalived; remove the block, or correct it on all routers at once, because routers that differ in it both become master"

// readAuthentication reads auth_type and auth_pass. The password is never shown.
func (v *vrrpBlock) readAuthentication(l *loader, n *syntax.Node) {
	l.noMore(n, 0)
	var kind, pass string
	var ah Pos
	reported := false
	l.statements(ctxAuthentication, n.Block, keywords{
		// The words of this line are not shown either: in a block on one line, they include the password.
		{name: "auth_type", read: func(l *loader, n *syntax.Node) {
			args := texts(n.Args())
			switch {
			case len(args) == 0:
				l.errorf(n.Pos, "auth_type: missing value; must be PASS")
				reported = true
			case args[0] == "AH":
				l.warnf(n.Pos, "auth_type AH: not supported; advertisements are sent without authentication, and peers with AH drop them: write auth_type PASS on all routers")
				kind, ah = args[0], n.Pos
			case args[0] == "PASS":
				kind = args[0]
				if len(args) > 1 {
					l.warnf(n.Pos, "auth_type: the words after PASS are ignored, as in keepalived")
				}
			default:
				l.warnf(n.Pos, "auth_type: unknown type, so the line is ignored; the type is PASS, with nothing after it on the line")
			}
		}},
		{name: "auth_pass", read: func(l *loader, n *syntax.Node) {
			args := n.Args()
			if len(args) == 0 || args[0].Text == "" {
				l.errorf(n.Pos, "auth_pass: missing value; must be a password of 1 to 8 bytes")
				reported = true
				return
			}
			s := args[0].Text
			if len(args) > 1 {
				l.warnf(n.Pos, "auth_pass: only the first word counts; put a password with blanks in double quotes")
			}
			if len(s) > maxPassword {
				l.notef(n.Pos, "auth_pass: only the first %d of its %d bytes count, as in keepalived", maxPassword, len(s))
				s = s[:maxPassword]
			}
			pass = s
		}},
	})
	switch {
	case kind == "AH" && pass != "":
		v.AHPos = ah
	case reported, kind == "AH":
	case len(n.Block) == 0:
		l.warnf(n.Pos, "authentication: neither auth_type nor auth_pass; there is no authentication")
	case kind == "":
		l.warnf(n.Pos, "authentication: no auth_type PASS; %s", withoutAuthentication)
	case pass == "":
		l.warnf(n.Pos, "authentication: no auth_pass on a line of its own; %s", withoutAuthentication)
	default:
		v.Password = pass
	}
}

// readPeers reads lines of ADDRESS [min_ttl N] [max_ttl N].
func (v *vrrpBlock) readPeers(l *loader, n *syntax.Node) {
	l.noMore(n, 0)
	for _, line := range n.Block {
		l.seq++
		if line.HasBlock {
			l.errorf(line.Pos, "unicast_peer: no block in braces is allowed here; write one address per line")
			continue
		}
		a, err := netip.ParseAddr(l.withoutLength(line.Pos, n.Keyword(), line.Keyword()))
		if err != nil || a.Is4In6() || a.Zone() != "" || a.IsUnspecified() || a.IsMulticast() || a.IsLoopback() {
			l.errorf(line.Pos, "unicast_peer: %s: must be the IPv4 or IPv6 address of another node", shorten(line.Keyword()))
			continue
		}
		p := VRRPPeer{Pos: line.Pos, Addr: a, MinTTL: -1, MaxTTL: -1}
		if l.peerOptions(line, &p) {
			if i := slices.IndexFunc(v.Peers, func(o VRRPPeer) bool { return o.Addr == a }); i >= 0 {
				l.warnf(line.Pos, "unicast_peer: %s is written twice, first at %s; the second is ignored", a, v.Peers[i].Pos)
				continue
			}
			v.Peers = append(v.Peers, p)
		}
	}
}

func (l *loader) peerOptions(line *syntax.Node, p *VRRPPeer) bool {
	words := line.Args()
	for i := 0; i < len(words); i++ {
		to := map[string]*int{"min_ttl": &p.MinTTL, "max_ttl": &p.MaxTTL}[words[i].Text]
		if to == nil {
			l.errorf(line.Pos, "unicast_peer: unknown word %s; allowed after the address: min_ttl N, max_ttl N", quoteUnknown(words[i].Text))
			return false
		}
		i++
		if i == len(words) {
			l.errorf(line.Pos, "unicast_peer: %s: missing value; must be %s", words[i-1].Text, wholeNumber(0, 255))
			return false
		}
		var ok bool
		*to, ok = l.integerWord(line.Pos, "unicast_peer: "+words[i-1].Text, words[i].Text, 0, 255)
		if !ok {
			return false
		}
		if to == &p.MaxTTL && *to == 0 {
			l.warnf(line.Pos, "unicast_peer: max_ttl 0: no packet arrives with TTL 0; taken as no limit")
			*to = -1
		}
	}
	if p.MinTTL >= 0 && p.MaxTTL >= 0 && p.MinTTL > p.MaxTTL {
		l.errorf(line.Pos, "unicast_peer: min_ttl %d: must not be above max_ttl %d", p.MinTTL, p.MaxTTL)
		return false
	}
	return true
}
