package group

import (
	"io"
	"strings"

	"github.com/hashicorp/raft"
)

// A Sender is the authenticated sender on a Raft connection.
type Sender struct {
	ID string
	// Boot identifies the sender's process (see identity.Incarnation). It is "" if the sender has none.
	Boot string
}

// Key identifies the process to which a promise is made. The node ID is not enough, because a
// process with the same ID may run on another machine.
func (s Sender) Key() string {
	if s.Boot == "" {
		return s.ID
	}
	return s.ID + "#" + s.Boot
}

// nodeOf returns the node ID within a Sender's key.
func nodeOf(key string) string {
	id, _, _ := strings.Cut(key, "#")
	return id
}

// senderOf returns the sender of a request. For a request that did not come from the network, it
// uses id, which is from the header.
func senderOf(rpc raft.RPC, id []byte) Sender {
	if s, ok := rpc.Reader.(*senderReader); ok {
		return s.from
	}
	return Sender{ID: string(id)}
}

// A senderReader is the Reader of every request from the network. It carries the authenticated
// sender, and the content of a snapshot.
type senderReader struct {
	io.Reader
	from Sender
}
