package knock

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/service"
)

const (
	// ownerEvery and standbyEvery are how often a port of an owner and of a standby is tested.
	ownerEvery, standbyEvery = 2 * time.Second, 10 * time.Second
	// maxTargets limits the ports that one node tests.
	maxTargets = 64
	// maxCompared limits the ports of a member that are only compared. Each can miss twice, and a firewall may ban a host for five misses.
	maxCompared = 2
	// freshReport is the age up to which a report shows that its node runs. A dead node is another problem.
	freshReport = 2 * time.Second
)

// A View is what this node knows about its cluster.
type View struct {
	Self string // node ID
	// Nodes and Reports are by node ID, and Groups has the instances by group ID.
	Nodes   map[string]state.NodeRecord
	Reports map[string]health.Seen
	Groups  map[string][]state.Instance
	// DaemonPort, if not 0, is a port of every owner. It is set where the network may ignore ARP, so that the
	// addresses are tested even without a service.
	DaemonPort uint16
}

// A target is a port of a member, at a virtual address or at the member's own.
type target struct {
	node, host string
	port       uint16
	virtual    bool
}

func (t target) String() string { return net.JoinHostPort(t.host, strconv.Itoa(int(t.port))) }

// A task is a target that is to be tested now.
type task struct {
	target
	every time.Duration
	// rank orders the tasks if there are too many: each port comes before the second address of any.
	rank int
	// compares marks a knock that only compares two firewalls.
	compares bool
}

// plan returns what this node should knock on. The hosts come from the replicated state, and never from a report.
// verified reports whether knocks on a target say anything.
func plan(v View, verified func(target) bool) (tasks []task) {
	for group, instances := range v.Groups {
		self := v.Reports[v.Self].In(group)
		for id, node := range v.Nodes {
			peer := v.Reports[id].In(group)
			if id == v.Self || !takesPart(self) || !takesPart(peer) {
				continue
			}
			if v.DaemonPort != 0 && peer.Owning && !self.Owning {
				for _, all := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
					tasks = append(tasks, onOwner(node, service.Port{Number: v.DaemonPort, Addr: all}, served(instances, peer), verified)...)
				}
			}
			for _, port := range peer.Ports {
				switch {
				case explained(port, peer.GroupReport):
				case peer.Owning && !self.Owning:
					tasks = append(tasks, onOwner(node, port, served(instances, peer), verified)...)
					// Only the same knock in return tells a forgotten rule from firewalls that are alike.
					if findsUnanswered(peer, v.Self, port.Number) {
						tasks = append(tasks, comparison(node, port)...)
					}
				case self.Owning:
					tasks = append(tasks, atOwnAddress(node, port, standbyEvery)...)
				}
			}
		}
	}
	return bounded(tasks)
}

// findsUnanswered reports whether a peer has never had an answer from a port at a node's own address.
func findsUnanswered(peer health.Seen, node string, port uint16) bool {
	return slices.ContainsFunc(peer.Knocks, func(k health.Knock) bool { return k.Node == node && k.Port == port && !k.Virtual && k.Unanswered })
}

// takesPart reports whether a node wants knocks, and has no known fault that would make them fail.
func takesPart(h health.Seen) bool {
	linksWork := h.Settling == "" && len(h.Faults) == 0 && !slices.ContainsFunc(h.Check.Instances, linkDown)
	lacksAddresses := h.Coverage != nil && h.Coverage.Missing > 0
	return h.Known && h.Age < freshReport && !h.NoKnock && linksWork && !lacksAddresses
}

func linkDown(in check.InstanceReport) bool {
	return slices.ContainsFunc(in.Terms, func(t check.Term) bool { return t.Kind == check.KindInterface && t.Failing() })
}

// explained reports whether the node itself says that a port may not answer.
func explained(port service.Port, h health.GroupReport) bool {
	return slices.ContainsFunc(h.Ports, func(p service.Port) bool { return p.Number == port.Number && p.Overflows }) ||
		slices.ContainsFunc(h.Services, func(s api.Service) bool { return s.Name == port.Service && s.State == api.ServiceDown })
}

// served returns the first addresses that an owner answers for.
func served(instances []state.Instance, owner health.Seen) (all []netip.Addr) {
	for _, in := range instances {
		if in.VRRP != "" && !owner.VRRP[in.Name].Master {
			continue
		}
		for _, a := range in.Addresses {
			if ip := a.Prefix.Addr(); !ip.IsLinkLocalUnicast() && len(all) < maxTargets {
				all = append(all, ip)
			}
		}
	}
	return all
}

// onOwner knocks on the virtual addresses. Where they say nothing, as in some clouds, it adds the owner's own address.
func onOwner(owner state.NodeRecord, port service.Port, addresses []netip.Addr, verified func(target) bool) (tasks []task) {
	reached := false
	for _, ip := range addresses {
		if port.Covers(ip) {
			at := target{owner.ID, ip.String(), port.Number, true}
			tasks, reached = append(tasks, task{target: at, every: ownerEvery, rank: len(tasks)}), reached || verified(at)
		}
	}
	if reached || len(tasks) == 0 {
		return tasks
	}
	return append(tasks, atOwnAddress(owner, port, ownerEvery)...)
}

func atOwnAddress(node state.NodeRecord, port service.Port, every time.Duration) []task {
	host := hostOf(node)
	listens := port.Addr.IsUnspecified()
	if ip, err := netip.ParseAddr(host); err == nil {
		listens = port.Listens(ip)
	}
	if !listens {
		return nil
	}
	return []task{{target: target{node.ID, host, port.Number, false}, every: every}}
}

// comparison ranks last, so that a regular knock on the same target takes its place.
func comparison(node state.NodeRecord, port service.Port) []task {
	tasks := atOwnAddress(node, port, standbyEvery)
	for i := range tasks {
		tasks[i].compares, tasks[i].rank = true, maxTargets
	}
	return tasks
}

func hostOf(node state.NodeRecord) string {
	host, _, _ := net.SplitHostPort(node.Address) // the state has validated it
	return host
}

// bounded sorts the tasks, keeps each target once, and slows them down if they are many.
func bounded(tasks []task) (kept []task) {
	slices.SortFunc(tasks, func(a, b task) int {
		return cmp.Or(a.rank-b.rank, cmp.Compare(a.every, b.every), cmp.Compare(a.port, b.port), cmp.Compare(a.host, b.host), cmp.Compare(a.node, b.node))
	})
	compared := make(map[string]int) // by node
	for _, t := range tasks {
		full := len(kept) == maxTargets || t.compares && compared[t.node] == maxCompared
		if full || slices.ContainsFunc(kept, func(o task) bool { return o.target == t.target }) {
			continue
		}
		kept = append(kept, t)
		if t.compares {
			compared[t.node]++
		}
	}
	rounds := time.Duration((len(kept) + atOnce - 1) / atOnce)
	for i := range kept {
		kept[i].every = max(kept[i].every, rounds*ownerEvery)
	}
	return kept
}
