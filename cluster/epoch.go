package cluster

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// seekEvery is how often nodes that may have missed a recovery are contacted.
	seekEvery = time.Second
	// askWithin is how long a new process waits before it may own, if no member confirms that there
	// was no recovery. It is longer than seekEvery plus one call.
	askWithin = 2 * time.Second
)

// epochs is what a node knows about its cluster's recovery generations (epochs). Every certificate
// of the cluster carries the newest epoch that its node knows.
type epochs struct {
	creds *pki.Credentials
	// open is set once the groups are open, and asked once the process may own; see askFirst.
	open, asked atomic.Bool
	news        chan struct{}

	writing sync.Mutex // serializes the writing of successor
	mu      sync.Mutex
	// own is the epoch in which this node is a member. successor is a later one, or nil.
	own       identity.Recovery
	successor *store.Successor
	// admitted is set once the node is a member. A node that finds its cluster through the
	// configured peers has no epoch before that.
	admitted bool
	written  bool // successor is on disk
	// founding is the epoch that this node is about to start.
	founding identity.Recovery
	// told are the nodes that know the newest epoch. returned are those among them that a recovery
	// had declared lost.
	told, returned map[string]bool // by node ID
}

// openEpochs starts to watch for newer epochs. It is called before any peer can connect.
func (n *Node) openEpochs(creds *pki.Credentials) error {
	successor, err := n.opts.DataDir.Successor()
	if err != nil {
		return err
	}
	n.epochs.creds, n.epochs.news = creds, make(chan struct{}, 1)
	n.epochs.own, n.epochs.successor, n.epochs.written = n.opts.Identity.Epoch, successor, successor != nil
	n.epochs.told, n.epochs.returned = make(map[string]bool), make(map[string]bool)
	id := n.opts.Identity
	n.epochs.admitted = id.Origin != store.OriginPeers || id.HasLog || !id.Epoch.IsZero()
	begun := n.epochs.own
	if successor != nil && successor.Invited == nil {
		begun = successor.Epoch
	}
	creds.SetEpoch(begun.Text())
	creds.Heard = n.heardEpoch
	return nil
}

func (e *epochs) newestLocked() identity.Recovery {
	if e.successor != nil {
		return e.successor.Epoch
	}
	return e.own
}

// Epoch returns the recovery generation in which this node is a member, and a newer one that it has
// heard of, or nil.
func (n *Node) Epoch() (own identity.Recovery, successor *store.Successor) {
	n.epochs.mu.Lock()
	defer n.epochs.mu.Unlock()
	return n.epochs.own, n.epochs.successor
}

// heardEpoch handles the epoch in a peer's certificate. If it is later than this node's, this node
// is fenced out before the handshake completes.
func (n *Node) heardEpoch(nodeID, text string) {
	heard, ok := identity.ParseRecovery(text)
	if !ok {
		return
	}
	e := &n.epochs
	e.mu.Lock()
	newest, admitted := e.newestLocked(), e.admitted
	e.mu.Unlock()
	if newest.GoesOnIn(heard) && (admitted || e.open.Load() && n.State().Founded()) {
		n.succeeded(store.Successor{Epoch: heard, From: nodeID, At: time.Now().UTC()})
	}
}

// succeeded ends this node's membership in its epoch. It returns false, and does nothing, if the
// node already knows an epoch that s does not supersede.
func (n *Node) succeeded(s store.Successor) bool {
	e := &n.epochs
	e.mu.Lock()
	if !e.newestLocked().GoesOnIn(s.Epoch) {
		e.mu.Unlock()
		return false
	}
	e.successor, e.written = &s, false
	clear(e.told)
	e.mu.Unlock()
	if e.open.Load() {
		n.barOutdated()
	}
	if s.Invited == nil {
		// Do not announce an epoch that this node was only invited to. It may never start, and
		// every node that heard of it would be fenced out permanently.
		e.creds.SetEpoch(s.Epoch.Text())
	}
	group.Signal(e.news)
	return true
}

// barOutdated fences this node out of all groups if its epoch is over.
func (n *Node) barOutdated() {
	if f := n.outdated(); f != nil {
		for _, g := range n.all() {
			g.FenceOut(f.Text)
		}
	}
}

// outdated returns a finding if a later epoch has superseded this node's, or nil.
func (n *Node) outdated() *identity.Finding {
	_, s := n.Epoch()
	if s == nil {
		return nil
	}
	f := &identity.Finding{Node: n.opts.Identity.NodeID, Kind: identity.FindingSuperseded}
	if s.Invited != nil {
		f.Text = fmt.Sprintf("the cluster is being recovered by the node at %s; this node rejoins as soon as that node responds", s.Invited.Founder)
		f.Hint = `see "raftvip status" there; if that node is also permanently lost, run "raftvip recover" on this node`
		return f
	}
	from := shorten(s.From)
	if i := strings.LastIndexByte(from, '-'); i > 0 {
		from = from[:i] // strip the suffix that makes the name an ID
	}
	f.Text = fmt.Sprintf("the cluster was recovered without this node (recovery %d, reported by %s on %s)", s.Epoch.Number, from, display.UTC(s.At))
	if n.opts.Listener != nil && n.opts.Identity.Witness { // a witness shared by several clusters
		f.Hint = "raftvip witness remove --force, then raftvip witness add --replace"
		return f
	}
	f.Hint = fmt.Sprintf("with peers in its file, %s joins again by itself; otherwise run raftvip reset on it, and paste there the line that a member prints for: raftvip token create --replace %[1]s", n.opts.Identity.Name)
	return f
}

// overText returns why the data directory fences this node out, or "".
func (n *Node) overText() string {
	if n.start.rolledBack {
		return store.ErrRolledBack.Error()
	}
	if f := n.outdated(); f != nil {
		return f.Text
	}
	return ""
}

// keepEpochs informs other nodes of the newest epoch, and moves this node to it where possible.
func (n *Node) keepEpochs(ctx context.Context) {
	n.askFirst(ctx)
	ticks := wait.NewTicker(seekEvery)
	defer ticks.Stop()
	var calls sync.WaitGroup
	defer calls.Wait()
	for {
		if _, s := n.Epoch(); s != nil && n.keepSuccessor(ctx, *s) {
			return
		}
		n.seek(ctx, &calls)
		select {
		case <-n.epochs.news:
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
	}
}

// askFirst keeps this process from owning until it would have learned of a recovery that happened
// while it was down. Any peer that it reaches reveals that in its certificate. The recovered
// cluster may also run on machines unknown to this node, so it waits for them to make contact; see
// seek. A reply from a member that has completed this wait ends it early.
func (n *Node) askFirst(ctx context.Context) {
	bounded, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	var calls sync.WaitGroup
	ask := func(address string) {
		if h, err := n.helloOf(bounded, address); err == nil && h.Current { // an unresponsive node proves nothing
			cancel()
		}
	}
	for _, address := range n.knownAddresses() {
		calls.Go(func() { ask(address) })
	}
	if n.opts.Identity.HasLog {
		// A leader has completed its wait. It may not have when it was first asked, or been out of reach.
		if address := n.awaitLeaderAddress(bounded); address != "" {
			ask(address)
		}
		<-bounded.Done()
	}
	calls.Wait()
	n.epochs.asked.Store(true)
	for _, g := range n.all() {
		g.EndStartupHold()
	}
}

// awaitLeaderAddress returns the address of the first leader that this node hears, or "" when ctx ends.
func (n *Node) awaitLeaderAddress(ctx context.Context) string {
	for {
		changed := n.Changed()
		if _, address := n.leader(); address != "" {
			return address
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ""
		}
	}
}

// helloOf probes the node at an address over a new connection. The handshake gives both sides the
// newer of their epochs.
func (n *Node) helloOf(ctx context.Context, address string) (h Hello, err error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	client := port.NewClient(func(ctx context.Context, proto, address string) (net.Conn, error) {
		return n.port.DialNode(ctx, proto, address, "")
	})
	defer client.Close()
	err = client.Call(ctx, address, pathEpoch, struct{}{}, &h)
	return h, err
}

// seek contacts the nodes that may not know the newest epoch. A node that returns after years, or
// from a partition, must find out within moments. seek does not wait for its calls, so that an
// unresponsive node does not delay the next round.
func (n *Node) seek(ctx context.Context, calls *sync.WaitGroup) {
	n.epochs.mu.Lock()
	successor, told := n.epochs.successor, maps.Clone(n.epochs.told)
	n.epochs.mu.Unlock()
	if successor != nil && successor.Invited != nil {
		return // the new epoch has not started yet
	}
	outdated := successor != nil
	s := n.LastKnownState()
	ask := make(map[string]string) // ID by address
	for _, l := range s.Lost {
		ask[l.Address] = l.ID
	}
	if outdated {
		for id, node := range s.Nodes {
			ask[n.port.Book.Where(id, node.Address)] = id
		}
	}
	delete(ask, n.Advertise())
	maps.DeleteFunc(ask, func(_, id string) bool { return told[id] })
	for address, id := range ask {
		calls.Go(func() {
			h, err := n.helloOf(ctx, address)
			if err != nil {
				return
			}
			n.epochs.mu.Lock()
			defer n.epochs.mu.Unlock()
			n.epochs.told[id] = true
			if !outdated && h.NodeID == id && !n.epochs.returned[id] {
				n.epochs.returned[id] = true
				n.log.Warn("a node that was declared lost in a recovery is back, and is excluded from the cluster", "member", h.Name, "address", address, "hint", "to join it again, run: raftvip token create --replace "+h.Name)
			}
		})
	}
}

// ReturnedNodes returns the nodes that a recovery declared lost and that have replied since.
func (n *Node) ReturnedNodes() []state.LostNode {
	n.epochs.mu.Lock()
	defer n.epochs.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(n.LastKnownState().Lost), func(l state.LostNode) bool { return !n.epochs.returned[l.ID] })
}

// keepSuccessor records on disk that this node's epoch is over, and joins the next one if it may.
// It returns true if the node is about to restart.
func (n *Node) keepSuccessor(ctx context.Context, s store.Successor) bool {
	if err := n.writeSuccessor(); err != nil {
		n.log.Error("cannot write the data directory", "error", err)
		return false
	}
	next, err := n.follow(ctx, s)
	if next == "" {
		if err != nil && n.waits.News(err.Error(), time.Now()) {
			n.log.Error("cannot join the recovered cluster", "error", err)
		}
		return false
	}
	n.log.Warn(next)
	n.opts.Restart()
	return true
}

// writeSuccessor writes the newest known epoch to disk, unless it is already there.
func (n *Node) writeSuccessor() error {
	e := &n.epochs
	e.writing.Lock()
	defer e.writing.Unlock()
	e.mu.Lock()
	s, written := e.successor, e.written
	e.mu.Unlock()
	if s == nil || written {
		return nil
	}
	if err := n.opts.DataDir.WriteSuccessor(s); err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.written = e.successor == s
	return nil
}

// follow prepares the data directory for the next epoch, if that has started and this node may join
// it. A result other than "" describes what was done, and the node must then restart.
func (n *Node) follow(ctx context.Context, s store.Successor) (what string, err error) {
	if n.opts.Restart == nil {
		return "", nil
	}
	id := n.opts.Identity
	next := store.Identity{ClusterID: id.ClusterID, Name: id.Name, Advertise: id.Advertise, Local: id.Local, Chosen: n.Advertise(), Listen: id.Listen, Witness: id.Witness}
	cache := store.Cache{}
	switch {
	case s.Invited != nil:
		h, err := n.helloOf(ctx, s.Invited.Founder)
		switch {
		case err != nil:
			return "", nil // it may be starting
		case h.NodeID == s.From && h.Epoch.Before(s.Epoch) && h.Founding != s.Epoch:
			// The recovering node has aborted, and no other node can start that epoch.
			return "the recovery was aborted: this node resumes its previous membership", n.opts.DataDir.WriteSuccessor(nil)
		case h.Epoch != s.Epoch:
			return "", nil
		}
		next.NodeID, next.Origin, next.Epoch = s.Invited.NodeID, store.OriginJoin, s.Epoch
		cache = store.Cache{Heartbeat: s.Invited.Heartbeat, Addresses: []string{s.Invited.Founder}}
	case len(n.opts.Peers) > 0:
		// As after a lost data directory, the configured peers may rejoin by themselves.
		if !slices.ContainsFunc(n.opts.Peers, func(address string) bool {
			h, err := n.helloOf(ctx, address)
			return err == nil && h.Epoch == s.Epoch && h.LeaderAddress != ""
		}) {
			return "", nil
		}
		next.NodeID, next.Origin = store.NewNodeID(id.Name), store.OriginPeers
	default:
		return "", nil
	}
	before, err := n.opts.DataDir.Replace(func(d *store.DataDir) error { return createWith(d, next, n.trust.Keyring(), cache) })
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("joining the cluster after recovery %d under a new identity; the previous data is in %s", s.Epoch.Number, before), nil
}

// enter records the epoch to which this node was admitted.
func (n *Node) enter(e identity.Recovery) error {
	if err := n.opts.DataDir.SetEpoch(e); err != nil {
		return err
	}
	n.epochs.mu.Lock()
	n.epochs.own, n.epochs.admitted = e, true
	n.epochs.mu.Unlock()
	n.epochs.creds.SetEpoch(e.Text())
	return nil
}
