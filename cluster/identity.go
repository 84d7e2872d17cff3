package cluster

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// holdersEvery is how often members exchange which processes hold their identities, while a
	// member is missing or the groups' states change.
	holdersEvery = 10 * time.Second
	// Otherwise only one of fullRounds takes place, because handshakes are expensive. A witness, which
	// may serve many clusters, takes part only in those.
	fullRounds = 12
	// After a change, the addresses at which a duplicate of a node may run are probed probeTries
	// times, probeEvery apart.
	probeTries = 5
	probeEvery = 500 * time.Millisecond
)

// A incarnationsNote is what members exchange about the processes that hold their identities.
type incarnationsNote struct {
	Identities map[string]identity.IdentityNote `json:"identities,omitempty"` // by node ID
	// Address is the sender's advertised address. Members are the addresses at which it has found
	// other members, by node ID.
	Address string            `json:"address,omitempty"`
	Members map[string]string `json:"members,omitempty"`
	// States are the sender's states of the ownership groups, by group ID. Only requests have them.
	States map[string]groupState `json:"states,omitempty"`
	// Before is what the receiver's earlier processes acknowledged in the ownership groups. Only
	// replies have it.
	Before identity.Positions `json:"before,omitempty"`
}

// findingWatch is the state of keepIdentities.
type findingWatch struct {
	// changed is signalled when knowledge about identities changes, and urgent when that may be a
	// finding that needs immediate action.
	changed, urgent chan struct{}
	// backSince is when this node was first found rolled back, or 0. marked is set once its data
	// directory records that. Only keepIdentities uses them.
	backSince time.Duration
	marked    bool
}

// note returns this node's incarnationsNote.
func (n *Node) note() incarnationsNote {
	return incarnationsNote{Identities: n.holders.Notes(), Address: n.Advertise(), Members: n.memberAddresses()}
}

// openIdentity starts to track which processes hold the members' identities, including this node's.
// It is called after the log is open and before the port accepts connections.
func (n *Node) openIdentity(creds *pki.Credentials, claim uint64) {
	run := identity.Incarnation{Boot: identity.NewBoot(), Generation: claim, Start: n.group.Position()}
	run.Start.Term = max(run.Start.Term, n.votes.MayHaveVotedIn())
	run = n.before.continuedBy(run)
	n.holders = identity.New(n.opts.Identity.NodeID, run, boottime.Now, func() { group.Signal(n.findings.urgent); group.Signal(n.findings.changed) })
	if n.start.rolledBack {
		n.holders.Lost(n.opts.Identity.NodeID)
	}
	for id, p := range n.persisted.cache.Load().Progress {
		if n.member(id) {
			n.holders.Remember(id, p)
		}
	}
	creds.SetRun(run.Text())
	n.port.Meet = n.meet
	n.group.Watch(n.holders)
	n.watchGroups()
	n.diverged = n.group.States()
	n.diverged.Self = n.opts.Identity.NodeID
}

// member reports whether an identity is tracked. A node that has just started has no state yet, so
// it tracks every holder of a certificate.
func (n *Node) member(id string) bool {
	s := n.State()
	_, ok := s.Nodes[id]
	return ok || id == n.opts.Identity.NodeID || !s.Founded()
}

// meet records a completed handshake. It refuses Raft connections from a process that is fenced
// out.
func (n *Node) meet(proto, nodeID, run string, begun time.Duration, address string) error {
	r, ok := identity.ParseIncarnation(run)
	if !ok || !n.member(nodeID) {
		return nil
	}
	n.pauses.Met(nodeID, r.Boot)
	n.cut(nodeID, n.holders.Met(nodeID, r, begun, address))
	if f := n.holders.FencedOut(nodeID, r.Boot); f != nil && proto != pki.ProtoAPI {
		return fmt.Errorf("node %s does not take part: %s", nodeID, f.Text)
	}
	return nil
}

// cut closes the connections to some incarnations of a node. One that is alive reconnects, which
// proves that it is.
func (n *Node) cut(nodeID string, boots []string) {
	if len(boots) == 0 {
		return
	}
	n.port.CutOffRuns(nodeID, func(run string) bool {
		r, ok := identity.ParseIncarnation(run)
		return ok && slices.Contains(boots, r.Boot)
	})
}

// keepIdentities acts on findings about identities, and shares its knowledge with the other
// members.
func (n *Node) keepIdentities(ctx context.Context) {
	ticks := wait.NewTicker(holdersEvery)
	defer ticks.Stop()
	said := make(map[identity.Finding]bool)
	tries, round := 0, 0
	var told map[string]groupState // in the last exchange; nil if a call failed
	for {
		if err := n.opts.DataDir.NoteMachine(n.opts.Machine()); err != nil {
			n.log.Debug("cannot record this machine's interfaces", "error", err)
		}
		n.actOnFindings(said)
		if states, full := n.groupStates(), round%fullRounds == 0; full || told == nil || !maps.Equal(told, states) || !n.allWell() {
			n.meanwhile(said, func() {
				if told = nil; n.exchange(ctx, full) {
					told = states
				}
			})
		}
		n.meanwhile(said, func() { n.askStrangers(ctx) })
		for id, node := range n.State().Nodes {
			n.port.Book.Settle(id, node.Address)
		}
		var again <-chan time.Time
		if tries > 0 || n.findings.backSince > 0 && !n.findings.marked {
			tries = max(tries-1, 0)
			again = time.After(probeEvery)
		}
		select {
		case <-n.findings.changed:
			tries, round = probeTries, 0
		case <-again:
		case <-ticks.C:
			round++
		case <-ctx.Done():
			return
		}
	}
}

// allWell reports whether every member reports with a plausible clock, and no identity is in doubt.
func (n *Node) allWell() bool {
	fresh := 0
	for _, r := range n.reports.Relayed() {
		if n.member(r.NodeID) && r.Age < reportFresh && r.ClockOffset.Abs() < time.Minute {
			fresh++
		}
	}
	return fresh > 0 && fresh == len(n.State().Nodes) && !n.missing() && len(n.Findings())+len(n.holders.Unsettled()) == 0
}

// meanwhile acts on new findings while wait runs, because wait may be blocked by an unresponsive
// member.
func (n *Node) meanwhile(said map[identity.Finding]bool, wait func()) {
	ended := make(chan struct{})
	go func() { defer close(ended); wait() }()
	for {
		select {
		case <-n.findings.urgent:
			n.actOnFindings(said)
		case <-ended:
			return
		}
	}
}

// actOnFindings fences this node out, or disconnects other nodes, as the findings require.
func (n *Node) actOnFindings(said map[identity.Finding]bool) {
	self := n.opts.Identity.NodeID
	findings, back := n.Findings(), false
	recovering := !n.epochs.founds().IsZero() || n.outdated() != nil
	for _, f := range findings {
		// Such a node was cut off before. Another cut would break the calls of the recovery.
		survivor := recovering && said[f] && f.Kind == identity.FindingRolledBack
		if f.Kind != identity.FindingDiverged {
			if f.Node == self {
				for _, g := range n.all() {
					g.FenceOut(f.Text)
				}
			} else if !survivor {
				n.port.CutOffRuns(f.Node, func(run string) bool {
					r, ok := identity.ParseIncarnation(run)
					return ok && n.holders.FencedOut(f.Node, r.Boot) != nil
				})
			}
		}
		if !said[f] {
			said[f] = true
			n.log.Error("identity: "+f.Text, "member", n.nameOf(f.Node), "id", f.Node, "kind", f.Kind, "hint", f.Hint)
		}
		if f.Node == self && f.Kind == identity.FindingRolledBack {
			back = true
			n.voidIfBack(f)
		}
	}
	if !back {
		n.findings.backSince = 0
	}
	if len(findings) > 0 || len(said) > 0 {
		n.changed.Notify()
	}
}

// backFor is how long a node must appear rolled back before its data directory is invalidated. One
// of two duplicates can look rolled back until the other has been heard.
const backFor = 2 * time.Second

// voidIfBack permanently invalidates the data directory once it has appeared rolled back for
// backFor.
func (n *Node) voidIfBack(f identity.Finding) {
	now := boottime.Now()
	if n.findings.backSince == 0 {
		n.findings.backSince = now
	}
	if now-n.findings.backSince < backFor || n.findings.marked {
		return
	}
	if err := n.opts.DataDir.MarkRolledBack(f); err != nil {
		n.log.Error("cannot write the data directory", "error", err)
		return
	}
	n.findings.marked = true
}

func (n *Node) nameOf(id string) string {
	if r, ok := n.State().Nodes[id]; ok {
		return r.Name
	}
	return id
}

// Findings returns the problems that only a node's peers can detect, those of this node first.
func (n *Node) Findings() []identity.Finding {
	all := slices.Concat(n.holders.Findings(), n.diverged.Findings(), n.divergedInGroups())
	if f := n.outdated(); f != nil {
		all = append(all, *f)
	}
	slices.SortStableFunc(all, func(a, b identity.Finding) int {
		switch self := n.opts.Identity.NodeID; {
		case a.Node == self && b.Node != self:
			return -1
		case b.Node == self && a.Node != self:
			return 1
		}
		return 0
	})
	return all
}

// FencedOut returns why this node is fenced out and may neither vote nor own, or nil.
func (n *Node) FencedOut() *identity.Finding {
	if f := n.outdated(); f != nil {
		return f
	}
	return n.holders.FencedOut(n.opts.Identity.NodeID, n.holders.Run.Boot)
}

// exchange swaps notes with all members. It uses new connections, because the handshake proves to
// both sides which process the other is. It also tries a node's earlier addresses while a duplicate
// may run there. If witnesses is false, witnesses neither send nor receive notes.
func (n *Node) exchange(ctx context.Context, witnesses bool) (allReplied bool) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	ask := make(map[string]bool)
	if witnesses || !n.opts.Identity.Witness {
		for _, address := range n.knownAddresses() {
			ask[address] = true
		}
	}
	if !witnesses {
		for _, node := range n.State().Nodes {
			if node.Witness {
				delete(ask, node.Address)
			}
		}
	}
	if n.missing() {
		for _, address := range n.others(*n.seeds.Load()) {
			ask[address] = true
		}
	}
	for _, addresses := range n.holders.Unsettled() {
		for _, a := range addresses {
			ask[a] = true
		}
	}
	var calls sync.WaitGroup
	var failed atomic.Bool
	for address := range ask {
		calls.Go(func() {
			caller := port.NewClient(func(ctx context.Context, proto, address string) (net.Conn, error) {
				// Accept any node at the address: it may be a duplicate.
				return n.port.DialNode(ctx, proto, address, "")
			})
			defer caller.Close()
			note := n.note()
			note.States = n.groupStates()
			var got incarnationsNote
			if err := caller.Call(ctx, address, pathHolders, note, &got); err != nil {
				n.log.Debug("cannot compare identities", "address", address, "error", err)
				failed.Store(true)
				if refusal, ok := errors.AsType[*state.Refusal](err); ok && refusal.Code == state.CodeNotMember {
					n.strangers.met(address)
				}
				return
			}
			n.learn(got)
			if n.start.groups.Lacks(got.Before) {
				n.holders.Lost(n.opts.Identity.NodeID)
			}
		})
	}
	calls.Wait()
	return !failed.Load()
}

func (n *Node) learn(got incarnationsNote) {
	n.heardOf(got.Members)
	for id, boots := range n.holders.Learn(got.Identities, n.member) {
		n.cut(id, boots)
	}
}

func (n *Node) handleHolders(ctx context.Context, in incarnationsNote) (any, error) {
	if !n.member(port.PeerFromContext(ctx)) {
		n.strangers.met(in.Address)
		return nil, state.Refuse(state.CodeNotMember, "", "this node is not a member")
	}
	n.learn(in)
	from := senderFrom(ctx)
	if n.believed(ctx) == nil {
		n.said(from.ID, in.Address)
		n.compareGroups(from, in.States)
	}
	note := n.note()
	note.Before = n.holders.Before(from.ID, from.Boot)
	return note, nil
}

// believed refuses requests from a process that is fenced out.
func (n *Node) believed(ctx context.Context) error {
	id := port.PeerFromContext(ctx)
	if f := n.holders.FencedOut(id, port.BootFromContext(ctx)); f != nil {
		return state.Refuse(state.CodeIdentity, f.Hint, "node %s does not take part: %s", n.nameOf(id), f.Text)
	}
	return nil
}

// senderFrom returns the sender of a node API request.
func senderFrom(ctx context.Context) group.Sender {
	return group.Sender{ID: port.PeerFromContext(ctx), Boot: port.BootFromContext(ctx)}
}

// notBelieved starts an exchange if a member has refused a call because of this node's identity.
func (n *Node) notBelieved(err error) {
	var r *state.Refusal
	if errors.As(err, &r) && r.Code == state.CodeIdentity {
		group.Signal(n.findings.changed)
	}
}
