package group

import (
	"cmp"
	"log/slog"
	"time"

	"github.com/hashicorp/raft"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// A network is the Raft transport of a group over the node's port.
type network struct {
	*inbound
	*outbound
	self raft.ServerID
	// address returns this node's current advertised address.
	address func() string
}

// NewNetwork returns a transport over stream for the node self. address returns the node's current
// advertised address. heartbeat is the current heartbeat timeout; see Retime. Invalid messages from
// members are logged to log.
func NewNetwork(stream *port.StreamLayer, self string, address func() string, heartbeat time.Duration, log *slog.Logger) *network {
	in := receiveOn(stream, cmp.Or(log, slog.New(slog.DiscardHandler)), checkSnapshot)
	return &network{in, newOutbound(stream.Dial, heartbeat), raft.ServerID(self), address}
}

// Close implements raft.WithClose. It waits until the connections have ended.
func (n *network) Close() error {
	n.hangUp()
	return n.inbound.Close()
}

// LocalAddr implements raft.Transport. It returns the advertised address, not the listen address.
func (n *network) LocalAddr() raft.ServerAddress { return raft.ServerAddress(n.address()) }

// EncodePeer implements raft.Transport. It corrects this node's address, which Raft read only once.
func (n *network) EncodePeer(id raft.ServerID, address raft.ServerAddress) []byte {
	if id == n.self {
		return []byte(n.address())
	}
	return []byte(address)
}
