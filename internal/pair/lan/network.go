package lan

import (
	"net"
	"net/netip"

	"github.com/mdlayher/ethernet"

	"github.com/raftvip/raftvip/vip"
)

// A Network is this machine's access to its LANs, in whole Ethernet frames. A simulation replaces it.
type Network interface {
	// DefaultGateway returns the next hop of the default route on a link, or the zero value.
	DefaultGateway(vip.Link) (netip.Addr, error)
	// Listen opens a socket. If arrived is not nil, it is called when a frame has been queued. It
	// does not block.
	Listen(l vip.Link, kind Kind, arrived func()) (Socket, error)
}

// A Hypervisor is a Network that can have guests.
type Hypervisor interface {
	// GuestPort returns the bridge port of a host that is a guest of this machine, or "". peer has the
	// hardware addresses of the other node.
	GuestPort(host net.HardwareAddr, peer []string) (string, error)
}

// A Socket sends any frame, and queues the frames of its Kind that other machines send to this
// one or to a group. Only Close blocks.
type Socket interface {
	Send(frame []byte) error
	// Receive returns the next queued frame, or nil. The frame is valid until the next call.
	Receive() []byte
	Close()
}

// A Kind selects the frames that a Socket must receive. Further frames are harmless.
type Kind int

// The values of Kind.
const (
	// Tap is ARP and neighbour discovery before any filter. The guard drops probes on a node
	// without a lease.
	Tap Kind = iota
	// ARP and ND are the same after the machine's ingress filters.
	ARP
	ND
	// Direct is the advertisements that the peer broadcasts.
	Direct
	// IPv4 and IPv6 are the advertisements to this machine's address, from the peer or through the gateway.
	IPv4
	IPv6
)

// EtherType returns the protocol of the frames, or 0 for all protocols.
func (k Kind) EtherType() ethernet.EtherType {
	return [...]ethernet.EtherType{
		ARP: ethernet.EtherTypeARP, ND: ethernet.EtherTypeIPv6,
		Direct: advertEtherType, IPv4: ethernet.EtherTypeIPv4, IPv6: ethernet.EtherTypeIPv6,
	}[k]
}
