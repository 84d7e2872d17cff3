package config

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/config/syntax"
)

// A BGP is a bgp block.
type BGP struct {
	Pos Pos
	// Settings are passed to the BGP driver.
	Settings message.BGP
}

const asAllowed = "the number of an autonomous system, between 1 and 4294967295"

func (l *loader) bgp(n *syntax.Node) {
	name, ok := l.newAnnouncer(AnnounceBGP, n)
	if !ok {
		return
	}
	b := &BGP{Pos: n.Pos, Settings: message.BGP{Name: name, HoldTime: 9 * time.Second, PreferEpoch: message.PreferMED, Linger: time.Second}}
	s := &b.Settings
	var preferPos Pos
	l.statements(ctxBGP, n.Block, map[string]statement{
		"local_as": {read: l.setAS(&s.LocalAS)},
		"router_id": {read: func(n *syntax.Node) {
			const allowed = "an IPv4 address, or auto"
			v, ok := l.value(n, allowed)
			if !ok || v == "auto" {
				return
			}
			a, err := netip.ParseAddr(v)
			if err != nil || !a.Is4() || a.IsUnspecified() {
				l.errorf(n.Pos, "router_id %s: must be %s", shorten(v), allowed)
				return
			}
			s.RouterID = a
		}},
		"hold_time": {read: func(n *syntax.Node) {
			const allowed = "whole seconds between 3s and 65535s"
			if d, ok := l.duration(n, allowed, 3*time.Second, 65535*time.Second); ok && d%time.Second != 0 {
				l.errorf(n.Pos, "hold_time %s: must be %s", d, allowed)
			} else if ok {
				s.HoldTime = d
			}
		}},
		"prefer_epoch": {read: func(n *syntax.Node) {
			preferPos = n.Pos
			if v := l.oneOf(n, string(message.PreferMED), string(message.PreferLocalPref), string(message.PreferNone)); v != "" {
				s.PreferEpoch = message.Preference(v)
			}
		}},
		"linger": {read: func(n *syntax.Node) {
			if d, ok := l.duration(n, "between 0 and 60s, with unit, or without one in seconds", 0, time.Minute); ok {
				s.Linger = d
			}
		}},
		"communities": {many: true, read: func(n *syntax.Node) { l.communities(n, s) }},
		"neighbor":    {block: true, many: true, read: func(n *syntax.Node) { l.neighbor(n, s) }},
	})
	if l.brokenWithin(n.Pos, n.End) {
		l.cfg.BGPs = append(l.cfg.BGPs, b)
		return // a setting may look missing only because its line has an error
	}
	if s.LocalAS == 0 {
		l.errorf(n.Pos, "bgp %s: no local_as; must be %s", shorten(name), asAllowed)
	}
	if len(s.Neighbors) == 0 {
		l.errorf(n.Pos, "bgp %s: no neighbor; a block neighbor ADDRESS { remote_as N } is required for each router", shorten(name))
	}
	for _, r := range s.Neighbors {
		if s.PreferEpoch == message.PreferLocalPref && r.RemoteAS != s.LocalAS {
			l.errorf(preferPos, "prefer_epoch local_pref: neighbor %s is in another autonomous system, which does not receive LOCAL_PREF; must be med", r.Name())
			break
		}
	}
	if i := slices.IndexFunc(l.cfg.BGPs, (*BGP).usesBFD); i >= 0 && b.usesBFD() {
		l.warnf(n.Pos, "bgp %s: bgp %s uses BFD too, and only one of them can receive on its port; put all neighbors with bfd into one block", shorten(name), shorten(l.cfg.BGPs[i].Settings.Name))
	}
	l.cfg.BGPs = append(l.cfg.BGPs, b)
}

func (b *BGP) usesBFD() bool {
	return slices.ContainsFunc(b.Settings.Neighbors, func(n message.Neighbor) bool { return n.BFD != nil })
}

// setAS returns a reader of the number of an autonomous system.
func (l *loader) setAS(to *uint32) func(*syntax.Node) {
	return func(n *syntax.Node) {
		s, ok := l.value(n, asAllowed)
		if !ok {
			return
		}
		v, err := strconv.ParseUint(s, 10, 32)
		if err != nil || v == 0 {
			l.errorf(n.Pos, "%s %s: must be %s", n.Keyword(), shorten(s), asAllowed)
			return
		}
		*to = uint32(v)
	}
}

// communities reads one line; several add up.
func (l *loader) communities(n *syntax.Node, s *message.BGP) {
	const allowed = "communities such as 65000:1 or, with 32 bits each, 65000:1:2"
	if len(n.Args()) == 0 {
		l.errorf(n.Pos, "communities: missing value; must be %s", allowed)
	}
	for _, w := range n.Args() {
		parts := strings.Split(w.Text, ":")
		bits := map[int]int{2: 16, 3: 32}[len(parts)]
		bad := bits == 0 || slices.ContainsFunc(parts, func(part string) bool {
			_, err := strconv.ParseUint(part, 10, bits)
			return err != nil
		})
		if bad {
			l.errorf(n.Pos, "communities %s: must be %s", shorten(w.Text), allowed)
		} else if !slices.Contains(s.Communities, w.Text) {
			s.Communities = append(s.Communities, w.Text)
		}
	}
}

// neighborName reads ADDRESS, LINK-LOCAL%INTERFACE or interface NAME.
func (l *loader) neighborName(n *syntax.Node) (r message.Neighbor, ok bool) {
	if args := n.Args(); len(args) == 2 && args[0].Text == "interface" {
		r.Interface = args[1].Text
		return r, l.interfaceName(n.Pos, "neighbor interface", r.Interface)
	} else if len(args) == 1 {
		if a, err := netip.ParseAddr(args[0].Text); err == nil && a.Zone() != "" && a.IsLinkLocalUnicast() {
			r.Address = a
			return r, l.interfaceName(n.Pos, "neighbor", a.Zone())
		}
	}
	r.Address, ok = l.plainAddress(n, "the IPv4 or IPv6 address of a router, or interface NAME", false)
	if r.Address.Is6() && r.Address.IsLinkLocalUnicast() {
		l.errorf(n.Pos, "neighbor %s: is link-local, and may be on any interface; must name it, as in %[1]s%%eth0", r.Address)
		return r, false
	}
	return r, ok
}

// neighbor reads the block of a router.
func (l *loader) neighbor(n *syntax.Node, s *message.BGP) {
	r, ok := l.neighborName(n)
	if !ok {
		return
	}
	name := r.Name()
	if slices.ContainsFunc(s.Neighbors, func(o message.Neighbor) bool { return o.Name() == name }) {
		l.errorf(n.Pos, "neighbor %s: already defined; each neighbor needs its own address", name)
		return
	}
	outer := l.block
	defer func() { l.block = outer }()
	l.block += " neighbor " + name
	r.Port = 179
	l.statements(ctxNeighbor, n.Block, map[string]statement{
		"remote_as": {read: l.setAS(&r.RemoteAS)},
		"port": {read: func(n *syntax.Node) {
			if v, ok := l.integer(n, 1, 65535); ok {
				r.Port = uint16(v)
			}
		}},
		"source": {read: func(n *syntax.Node) {
			v, ok := l.plainAddress(n, "an address of this node", false)
			if ok && v.Is4() != r.Address.Is4() {
				l.errorf(n.Pos, "source %s: must be of the same family as neighbor %s", v, name)
			} else if ok {
				r.Source = v
			}
		}},
		"password_file": {read: l.setSecretFile(&r.PasswordFile)},
		"multihop": {read: func(n *syntax.Node) {
			if v, ok := l.integer(n, 2, 255); ok {
				r.Multihop = uint8(v)
			}
		}},
		"ttl_security": {read: func(n *syntax.Node) {
			if v, ok := l.integer(n, 1, 254); ok {
				r.TTLSecurity = uint8(v)
			}
		}},
		"bfd": {block: true, read: func(n *syntax.Node) { r.BFD = l.bfd(n) }},
	})
	switch {
	case l.brokenWithin(n.Pos, n.End):
	case r.RemoteAS == 0:
		l.errorf(n.Pos, "neighbor %s: no remote_as; must be %s", name, asAllowed)
	case r.Link() != "" && (r.Multihop > 0 || r.Source.IsValid()):
		l.errorf(n.Pos, "neighbor %s: multihop and source are not allowed, because the session uses link-local addresses", name)
	case r.Multihop > 0 && r.TTLSecurity > 0:
		l.errorf(n.Pos, "neighbor %s: multihop and ttl_security; use only one: ttl_security sets its own hop limit", name)
	case r.Multihop > 0 && r.BFD != nil:
		l.errorf(n.Pos, "neighbor %s: bfd works only with directly connected routers; not allowed with multihop", name)
	}
	s.Neighbors = append(s.Neighbors, r)
}

func (l *loader) bfd(n *syntax.Node) *message.BFD {
	l.noMore(n, 0)
	b := &message.BFD{Interval: 300 * time.Millisecond, Multiplier: 3}
	outer := l.block
	defer func() { l.block = outer }()
	l.block += " bfd"
	l.statements(ctxBFD, n.Block, map[string]statement{
		"interval": {read: func(n *syntax.Node) {
			if d, ok := l.duration(n, "between 10ms and 10s, with unit, or without one in seconds", 10*time.Millisecond, 10*time.Second); ok {
				b.Interval = d
			}
		}},
		"multiplier": {read: func(n *syntax.Node) {
			if v, ok := l.integer(n, 1, 255); ok {
				b.Multiplier = uint8(v)
			}
		}},
	})
	return b
}
