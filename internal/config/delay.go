package config

import (
	"slices"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// interfaceDelays reads interface_up_down_delays: lines of INTERFACE DOWN [UP].
func (l *loader) interfaceDelays(n *syntax.Node) {
	l.noMore(n, 0)
	for _, line := range n.Block {
		name, args := line.Keyword(), line.Args()
		if line.HasBlock || len(args) == 0 {
			l.errorf(line.Pos, "interface_up_down_delays: %s: must be INTERFACE DOWN_SECONDS [UP_SECONDS]", shorten(name))
			continue
		}
		if !l.interfaceName(line.Pos, n.Keyword(), name) {
			continue
		}
		l.noMore(line, 2)
		d := InterfaceDelay{Pos: line.Pos, Name: name}
		ok := l.secondsWord(line.Pos, n.Keyword()+": "+shorten(name), args[0].Text, "0", "255", &d.Down)
		if len(args) > 1 {
			ok = l.secondsWord(line.Pos, n.Keyword()+": "+shorten(name), args[1].Text, "0", "255", &d.Up) && ok
		}
		if !ok {
			continue
		}
		if i := slices.IndexFunc(l.cfg.InterfaceDelays, func(other InterfaceDelay) bool { return other.Name == name }); i >= 0 {
			l.warnf(line.Pos, "interface_up_down_delays: %s is also at %s; the last one counts, as in keepalived", shorten(name), l.cfg.InterfaceDelays[i].Pos)
			l.cfg.InterfaceDelays = slices.Delete(l.cfg.InterfaceDelays, i, i+1)
		}
		l.cfg.InterfaceDelays = append(l.cfg.InterfaceDelays, d)
	}
}

// checkDelays finds delays of interfaces on which nothing depends.
func (l *loader) checkDelays() {
	for _, d := range l.cfg.InterfaceDelays {
		if !slices.ContainsFunc(l.cfg.Instances, func(in *Instance) bool {
			return in.Interface == d.Name && !in.DontTrackPrimary || slices.ContainsFunc(in.TrackInterfaces, func(r TrackRef) bool { return r.Name == d.Name })
		}) {
			l.warnf(d.Pos, "interface_up_down_delays: no vrrp_instance depends on %s; the line has no effect", shorten(d.Name))
		}
	}
}
