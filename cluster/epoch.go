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
	"github.com/raftvip/raftvip/cluster/identity"
	"github.com/raftvip/raftvip/cluster/port"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/pki"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// seekEvery is how often those are looked for that are to be told of an epoch.
	seekEvery = time.Second
	// askWithin is how long a process that has started waits before it may own, where no member
	// can tell it that nothing has changed. It is longer than seekEvery and a call.
	askWithin = 2 * time.Second
)

// epochs is what a node knows of the epochs of its cluster. Whoever shows a certificate of
// the cluster tells the newest one that it knows of.
type epochs struct {
	creds *pki.Credentials
	// open: the groups are there. asked: the process may own, see askFirst.
	open, asked atomic.Bool
	news        chan struct{}

	writing sync.Mutex // successor, to the disk
	mu      sync.Mutex
	// own is the epoch in which this node is a member, successor a later one, or nil.
	own       identity.Epoch
	successor *store.Successor
	// admitted: the node is a member. One that is to find its cluster by peers is in no epoch
	// before.
	admitted bool
	written  bool // successor is on disk
	// founding is the epoch that this node is about to begin.
	founding identity.Epoch
	// told are the nodes that know of the newest epoch, and returned those of them that were
	// given up with an earlier one.
	told, returned map[string]bool // by node ID
}

// openEpochs begins to listen for epochs. It is called before anything may connect.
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

func (e *epochs) newestLocked() identity.Epoch {
	if e.successor != nil {
		return e.successor.Epoch
	}
	return e.own
}

// Epoch returns the epoch in which this node is a member, and the newer one that it has
// heard of, or nil.
func (n *Node) Epoch() (own identity.Epoch, successor *store.Successor) {
	n.epochs.mu.Lock()
	defer n.epochs.mu.Unlock()
	return n.epochs.own, n.epochs.successor
}

// heardEpoch notes the epoch in the certificate of another node. When it is later than this
// node's own, this node's part is over before the handshake is.
func (n *Node) heardEpoch(nodeID, text string) {
	heard, ok := identity.ParseEpoch(text)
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

// succeeded ends this node's part in its epoch, unless it knows of a newer one than that of
// s already.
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
		// One that this node has yielded to may never begin: whoever was told of it would be
		// out for good.
		e.creds.SetEpoch(s.Epoch.Text())
	}
	group.Signal(e.news)
	return true
}

// barOutdated keeps this node out of all groups if its epoch is over.
func (n *Node) barOutdated() {
	if f := n.outdated(); f != nil {
		for _, g := range n.all() {
			g.Bar(f.Text)
		}
	}
}

// outdated says that the cluster has begun another epoch than this node's, or is nil.
func (n *Node) outdated() *identity.Finding {
	_, s := n.Epoch()
	if s == nil {
		return nil
	}
	f := &identity.Finding{Node: n.opts.Identity.NodeID, Kind: identity.FindingSucceeded}
	if s.Invited != nil {
		f.Text = fmt.Sprintf("the cluster is being recovered by the node at %s, and it goes on there as soon as that answers", s.Invited.Founder)
		f.Hint = `see "raftvip status" there; if that node is gone for good too: raftvip recover, here`
		return f
	}
	from := shorten(s.From)
	if i := strings.LastIndexByte(from, '-'); i > 0 {
		from = from[:i] // an ID is a name and what makes it one of its own
	}
	f.Text = fmt.Sprintf("the cluster was recovered without it and is in epoch %d, as %s told it on %s", s.Epoch.Number, from, display.UTC(s.At))
	if n.opts.Listener != nil { // a witness of many clusters
		f.Hint = "raftvip witness remove --force, then raftvip witness add --replace"
		return f
	}
	f.Hint = fmt.Sprintf("stop its daemon, move %s away, and join again: raftvip join --replace (with peers in the file it comes back by itself)", n.opts.DataDir.Path())
	return f
}

// overText is what outdated says, or "".
func (n *Node) overText() string {
	if f := n.outdated(); f != nil {
		return f.Text
	}
	return ""
}

// keepEpochs has this node and others act on what is known of the cluster's epochs.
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

// askFirst keeps this process from owning until it would know if the cluster had gone on
// without this node while it was away. Whoever is reached says so in its certificate; but the
// cluster may be on machines of which this node knows nothing, and then they look for it, see
// seek. A member that has waited so itself need not be waited for again.
func (n *Node) askFirst(ctx context.Context) {
	bounded, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	var calls sync.WaitGroup
	for _, address := range n.knownAddresses() {
		calls.Go(func() {
			if h, err := n.helloOf(bounded, address); err == nil && h.Current { // who is silent says nothing
				cancel()
			}
		})
	}
	calls.Wait()
	if n.opts.Identity.HasLog {
		<-bounded.Done()
	}
	n.epochs.asked.Store(true)
	for _, g := range n.all() {
		g.Unhold()
	}
}

// helloOf asks whoever is at an address who it is, over a connection of its own: both know
// the newest epoch of the two then.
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

// seek tells nodes of the newest epoch that may not know of it: one that is up again after
// years, or was behind a partition, is to find out within moments. One that is silent does
// not keep the next round from the others, so seek does not wait for its calls.
func (n *Node) seek(ctx context.Context, calls *sync.WaitGroup) {
	n.epochs.mu.Lock()
	successor, told := n.epochs.successor, maps.Clone(n.epochs.told)
	n.epochs.mu.Unlock()
	if successor != nil && successor.Invited != nil {
		return // it has nothing to tell yet
	}
	outdated := successor != nil
	s := n.Known()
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
				n.log.Warn("a node is back that was given up when the cluster was recovered: it takes no part", "member", h.Name, "address", address, "hint", "join it again: raftvip join --replace")
			}
		})
	}
}

// Returned are the nodes that were given up with an earlier epoch and have answered since.
func (n *Node) Returned() []state.LostNode {
	n.epochs.mu.Lock()
	defer n.epochs.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(n.Known().Lost), func(l state.LostNode) bool { return !n.epochs.returned[l.ID] })
}

// keepSuccessor writes down that this node's epoch is over, and has it take part in the
// next one where it may. It returns true when the node is about to be started again.
func (n *Node) keepSuccessor(ctx context.Context, s store.Successor) bool {
	if err := n.writeSuccessor(); err != nil {
		n.log.Error("cannot write the data dir", "error", err)
		return false
	}
	next, err := n.follow(ctx, s)
	if next == "" {
		if err != nil && n.waits.News(err.Error(), time.Now()) {
			n.log.Error("cannot take part in the next epoch", "error", err)
		}
		return false
	}
	n.log.Warn(next)
	n.opts.Restart()
	return true
}

// writeSuccessor writes the newest epoch down that this node has heard of, if it is not.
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

// follow prepares the data dir for this node's part in the next epoch, if it has one and
// that has begun; what says so then, and the node is to be started again.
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
			// It has given up, and nobody else can begin that epoch.
			return "the recovery was given up: this node takes part as before", n.opts.DataDir.WriteSuccessor(nil)
		case h.Epoch != s.Epoch:
			return "", nil
		}
		next.NodeID, next.Origin, next.Epoch = s.Invited.NodeID, store.OriginJoin, s.Epoch
		cache = store.Cache{Heartbeat: s.Invited.Heartbeat, Addresses: []string{s.Invited.Founder}}
	case len(n.opts.Peers) > 0:
		// As after a lost data dir: the peers in the file are founding members.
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
	before, err := n.opts.DataDir.Replace(func(d *store.DataDir) error { return createWith(d, next, *n.trust.keyring.Load(), cache) })
	if err != nil {
		return "", err
	}
	return fmt.Sprintf("taking part in epoch %d of the cluster under a new identity; what was here before is in %s", s.Epoch.Number, before), nil
}

// enter notes the epoch that this node has been admitted to.
func (n *Node) enter(e identity.Epoch) error {
	if err := n.opts.DataDir.SetEpoch(e); err != nil {
		return err
	}
	n.epochs.mu.Lock()
	n.epochs.own, n.epochs.admitted = e, true
	n.epochs.mu.Unlock()
	n.epochs.creds.SetEpoch(e.Text())
	return nil
}
