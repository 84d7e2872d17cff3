package cluster

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

const (
	// redialPause is the time between replacing the connections of two members.
	redialPause = 300 * time.Millisecond
	// redialGrace is how much later than this node the others may replace their connections. A node
	// that is later still finds them closed, and dials again.
	redialGrace = 2 * time.Second
	// keyringAgain is the retry delay after a failure to write the keyring.
	keyringAgain = time.Second
)

// trust holds the credentials that a node presents to its peers and accepts from them.
type trust struct {
	creds *pki.Credentials
	// writing serializes changes of the keyring. Readers do not wait for the disk.
	writing sync.Mutex
	keyring atomic.Pointer[pki.Keyring]
	// draining is set while connections authenticated by a retired secret may still be open.
	draining atomic.Bool
	// renewed is signalled when the operator's certificates change.
	renewed chan struct{}
}

func newTrust(keyring pki.Keyring, external *pki.External, nodeID string) (*trust, error) {
	authority, err := pki.NewAuthority(keyring.Primary)
	if err != nil {
		return nil, err
	}
	t := &trust{creds: pki.NewCredentials(authority, nodeID, nil), renewed: make(chan struct{}, 1)}
	t.keyring.Store(&keyring)
	t.creds.SetExternal(external)
	return t, t.creds.SetKeyring(keyring)
}

// acceptsOld reports whether this node still accepts a replaced secret in any way.
func (t *trust) acceptsOld() bool { return t.keyring.Load().HasOld() || t.draining.Load() }

// Secret returns the cluster secret that this node currently uses.
func (n *Node) Secret() pki.Secret { return n.trust.keyring.Load().Primary }

// ClockFault returns the pki.ErrClock that prevented a connection to a member within the last
// minute, or nil.
func (n *Node) ClockFault(nodeID string) error { return n.port.Clocks.Of(nodeID, time.Now()) }

// ServerNames returns the TLS server names that currently select this cluster.
func (n *Node) ServerNames() []string { return n.trust.creds.ServerNames() }

// External returns this node's certificates from the operator's PKI, or nil.
func (n *Node) External() *pki.External { return n.trust.creds.External() }

// SetExternal replaces the certificates from the operator's PKI. Open connections are replaced
// within seconds.
func (n *Node) SetExternal(e *pki.External) {
	if !e.Equal(n.External()) {
		n.trust.creds.SetExternal(e)
		group.Signal(n.trust.renewed)
	}
}

// TryExternal returns a refusal if, with these certificates, this node and a running member would
// reject each other.
func (n *Node) TryExternal(ctx context.Context, e *pki.External) error {
	if e.Equal(n.External()) {
		return nil
	}
	const hint = "every node needs its certificate before any demands it (docs/security.md); or use --force"
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var refusal atomic.Pointer[state.Refusal]
	var asked sync.WaitGroup
	for id, node := range n.LastKnownState().Nodes {
		if id == n.opts.Identity.NodeID {
			continue
		}
		asked.Go(func() {
			_, err := Ask(ctx, n.port.Book.Where(id, node.Address), n.Secret(), e, n.opts.Identity.NodeID)
			if errors.Is(err, pki.ErrExternal) || pki.Refused(err) {
				refusal.Store(state.Refuse(state.CodeSilences, hint, "tls: this node would be cut off from %s: %s", node.Name, reason(err)))
			}
		})
	}
	asked.Wait()
	if r := refusal.Load(); r != nil {
		return r
	}
	return nil
}

// changeKeyring writes a changed keyring to disk, and only then starts to use it.
func (n *Node) changeKeyring(change func(pki.Keyring) (pki.Keyring, error)) error {
	t := n.trust
	t.writing.Lock()
	defer t.writing.Unlock()
	was := *t.keyring.Load()
	now, err := change(was)
	if err != nil || now.Equal(was) {
		return err
	}
	n.persisted.mu.Lock() // persist also writes the identity file
	err = n.opts.DataDir.WriteKeyring(now)
	n.persisted.mu.Unlock()
	if err != nil {
		return err
	}
	if err := t.creds.SetKeyring(now); err != nil {
		return err
	}
	if len(now.Others) < len(was.Others) {
		t.draining.Store(true)
	}
	t.keyring.Store(&now)
	if now.Primary != was.Primary {
		n.log.Info("using a new cluster secret", "fingerprint", now.Primary.Fingerprint())
	}
	n.wake()
	return nil
}

// keepTrust updates the keyring from the replicated state. It replaces open connections when a
// secret is retired or the operator's certificates change.
func (n *Node) keepTrust(ctx context.Context) {
	var done state.SecretRecord
	for {
		changed := n.Changed()
		var again <-chan time.Time
		if want := n.State().Secret; want != done {
			err := n.changeKeyring(func(k pki.Keyring) (pki.Keyring, error) { return k.Use(want.Fingerprint, want.Rotating), nil })
			if err == nil {
				done = want
			} else {
				again = time.After(keyringAgain)
				if n.waits.News(err.Error(), time.Now()) {
					n.log.Error("cannot write the data directory", "error", err)
				}
			}
		}
		if n.trust.draining.Load() {
			n.replaceConnections(ctx)
			n.trust.draining.Store(false)
			n.log.Info("the previous cluster secret is refused from now on")
			n.wake()
		}
		select {
		case <-n.trust.renewed:
			n.replaceConnections(ctx)
		case <-changed:
		case <-again:
		case <-ctx.Done():
			return
		}
	}
}

// replaceConnections closes every connection whose handshake would now fail. A lease is renewed
// over connections that the leader dialled. So each node first replaces the connections that it
// dialled, one member at a time, and a leader never loses two voters at once.
func (n *Node) replaceConnections(ctx context.Context) {
	var warming sync.WaitGroup
	defer warming.Wait()
	pause := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	for id, node := range n.State().Nodes {
		if id == n.opts.Identity.NodeID || ctx.Err() != nil {
			continue
		}
		// Pause before the first member too. The leader is still sending the commit index, and all
		// nodes should start at about the same time.
		pause(redialPause)
		n.port.CutOffDialled(id)
		warming.Go(func() {
			if _, err := n.helloNode(ctx, node); err == nil {
				n.warmGroups(node)
			}
		})
	}
	pause(redialGrace)
	n.port.CutOffUntrusted()
}

// authorize decides whether a node may connect.
func (n *Node) authorize(proto, nodeID string) error {
	if n.group == nil {
		return state.Refuse(state.CodeNotReady, "", "starting")
	}
	// A removed node may connect to the node API, to be told that it was removed. A failed
	// handshake cannot carry a reason.
	if proto == pki.ProtoAPI || proto == pki.ProtoJoin {
		return nil
	}
	heard, _, _ := n.group.LastLeader()
	return mayLead(n.State(), nodeID, n.group.Status(), heard)
}

// mayLead decides whether a node may open a Raft connection. An unknown node may have joined and
// been elected while this node was away, and only that leader can say so. It is therefore accepted
// while no other leader is known (Raft thesis, 4.1: a server accepts requests from a leader that is
// not in its latest configuration). It may need several connections, because a snapshot can be
// older than its membership.
//
// heard is the sender of the last heartbeat or beat. Its beats keep Raft from timing out the
// previous leader, so it must be accepted while Raft still names that one.
func mayLead(s *state.State, nodeID string, here group.Status, heard string) error {
	if _, ok := s.Nodes[nodeID]; ok || !s.Founded() {
		return nil
	}
	if gone, ok := s.Removed[nodeID]; ok {
		return state.RemovedRefusal(gone)
	}
	if here.Leading || here.LeaderID != "" && here.LeaderID != nodeID && heard != nodeID {
		return state.Refuse(state.CodeNotMember, "", "node %s is not a member", nodeID)
	}
	return nil
}

// IsMemberAt reports whether another member is at an IP address, according to the state, the addresses
// recorded on disk and the configured peers. It resolves no names.
func (n *Node) IsMemberAt(ip netip.Addr) bool {
	here := func(address string) bool {
		at, err := netip.ParseAddrPort(address)
		return err == nil && at.Addr().Unmap().WithZone("") == ip
	}
	if slices.ContainsFunc(n.opts.Peers, here) || slices.ContainsFunc(n.start.addresses, here) {
		return true
	}
	for id, node := range n.State().Nodes {
		if id != n.opts.Identity.NodeID && here(node.Address) {
			return true
		}
	}
	return n.port.IsPeer(ip)
}
