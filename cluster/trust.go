package cluster

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/internal/trust"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// Secret returns the cluster secret that this node currently uses.
func (n *Node) Secret() pki.Secret { return n.trust.Keyring().Primary }

// ClockFault returns the pki.ErrClock that prevented a connection to a member within the last
// minute, or nil.
func (n *Node) ClockFault(nodeID string) error { return n.port.Clocks.Of(nodeID, time.Now()) }

// ServerNames returns the TLS server names that currently select this cluster.
func (n *Node) ServerNames() []string { return n.trust.Credentials().ServerNames() }

// External returns this node's certificates from the operator's PKI, or nil.
func (n *Node) External() *pki.External { return n.trust.Credentials().External() }

// SetExternal replaces the certificates from the operator's PKI. Open connections are replaced within seconds.
func (n *Node) SetExternal(e *pki.External) { n.trust.SetExternal(e) }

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

// RotateSecret starts to replace the cluster secret on the leader, and returns the fingerprint of the new one.
// forgetLost stops the attempts to inform nodes that a recovery declared lost.
func (n *Node) RotateSecret(ctx context.Context, forgetLost bool) (fingerprint string, err error) {
	return n.rotation().Start(ctx, forgetLost)
}

// RotationWaits describes what the rotation to the given secret is waiting for. It returns "" once
// no member accepts the previous secret.
func (n *Node) RotationWaits(fingerprint string) string { return n.rotation().Waits(fingerprint) }

func (n *Node) rotation() trust.Rotation {
	return trust.Rotation{
		Trust: n.trust, Default: n.group, Apply: n.Apply, Reports: n.reports.Table, Client: n.client, Believed: n.believed,
		Responding: func(ctx context.Context) []string {
			return slices.Collect(maps.Keys(n.helloAll(ctx, anyone, n.helloNode, askTimes)))
		},
	}
}

func (n *Node) saveKeyring(k pki.Keyring) error {
	n.persisted.mu.Lock() // persist also writes the identity file
	defer n.persisted.mu.Unlock()
	return n.opts.DataDir.WriteKeyring(k)
}

func (n *Node) peers() trust.Peers {
	return trust.Peers{Default: n.group, Port: n.port, Redial: func(ctx context.Context, node state.NodeRecord) {
		if _, err := n.helloNode(ctx, node); err == nil {
			n.warmGroups(node)
		}
	}}
}
