package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
)

// Advertise returns the address that this node currently advertises to other nodes.
func (n *Node) Advertise() string { return *n.address.Load() }

// Readdress changes the advertised address. This node tells every member at once, and the leader
// records the address in the state.
func (n *Node) Readdress(address string) {
	if old := n.address.Swap(&address); *old == address {
		return
	}
	n.reports.Wake()
	n.changed.Notify()
}

// LeftAddresses closes the connections from local addresses that this machine no longer has, so
// that they are replaced before a heartbeat is missed.
func (n *Node) LeftAddresses(has func(netip.Addr) bool) { n.port.LeftAddresses(has) }

// SetPeerAddresses records HOST:PORT addresses at which to look for members whose known addresses no longer
// work. The list survives restarts.
func (n *Node) SetPeerAddresses(addresses []string) error {
	if err := n.opts.DataDir.WritePeerAddresses(addresses); err != nil {
		return err
	}
	n.seeds.Store(&addresses)
	n.reports.Wake()
	group.Signal(n.findings.changed)
	return nil
}

// Reached returns the IP:PORT addresses of members, those with an open connection first. It
// resolves no names.
func (n *Node) Reached() []string {
	out := n.port.Remotes(n.opts.Identity.NodeID)
	for _, address := range n.knownAddresses() {
		if _, err := netip.ParseAddrPort(address); err == nil {
			out = append(out, address)
		}
	}
	return out
}

// Detour returns the HOST:PORT at which this node reaches a member, if that is not the advertised one. Otherwise it returns "".
func (n *Node) Detour(nodeID string) string {
	if at := n.port.Book.Proven()[nodeID]; at != n.LastKnownState().Nodes[nodeID].Address {
		return at
	}
	return ""
}

// said records the address that a node advertises itself.
func (n *Node) said(id, address string) {
	if id == n.opts.Identity.NodeID || !n.member(id) || state.CheckAddress(address) != nil {
		return
	}
	if n.port.Book.Said(id, address) {
		n.log.Info("a member advertises a new address", "member", n.nameOf(id), "address", address)
		n.port.Moved(id, address)
	}
}

// leader returns the ID and address of the default group's leader, or empty strings.
func (n *Node) leader() (id, address string) {
	id, address = n.group.Leader()
	// A leader that has moved updates the replicated state first.
	if r, ok := n.State().Nodes[id]; ok {
		address = r.Address
	}
	return id, address
}

// expect returns the member at an address, or "". The state may list two, just after one has taken
// the other's address.
func (n *Node) expect(address string) string {
	if n.group == nil {
		return ""
	}
	there, proven := n.port.Book.NodeAt(address)
	if proven {
		return there
	}
	for _, node := range n.State().SortedNodes() {
		if node.Address == address {
			return node.ID
		}
	}
	return there
}

// greeting returns this node's greeting.
func (n *Node) greeting() greeting { return greeting{Address: n.Advertise()} }

// helloNode probes a member, at whichever address it now has.
func (n *Node) helloNode(ctx context.Context, node state.NodeRecord) (Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var h Hello
	err := n.client.CallNode(ctx, node.ID, node.Address, pathHello, n.greeting(), &h)
	return h, err
}

// hello probes whichever node is at an address, and records the addresses that it knows.
func (n *Node) hello(ctx context.Context, address string) (Hello, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var h Hello
	if err := n.seeker.Call(ctx, address, pathHello, n.greeting(), &h); err != nil {
		return h, err
	}
	n.heardOf(h.Members)
	return h, nil
}

// heardOf records the addresses of members as reported by another node.
func (n *Node) heardOf(members map[string]string) {
	if len(members) > state.MaxNodes {
		return
	}
	for id, at := range members {
		if id != n.opts.Identity.NodeID && n.member(id) && state.CheckAddress(at) == nil {
			n.port.Book.Heard(id, at)
		}
	}
}

// memberAddresses returns the addresses at which this node has verified members.
func (n *Node) memberAddresses() map[string]string {
	out := n.port.Book.Proven()
	maps.DeleteFunc(out, func(id, _ string) bool { return !n.member(id) })
	out[n.opts.Identity.NodeID] = n.Advertise()
	if len(out) > state.MaxNodes {
		return nil
	}
	return out
}

// missing reports whether some member has no verified address.
func (n *Node) missing() bool {
	proven := n.port.Book.Proven()
	for id := range n.State().Nodes {
		if _, ok := proven[id]; !ok && id != n.opts.Identity.NodeID {
			return true
		}
	}
	return false
}

// findLeader asks for the leader at every address at which a member may be. This is how a node that
// is in no Raft configuration makes itself known, and how nodes that have all moved find each
// other. Each reply proves which node is at that address.
func (n *Node) findLeader(ctx context.Context) (id, address string) {
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	type answer struct {
		at    string
		hello Hello
		err   error
	}
	addresses := n.others(append(n.knownAddresses(), *n.seeds.Load()...))
	answers := make(chan answer, len(addresses))
	for _, at := range addresses {
		asking.Go(func() {
			h, err := n.hello(ctx, at)
			answers <- answer{at, h, err}
		})
	}
	var silent []string
	for range addresses {
		a := <-answers
		var refused *state.Refusal
		switch {
		case errors.As(a.err, &refused) && refused.Code == state.CodeRemoved:
			n.status.removed.Store(true)
			if n.outdated() == nil { // the recovery finding is more informative
				n.enterPhase(phase{text: refused.Message + "; " + refused.Hint, removal: refused.Message})
			}
			return "", ""
		case ctx.Err() != nil:
			return "", ""
		case a.err != nil:
			silent = append(silent, fmt.Sprintf("%s (%s)", a.at, reason(a.err)))
		case a.hello.ClusterID == n.opts.Identity.ClusterID && a.hello.LeaderAddress != "":
			return a.hello.LeaderID, a.hello.LeaderAddress
		default:
			silent = append(silent, fmt.Sprintf("%s (knows no leader)", a.at))
		}
	}
	// A voter without a leader is reported as a lack of quorum. A new node has no cluster yet.
	if _, member := n.Suffrages()[n.opts.Identity.NodeID]; !member && n.opts.Identity.Origin != store.OriginPeers && len(silent) > 0 {
		slices.Sort(silent)
		n.setPhase("looking for the cluster: %s", strings.Join(silent, ", "))
	}
	return "", ""
}

// knownAddresses returns the possible addresses of other nodes, from the state, the address book,
// the cache on disk and the configured peers.
func (n *Node) knownAddresses() []string {
	var all []string
	for _, node := range n.State().SortedNodes() {
		all = append(all, node.Address)
	}
	for id, known := range n.port.Book.All() {
		if n.member(id) {
			all = append(all, known...)
		}
	}
	all = append(all, n.persisted.cache.Load().Addresses...)
	return n.others(append(all, n.opts.Peers...))
}

// others removes duplicates and this node's own address, and sorts the rest.
func (n *Node) others(addresses []string) []string {
	own := n.Advertise()
	var out []string
	for _, a := range addresses {
		if a != own && !slices.Contains(out, a) {
			out = append(out, a)
		}
	}
	slices.Sort(out)
	return out
}

// addressesOf returns the members' addresses in the state, by node ID.
func addressesOf(s *state.State) map[string]string {
	out := make(map[string]string, len(s.Nodes))
	for id, node := range s.Nodes {
		out[id] = node.Address
	}
	return out
}
