package config

import (
	"cmp"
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
	l.statements(ctxBGP, n.Block, b.keywords())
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
			l.errorf(l.cfg.Written[l.block+"/prefer_epoch"], "prefer_epoch local_pref: neighbor %s is in another autonomous system, which does not receive LOCAL_PREF; must be med", r.Name())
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

func (b *BGP) keywords() keywords {
	s := &b.Settings
	return keywords{
		autonomousSystem("local_as", &s.LocalAS),
		scalar("router_id", &s.RouterID, (*loader).routerID, func(a netip.Addr) string { return cmp.Or(wordIf(a.IsValid(), a.String()), "auto") }),
		scalar("hold_time", &s.HoldTime, (*loader).holdTime, time.Duration.String),
		enum("prefer_epoch", &s.PreferEpoch, message.PreferMED, message.PreferLocalPref, message.PreferNone),
		duration("linger", &s.Linger, "0", "60s"),
		{name: "communities", many: true, read: func(l *loader, n *syntax.Node) { l.communities(n, s) }, text: func() string { return strings.Join(s.Communities, " ") }},
		namedBlocks("neighbor", s.Neighbors, func(l *loader, n *syntax.Node) { l.neighbor(n, s) },
			func(r message.Neighbor) (string, keywords) { return r.Name(), neighborKeywords(&r) }),
	}
}

func (l *loader) routerID(n *syntax.Node) (netip.Addr, bool) {
	const allowed = "an IPv4 address, or auto"
	v, ok := l.value(n, allowed)
	a, _ := netip.ParseAddr(v)
	return a, ok && v != "auto" && l.require(a.Is4() && !a.IsUnspecified(), n, allowed)
}

func (l *loader) holdTime(n *syntax.Node) (time.Duration, bool) {
	const allowed = "whole seconds between 3s and 65535s"
	d, ok := l.duration(n, allowed, 3*time.Second, 65535*time.Second)
	return d, ok && l.require(d%time.Second == 0, n, allowed)
}

func autonomousSystem(name string, to *uint32) keyword {
	return scalar(name, to, func(l *loader, n *syntax.Node) (uint32, bool) {
		s, ok := l.value(n, asAllowed)
		v, err := strconv.ParseUint(s, 10, 32)
		return uint32(v), ok && l.require(err == nil && v != 0, n, asAllowed)
	}, func(v uint32) string { return strconv.FormatUint(uint64(v), 10) })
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
	if ok && r.Address.Is6() && r.Address.IsLinkLocalUnicast() {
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
	r.Port = 179
	l.inner(ctxNeighbor, "neighbor "+name, n, neighborKeywords(&r))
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

func neighborKeywords(r *message.Neighbor) keywords {
	return keywords{
		autonomousSystem("remote_as", &r.RemoteAS),
		number("port", &r.Port, 1, 65535),
		scalar("source", &r.Source, func(l *loader, n *syntax.Node) (netip.Addr, bool) {
			v, ok := l.plainAddress(n, "an address of this node", false)
			return v, ok && l.require(v.Is4() == r.Address.Is4(), n, "of the same family as neighbor "+r.Name())
		}, netip.Addr.String).shownIf(r.Source.IsValid()),
		scalar("password_file", &r.PasswordFile, (*loader).secretFile, verbatim),
		number("multihop", &r.Multihop, 2, 255),
		number("ttl_security", &r.TTLSecurity, 1, 254),
		singleBlock("bfd", func(l *loader, n *syntax.Node) {
			l.noMore(n, 0)
			r.BFD = &message.BFD{Interval: 300 * time.Millisecond, Multiplier: 3}
			l.inner(ctxBFD, "bfd", n, bfdKeywords(r.BFD))
		}, func() keywords { return bfdKeywords(r.BFD) }).shownIf(r.BFD != nil),
	}
}

func bfdKeywords(b *message.BFD) keywords {
	return keywords{duration("interval", &b.Interval, "10ms", "10s"), number("multiplier", &b.Multiplier, 1, 255)}
}
