package register

import (
	"context"
	"errors"
)

// Files in Local.Dir that "raftvip tiebreak set" creates for an ssh register.
const (
	OwnKey        = "register_key"
	OwnKnownHosts = "register_known_hosts"
)

// A Login says what a node still needs in order to log in to an ssh register. Keys are bytes, so that
// no text of another node can reach a command or a file.
type Login struct {
	// HostKey is the server's key in the wire format. Trusted means that the node has pinned it.
	HostKey []byte `json:"host_key"`
	Trusted bool   `json:"trusted"`
	// Refused is the node's Ed25519 public key if the server does not accept it yet.
	Refused []byte `json:"refused,omitempty"`
	// Dropbear is true if the server is Dropbear, whose authorized_keys differs from OpenSSH's.
	Dropbear bool `json:"dropbear,omitempty"`
}

// A Preparer is a Store with a login that can be set up, or a Client.
type Preparer interface {
	// Prepare tries to log in. It pins hostKey, unless that is nil or the server's key is pinned
	// already. It creates a key for the node if the server accepts no other.
	Prepare(ctx context.Context, hostKey []byte) (Login, error)
}

// Prepare implements Preparer.
func (c *Client) Prepare(ctx context.Context, hostKey []byte) (Login, error) {
	a, err := c.ask(ctx, request{Do: opPrepare, HostKey: hostKey})
	return a.Login, err
}

func prepare(ctx context.Context, store Store, hostKey []byte) (Login, error) {
	if p, ok := store.(Preparer); ok {
		return p.Prepare(ctx, hostKey)
	}
	return Login{}, errors.New("this kind of register has no login")
}
