package verdict

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/sys/sysctl"
)

// This file finds addresses that the network may not deliver, although their owner has them.

// undelivered judges the addresses that only ARP moves, by the knocks on them and by the platform.
func undelivered(j *judge) {
	f := j.facts
	var unproven []netip.Addr
	for _, a := range f.ByARP {
		if !a.Answers {
			unproven = append(unproven, a.Addr)
		}
	}
	if f.Platform != "" && len(unproven) > 0 {
		kind := arpIgnored
		if f.HasMasterHook { // it may call the provider's API
			kind = addressUnverified
		}
		p := j.Add(kind, j.Node.Name, "not verified: %s", DescribeIgnoredARP(f.Platform, unproven))
		p.Fix = hint.Run(fmt.Sprintf("let the provider's API move it (%s)", f.Platform.Page()), "raftvip set --cloud "+f.Platform.Driver())
		return
	}
	for _, a := range f.ByARP {
		k := a.Unanswered
		if a.Answers || k == nil {
			continue
		}
		// A router need not lead back to an address in another subnet.
		kind := addressUnverified
		if a.IsNeighbour || f.FiltersARP {
			kind = addressUnanswered
		}
		j.Add(kind, k.Owner, "not verified: the owner %s answers %s at its own address, but never at %s (port %d)", k.Owner, k.From, a.Addr, k.Port).Address = a.Addr
	}
}

// DescribeIgnoredARP says that nothing would move some addresses on a platform. byARP must not be empty.
func DescribeIgnoredARP(p machine.Platform, byARP []netip.Addr) string {
	which, verb := byARP[0].String(), "is"
	if more := len(byARP) - 1; more > 0 {
		which, verb = fmt.Sprintf("%s and %d more", which, more), "are"
	}
	return fmt.Sprintf("%s %s announced only by ARP, which the %s network ignores", which, verb, p)
}

// misdeliveries reports the groups whose owners say that clients reach only the standby. A master hook directs the clients there.
func misdeliveries(j *judge) {
	for _, g := range j.Groups {
		owner, _ := j.facts.State.NodeByName(g.Owner)
		saysSo := func(m Member) bool {
			return m.ID == owner.ID && m.Alive && slices.Contains(m.Path.Misdelivered, g.Name)
		}
		if slices.ContainsFunc(j.facts.Members, saysSo) {
			p := j.Add(deliveredElsewhere, g.Owner, "the network delivers to the standby, not to the owner %s", g.Owner)
			p.Groups = []string{g.Name}
			p.Fix = hint.Say(`%s repeats its master hook; if this lasts, check the provider, and "journalctl -u raftvip" on %[1]s`, g.Owner)
		}
	}
}

// cloudListeners judges the ports that are bound to a cloud's address.
func cloudListeners(j *judge) {
	for _, g := range j.facts.Groups {
		for _, m := range j.facts.Members {
			in := g.Members[m.ID]
			if p, misses := onlyOn(g.Translated, in.Ports); misses && in.Alive && !m.NoKnock {
				kind := portTranslated
				if in.Owning {
					kind = ownerPortTranslated
				}
				text, fix := DescribeTranslated(netip.AddrPortFrom(p.Addr, p.Number))
				problem := j.Add(kind, m.Name, "%s on %s %s", listenerOf(p), m.Name, text)
				problem.Fix, problem.Groups = hint.Plain(fix), []string{g.Name}
			} else if m.ID == j.Node.ID {
				j.bindAtBoot(m.Name, g.OnLoopback, in.Ports)
			}
		}
	}
}

// DescribeTranslated continues a sentence about a socket at which no client of a cloud arrives.
func DescribeTranslated(at netip.AddrPort) (text, fix string) {
	return fmt.Sprintf("listens only on %s, but the provider delivers that address to one of the machine's own", at),
		fmt.Sprintf("let it listen on all addresses, as with bind :%d in HAProxy", at.Port())
}

func listenerOf(p Port) string { return cmp.Or(display.Clean(p.Service), "a server") }

// onlyOn returns a port that has a socket on a translated address, and none at which clients could arrive.
func onlyOn(translated []netip.Addr, ports []Port) (Port, bool) {
	for _, p := range ports {
		reachable := func(o Port) bool {
			return o.Number == p.Number && o.Addr.BitLen() == p.Addr.BitLen() && !o.Addr.IsLoopback() && !slices.Contains(translated, o.Addr)
		}
		if slices.Contains(translated, p.Addr) && !slices.ContainsFunc(ports, reachable) {
			return p, true
		}
	}
	return Port{}, false
}

// bindAtBoot warns of a server on this node that may listen only thanks to the copy on lo.
func (j *judge) bindAtBoot(node string, onLoopback []netip.Addr, ports []Port) {
	for _, p := range ports {
		if setting := sysctl.NonlocalBind(p.Addr.Is6()); slices.Contains(onLoopback, p.Addr) && slices.Contains(j.facts.SysctlsOff, setting) {
			j.Add(bindAtBoot, node, "%s on %s listens on %s without ip_nonlocal_bind, so it may fail at the next boot",
				listenerOf(p), node, netip.AddrPortFrom(p.Addr, p.Number)).Fix = hint.Run("in a root shell on each node, run", sysctl.Command(setting+"=1"))
			return
		}
	}
}
