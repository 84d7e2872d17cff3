package config

import (
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// A Probe is a probe block: a port that answers a load balancer's health check while this node owns
// the addresses that refer to the block.
type Probe struct {
	Pos  Pos
	Name string
	// Listen is an address of this node, or an unspecified address for all. [::] covers both
	// families.
	Listen   netip.AddrPort
	Response ProbeResponse
}

// A ProbeResponse is how a health check is answered.
type ProbeResponse string

// Answers to health checks.
const (
	ProbeTCP  ProbeResponse = "tcp"  // the connection is accepted, and closed
	ProbeHTTP ProbeResponse = "http" // any request gets the status 200
)

func (l *loader) probe(n *syntax.Node) {
	name, ok := l.newAnnouncer(AnnounceProbe, n)
	if !ok {
		return
	}
	p := &Probe{Pos: n.Pos, Name: name, Response: ProbeTCP}
	l.statements(ctxProbe, n.Block, p.keywords())
	if !l.written("listen") {
		l.errorf(n.Pos, "probe %s: no listen; a line listen ADDRESS:PORT is required", shorten(name))
	}
	if i := slices.IndexFunc(l.cfg.Probes, func(o *Probe) bool { return samePort(o.Listen, p.Listen) }); i >= 0 {
		l.errorf(n.Pos, "probe %s: listens where probe %s does; must be another port", shorten(name), shorten(l.cfg.Probes[i].Name))
	}
	l.cfg.Probes = append(l.cfg.Probes, p)
}

func (p *Probe) keywords() keywords {
	return keywords{
		scalar("listen", &p.Listen, (*loader).probeListen, netip.AddrPort.String),
		enum("response", &p.Response, ProbeTCP, ProbeHTTP),
	}
}

func (l *loader) probeListen(n *syntax.Node) (netip.AddrPort, bool) {
	const allowed = "ADDRESS:PORT, such as 0.0.0.0:61000, or :61000 for all addresses of both families"
	v, ok := l.value(n, allowed)
	if strings.HasPrefix(v, ":") {
		v = "[::]" + v
	}
	at, err := netip.ParseAddrPort(v)
	return at, ok && l.require(err == nil && at.Port() != 0 && !at.Addr().IsMulticast() && !at.Addr().Is4In6(), n, allowed)
}

// samePort reports whether two listen addresses conflict.
func samePort(a, b netip.AddrPort) bool {
	return a.IsValid() && a.Port() == b.Port() && (a.Addr() == b.Addr() || a.Addr().IsUnspecified() || b.Addr().IsUnspecified())
}

// checkProbes checks that the port of a probe has one owner, and that the guard can silence it.
func (l *loader) checkProbes() {
	for _, p := range l.cfg.Probes {
		for keyword, at := range map[string]string{"listen": l.cfg.Raft.Listen, "metrics_listen": l.cfg.Raft.MetricsListen} {
			if _, port, err := net.SplitHostPort(at); err == nil && port == strconv.Itoa(int(p.Listen.Port())) {
				l.errorf(p.Pos, "probe %s: port %s is that of %s in the raft block; must be another port", shorten(p.Name), port, keyword)
			}
		}
		for _, in := range l.cfg.Instances {
			if slices.ContainsFunc(in.Addresses, func(a Address) bool { return a.Prefix.Addr() == p.Listen.Addr() }) {
				l.errorf(p.Pos, "probe %s: %s is a virtual address, so only its owner could listen there; must be the node's own address, or 0.0.0.0", shorten(p.Name), p.Listen.Addr())
			}
		}
	}
	first := map[string]*Instance{}
	for _, in := range l.cfg.Instances {
		for _, a := range in.Addresses {
			for _, by := range in.AnnouncersOf(a) {
				other := first[by.Name]
				switch {
				case by.Kind != AnnounceProbe || other == in:
				case other == nil:
					first[by.Name] = in
					l.checkProbeGuard(by)
				case l.cfg.Raft.Ownership == Separate && in.OwnershipGroup() != other.OwnershipGroup():
					l.errorf(by.Pos, "announce probe %s: vrrp_instance %s at %s names it too, and may be owned by another node; must be a probe of its own, with another port",
						shorten(by.Name), shorten(other.Name), other.Pos)
				}
			}
		}
	}
}

func (l *loader) checkProbeGuard(by Announcer) {
	switch l.cfg.Raft.Guard {
	case "lifetime":
		l.errorf(by.Pos, "announce probe %s: with guard lifetime the port of a frozen daemon would stay open; use another guard", shorten(by.Name))
	case "off":
		l.warnf(by.Pos, "announce probe %s: with guard off the port of a frozen daemon stays open, so two nodes can pass the health probe", shorten(by.Name))
	}
}
