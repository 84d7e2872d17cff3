package connections

import (
	"encoding/binary"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/tcpconn"
)

const (
	pathOffer  = api.PathConnections + "/offer"
	pathReport = api.PathConnections + "/report"
	pathShare  = api.PathConnections + "/share"
)

// callWithin limits each request to another member.
const callWithin = time.Second

// Routes registers the requests of other members.
func (s *Service) Routes(node *http.ServeMux) {
	api.HandlePeer(node, pathOffer, s.accept)
	api.HandlePeer(node, pathReport, s.hear)
	api.HandlePeer(node, pathShare, s.keep)
}

// An offer asks the next owner to relay segments to the sender.
type offer struct {
	// Group is "" in a test, which covers all groups and changes nothing.
	Group string `json:"group,omitempty"`
	// Move is a random number that identifies the move and its probes.
	Move uint32                 `json:"move"`
	MACs map[netip.Addr][6]byte `json:"macs"`
	// Probes are the addresses for which the sender awaits a probe.
	Probes []netip.Addr `json:"probes"`
	// Chained means that the sender itself relays to a third node.
	Chained bool `json:"chained,omitempty"`
}

// An acceptance has the addresses that the next owner relays, and the reason if it leaves some out.
type acceptance struct {
	MACs    map[netip.Addr][6]byte `json:"macs"`
	Refused string                 `json:"refused,omitempty"`
}

// A report goes from the previous owner to its successor, until no address drains.
type report struct {
	Group    string       `json:"group"`
	Move     uint32       `json:"move"`
	Draining []netip.Addr `json:"draining,omitempty"`
	// Open has the connections that drain, in case the sender fails. It is sent once.
	Open flowList `json:"open,omitempty"`
	// Reset has the connections that the sender has given up.
	Reset flowList `json:"reset,omitempty"`
	// Uncounted is how many of those need no tickle ACK unless a segment was lost: the sender has reset
	// them, or they were not established.
	Uncounted int `json:"uncounted,omitempty"`
}

// A receipt answers a report.
type receipt struct {
	Relaying bool `json:"relaying"`
	// Down counts the services that are down on the sender, if it owns. Its health report says so up to a second later.
	Down int `json:"down,omitempty"`
}

// A share has an owner's connections, by group.
type share struct {
	Groups map[string]flowList `json:"groups"`
}

// maxFlows limits a list of connections. Two lists of IPv6 connections fit into one request.
const maxFlows = 1 << 16

// A flowList has connections by local address. Each is the local port, the remote port and the remote address.
type flowList map[netip.Addr][]byte

// pack returns a list of the first maxFlows connections.
func pack(conns []tcpconn.Conn) flowList {
	list := make(flowList)
	for c := range tcpconn.Paced(conns[:min(len(conns), maxFlows)]) {
		b := binary.BigEndian.AppendUint16(list[c.Local.Addr()], c.Local.Port())
		list[c.Local.Addr()] = append(binary.BigEndian.AppendUint16(b, c.Remote.Port()), c.Remote.Addr().AsSlice()...)
	}
	return list
}

// unpack leaves out peers that no routed segment can reach.
func (l flowList) unpack() (flows []tcpconn.Flow, err error) {
	for local, b := range l {
		size := 4 + local.BitLen()/8
		if !local.IsValid() || len(b)%size != 0 || len(flows)+len(b)/size > maxFlows {
			return nil, fmt.Errorf("the list of connections to %v is malformed, or has more than %d", local, maxFlows)
		}
		flows = slices.Grow(flows, len(b)/size)
		for f := range slices.Chunk(b, size) {
			if remote, _ := netip.AddrFromSlice(f[4:]); remote.IsGlobalUnicast() {
				flows = append(flows, tcpconn.Flow{
					Local: netip.AddrPortFrom(local, binary.BigEndian.Uint16(f)), Remote: netip.AddrPortFrom(remote, binary.BigEndian.Uint16(f[2:])),
				})
			}
		}
	}
	return flows, nil
}
