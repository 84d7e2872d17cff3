package lan

import "net/netip"

// A Gateway is the host whose answers show that this node is connected to its LAN.
type Gateway struct {
	Link string
	// Addr is invalid if a carrier on Link is enough.
	Addr netip.Addr
	// Source is this machine's own address on the link, or invalid if it has none.
	Source netip.Addr
}

// A Frame is a claim of an address, or a probe for it, that this node has received.
type Frame struct {
	Target
	MAC   string
	Probe bool
	// Own means that this machine may have sent the frame. Switches can reflect frames, and two
	// interfaces can be on one LAN.
	Own bool
}

// A Network is this machine's access to its LANs.
type Network interface {
	// Gateway resolves a state.Tiebreak.Gateway on the links of the targets.
	Gateway(setting string, targets []Target) (Gateway, error)
	// MACs returns this machine's hardware addresses.
	MACs() []string
	Open() Wire
}

// A Wire is a set of sockets for one goroutine. Only Close blocks.
type Wire interface {
	// Listen starts to receive frames on a link, unless it already does.
	Listen(link string) error
	// Probe asks who has an address, without changing any neighbour cache.
	Probe(Target) error
	// Receive returns the frames since the last call, including those that a guard drops.
	Receive() []Frame
	// Ask asks the gateway for its hardware address. Answered reports whether an answer has arrived
	// since the last call.
	Ask(Gateway) error
	Answered(Gateway) bool
	Close()
}
