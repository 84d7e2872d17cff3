package config

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/iproute"
)

// lastPriority is given to a family's first rule without a priority. Each later such rule gets one
// less, as in keepalived.
const lastPriority = 16384

// lines calls read with the words of each line of a block.
func (l *loader) lines(n *syntax.Node, read func(pos Pos, words []string)) {
	l.noMore(n, 0)
	for _, line := range n.Block {
		l.seq++
		if line.HasBlock {
			l.errorf(line.Pos, "%s: no block in braces is allowed here; write one per line", n.Keyword())
			continue
		}
		read(line.Pos, texts(line.Words))
	}
}

// item validates a parsed line and reports whether it is usable.
func (l *loader) item(pos Pos, block string, words []string, warnings []string, err error) bool {
	for _, w := range warnings {
		l.warnf(pos, "%s: %s", block, w)
	}
	unknown, isUnknown := errors.AsType[*iproute.UnknownWordError](err)
	switch {
	case isUnknown:
		hint := "; allowed are those of ip-route(8) and ip-rule(8)"
		if meant := nearest(unknown.Word, unknown.Known); meant != "" {
			hint = "; did you mean " + meant + "?"
		}
		l.errorf(pos, "%s: unknown word %s%s", block, quoteUnknown(unknown.Word), hint)
	case errors.Is(err, iproute.ErrNotSupported):
		l.warnf(pos, "%s: %s: it is never set: %s", block, shorten(strings.Join(words, " ")), err)
	case err != nil:
		l.errorf(pos, "%s: %s", block, err)
	}
	return err == nil
}

// routeList declares a virtual_routes or static_routes block.
func routeList(name string, to *[]Route) keyword {
	return lineList(name, *to, func(l *loader, n *syntax.Node) {
		l.lines(n, func(pos Pos, words []string) {
			r, warnings, err := iproute.ParseRoute(words, l.opt.Names)
			if l.item(pos, n.Keyword(), words, warnings, err) {
				*to = append(*to, Route{Pos: pos, Route: r})
			}
		})
	}, func(r Route) (string, Pos) { return r.Text, r.Pos })
}

// ruleList declares a virtual_rules or static_rules block.
func ruleList(name string, to *[]Rule) keyword {
	return lineList(name, *to, func(l *loader, n *syntax.Node) {
		l.lines(n, func(pos Pos, words []string) {
			r, warnings, err := iproute.ParseRule(words, l.opt.Names)
			if !l.item(pos, n.Keyword(), words, warnings, err) {
				return
			}
			if !r.Prioritized {
				r, err = r.WithPriority(lastPriority - l.unprioritized[r.IPv6])
				l.unprioritized[r.IPv6]++
				l.warnf(pos, "%s: no priority; %d is used, as in keepalived: write a priority, because the order of rules matters", n.Keyword(), r.Priority)
				if err != nil {
					l.errorf(pos, "%s: %s", n.Keyword(), err)
					return
				}
			}
			*to = append(*to, Rule{Pos: pos, Rule: r})
		})
	}, func(r Rule) (string, Pos) { return r.Text, r.Pos })
}

// trackGroup reads a track_group block.
func (l *loader) trackGroup(n *syntax.Node) {
	name, ok := l.name(n)
	if !ok {
		return
	}
	g := &TrackGroup{Pos: n.Pos, Name: name}
	for _, inner := range n.Block {
		if inner.Keyword() != "group" || !inner.HasBlock {
			l.errorf(inner.Pos, "track_group %s: %s: must be group { INSTANCE... }", shorten(name), quoteUnknown(inner.Keyword()))
			continue
		}
		l.lines(inner, func(_ Pos, words []string) { g.Instances = append(g.Instances, words...) })
	}
	if i := slices.IndexFunc(l.cfg.TrackGroups, func(other *TrackGroup) bool { return other.Name == name }); i >= 0 {
		l.warnf(n.Pos, "track_group %s: already defined at %s; this one is ignored, as in keepalived", shorten(name), l.cfg.TrackGroups[i].Pos)
		return
	}
	l.cfg.TrackGroups = append(l.cfg.TrackGroups, g)
}

// resolveItems checks what routes, rules and static items refer to.
func (l *loader) resolveItems() {
	l.resolveStatic()
	for _, in := range l.instances {
		notHere := func(pos Pos, group string) {
			if group != "" {
				l.warnf(pos, "track_group %s: has no effect here: it is for static addresses, routes and rules", shorten(group))
			}
		}
		for _, a := range in.Addresses {
			notHere(a.Pos, a.TrackGroup)
		}
		for _, r := range in.Routes {
			notHere(r.Pos, r.TrackGroup)
		}
		for _, r := range in.Rules {
			notHere(r.Pos, r.TrackGroup)
		}
	}
	for _, g := range l.cfg.TrackGroups {
		g.Instances = slices.DeleteFunc(g.Instances, func(name string) bool {
			_, there := l.instanceNames[name]
			if !there {
				l.warnf(g.Pos, "track_group %s: there is no vrrp_instance %s; it is ignored%s", shorten(g.Name), shorten(name), l.nearestInstance(name))
			}
			return !there
		})
	}
}

func (l *loader) resolveStatic() {
	static := &l.cfg.Static
	var lines []Pos
	for i, a := range static.Addresses {
		lines = append(lines, a.Pos)
		static.Addresses[i].Dev = cmp.Or(a.Dev, l.cfg.Global.DefaultInterface)
		l.checkTrackGroup(a.Pos, a.TrackGroup)
		l.checkInterface(a.Pos, "dev", static.Addresses[i].Dev, func() []string { return l.tracking(a.TrackGroup) })
		if a.VMAC != nil {
			l.warnf(a.Pos, "static_ipaddress: %s: use_vmac ignored: only virtual addresses can have a virtual MAC address", a.Prefix.Addr())
			static.Addresses[i].VMAC = nil
		}
		for _, in := range l.instances {
			same := func(v Address) bool {
				ip := v.Prefix.Addr()
				return ip == a.Prefix.Addr() && (!ip.IsLinkLocalUnicast() || cmp.Or(v.Dev, in.Interface) == static.Addresses[i].Dev)
			}
			if slices.ContainsFunc(in.Addresses, same) {
				l.errorf(a.Pos, "static_ipaddress: %s: is a virtual address of vrrp_instance %s: every node would have it at once; remove one of the two lines", a.Prefix.Addr(), shorten(in.Name))
			}
		}
	}
	for _, r := range static.Routes {
		lines = append(lines, r.Pos)
		l.checkTrackGroup(r.Pos, r.TrackGroup)
	}
	for _, r := range static.Rules {
		lines = append(lines, r.Pos)
		l.checkTrackGroup(r.Pos, r.TrackGroup)
	}
	if len(lines) > 0 && (l.opt.Witness || l.cfg.Raft.Witness) {
		l.warnf(lines[0], "static addresses, routes and rules: have no effect on a witness, which changes nothing on its machine")
	}
}

// tracking names the instances of a track_group.
func (l *loader) tracking(group string) []string {
	for _, g := range l.cfg.TrackGroups {
		if g.Name == group {
			return g.Instances
		}
	}
	return nil
}

func (l *loader) checkTrackGroup(pos Pos, name string) {
	if name != "" && !slices.ContainsFunc(l.cfg.TrackGroups, func(g *TrackGroup) bool { return g.Name == name }) {
		l.errorf(pos, "track_group %s: no such track_group; must be the name of one", shorten(name))
	}
}
