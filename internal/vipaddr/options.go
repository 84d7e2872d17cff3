package vipaddr

import (
	"fmt"
	"net/netip"
	"strings"
)

// Options are an address's attributes other than prefix length, broadcast address, scope and label
// (ip-address(8)). The zero value describes an ordinary address.
type Options struct {
	// Peer is the other end of a point-to-point address, with the length of its subnet, or
	// invalid.
	Peer netip.Prefix
	// Preferred: the node may send from the IPv6 address (preferred_lft above 0).
	Preferred bool
	// NoPrefixRoute: the address brings no route to its subnet.
	NoPrefixRoute bool
	// Home and ManageTemporary are IPv6 only: a home address (RFC 6275), and one from which
	// the kernel makes temporary ones (RFC 8981).
	Home            bool
	ManageTemporary bool
	// NoTrack: a removed address is not restored until the node next becomes the owner.
	NoTrack bool
}

// flags are the options without a value, by the word that they have in a file.
func (o *Options) flags() []flagOption {
	return []flagOption{
		{"preferred_lft forever", &o.Preferred}, {"noprefixroute", &o.NoPrefixRoute}, {"home", &o.Home},
		{"mngtmpaddr", &o.ManageTemporary}, {"no_track", &o.NoTrack},
	}
}

type flagOption struct {
	words string
	on    *bool
}

// String is the options as in a file.
func (o Options) String() string {
	var words []string
	if o.Peer.IsValid() {
		words = append(words, "peer "+o.Peer.String())
	}
	for _, f := range o.flags() {
		if *f.on {
			words = append(words, f.words)
		}
	}
	return strings.Join(words, " ")
}

// ParseOptions reads what String has written.
func ParseOptions(s string) (o Options, err error) {
	rest := s + " "
	if after, ok := strings.CutPrefix(rest, "peer "); ok {
		peer, more, _ := strings.Cut(after, " ")
		if o.Peer, err = netip.ParsePrefix(peer); err != nil {
			return Options{}, fmt.Errorf("options of an address %q: %w", s, err)
		}
		rest = more
	}
	for _, f := range o.flags() {
		if after, ok := strings.CutPrefix(rest, f.words+" "); ok {
			*f.on, rest = true, after
		}
	}
	if strings.TrimSpace(rest) != "" {
		return Options{}, fmt.Errorf("options of an address %q: unknown %q", s, strings.TrimSpace(rest))
	}
	return o, nil
}
