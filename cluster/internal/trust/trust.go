// Package trust keeps a node's secrets and certificates, and rotates the cluster secret.
// "Rotation of the secret" in cluster/DESIGN.md has the reasons.
package trust

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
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

// Options configures a Trust.
type Options struct {
	// Self is this node's ID.
	Self     string
	Keyring  pki.Keyring
	External *pki.External // may be nil
	// Save writes a changed keyring to disk.
	Save func(pki.Keyring) error
	// Changed is called when the secret in use or AcceptsOld may have changed. It must not block.
	Changed func()
	Log     *slog.Logger
}

// Peers are the members to which a node has connections.
type Peers struct {
	// Default is the default group, whose state names the secret and the members.
	Default *group.Group
	Port    *port.Port
	// Redial opens new connections to a member.
	Redial func(context.Context, state.NodeRecord)
}

// A Trust holds the credentials that a node presents to its peers and accepts from them.
type Trust struct {
	opts  Options
	creds *pki.Credentials
	// writing serializes changes of the keyring. Readers do not wait for the disk.
	writing sync.Mutex
	keyring atomic.Pointer[pki.Keyring]
	// draining is set while connections authenticated by a retired secret may still be open.
	draining atomic.Bool
	// renewed is signalled when the operator's certificates change.
	renewed chan struct{}
}

// New returns the Trust of a node.
func New(o Options) (*Trust, error) {
	keyring := o.Keyring
	authority, err := pki.NewAuthority(keyring.Primary)
	if err != nil {
		return nil, err
	}
	t := &Trust{opts: o, creds: pki.NewCredentials(authority, o.Self, nil), renewed: make(chan struct{}, 1)}
	t.keyring.Store(&keyring)
	t.creds.SetExternal(o.External)
	return t, t.creds.SetKeyring(keyring)
}

// Credentials returns the credentials for handshakes, which follow the keyring.
func (t *Trust) Credentials() *pki.Credentials { return t.creds }

// Keyring returns the secrets that this node accepts. It uses the primary one.
func (t *Trust) Keyring() pki.Keyring { return *t.keyring.Load() }

// AcceptsOld reports whether this node still accepts a replaced secret in any way.
func (t *Trust) AcceptsOld() bool { return t.keyring.Load().HasOld() || t.draining.Load() }

// SetExternal replaces the certificates from the operator's PKI. Open connections are replaced
// within seconds.
func (t *Trust) SetExternal(e *pki.External) {
	if !e.Equal(t.creds.External()) {
		t.creds.SetExternal(e)
		group.Signal(t.renewed)
	}
}

// changeKeyring writes a changed keyring to disk, and only then starts to use it.
func (t *Trust) changeKeyring(change func(pki.Keyring) (pki.Keyring, error)) error {
	t.writing.Lock()
	defer t.writing.Unlock()
	was := *t.keyring.Load()
	now, err := change(was)
	if err != nil || now.Equal(was) {
		return err
	}
	if err := t.opts.Save(now); err != nil {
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
		t.opts.Log.Info("using a new cluster secret", "fingerprint", now.Primary.Fingerprint())
	}
	t.opts.Changed()
	return nil
}

// Run updates the keyring from the replicated state. It replaces open connections when a
// secret is retired or the operator's certificates change.
func (t *Trust) Run(ctx context.Context, p Peers) {
	var done state.SecretRecord
	var logged port.Refusals
	for {
		changed := p.Default.Changed()
		var again <-chan time.Time
		if want := p.Default.State().Secret; want != done {
			err := t.changeKeyring(func(k pki.Keyring) (pki.Keyring, error) { return k.Use(want.Fingerprint, want.Rotating), nil })
			if err == nil {
				done = want
			} else {
				again = time.After(keyringAgain)
				if logged.News(err.Error(), time.Now()) {
					t.opts.Log.Error("cannot write the data directory", "error", err)
				}
			}
		}
		if t.draining.Load() {
			t.ReplaceConnections(ctx, p)
			t.draining.Store(false)
			t.opts.Log.Info("the previous cluster secret is refused from now on")
			t.opts.Changed()
		}
		select {
		case <-t.renewed:
			t.ReplaceConnections(ctx, p)
		case <-changed:
		case <-again:
		case <-ctx.Done():
			return
		}
	}
}

// ReplaceConnections closes every connection whose handshake would now fail. A lease is renewed
// over connections that the leader dialled. So each node first replaces the connections that it
// dialled, one member at a time, and a leader never loses two voters at once.
func (t *Trust) ReplaceConnections(ctx context.Context, p Peers) {
	var warming sync.WaitGroup
	defer warming.Wait()
	pause := func(d time.Duration) {
		select {
		case <-time.After(d):
		case <-ctx.Done():
		}
	}
	for id, node := range p.Default.State().Nodes {
		if id == t.opts.Self || ctx.Err() != nil {
			continue
		}
		// Pause before the first member too. The leader is still sending the commit index, and all
		// nodes should start at about the same time.
		pause(redialPause)
		p.Port.CutOffDialled(id)
		warming.Go(func() { p.Redial(ctx, node) })
	}
	pause(redialGrace)
	p.Port.CutOffUntrusted()
}
