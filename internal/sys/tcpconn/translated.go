package tcpconn

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// A translation is the conntrack entry of a connection whose destination netfilter rewrites.
type translation struct {
	backend Flow   // as the real server sees it
	key     []byte // the attributes that identify the entry
}

// Backend returns a translated connection as its real server sees it.
func (c Conn) Backend() (_ Flow, translated bool) {
	if c.nat == nil {
		return Flow{}, false
	}
	return c.nat.backend, true
}

// Forwarded reports whether the connection is translated, and its socket is not in this namespace.
func (c Conn) Forwarded() bool { return c.nat != nil && c.family == 0 }

// LinkTo returns the index of the link that leads to a backend, or 0 if the backend is unreachable.
func LinkTo(backend netip.Addr) int {
	routes, err := netlink.RouteGet(backend.AsSlice())
	if err != nil || len(routes) == 0 {
		return 0
	}
	return routes[0].LinkIndex
}

// ServedBy returns the translated connection c with the local socket that serves it.
func (c Conn) ServedBy(socket Conn) Conn {
	socket.Flow, socket.nat = c.Flow, c.nat
	return socket
}

// Constants of linux/netfilter/nfnetlink_conntrack.h, nf_conntrack_common.h and nf_conntrack_tcp.h.
const (
	ctaFilter, ctaFilterOrigFlags, ctaStatusMask = 25, 1, 26
	filterDestination, filterProtocol            = 1 << 1, 1 << 3
	statusSeenReply, statusDestinationNAT        = 1 << 1, 1 << 5
	stateEstablished, stateLastACK               = 3, 6
	stateTimeWait, stateClose                    = 7, 8
)

// maxFiltered is how many addresses get a dump of their own. Each dump walks the whole table.
const maxFiltered = 4

// Translated returns the connections to these addresses whose destination address or port netfilter
// rewrites, such as those to a container's published port. Local is the destination that the client used.
func Translated(addrs []netip.Addr) ([]Conn, error) {
	// A dump would load the conntrack modules on a machine that does not use them.
	if count, err := os.ReadFile("/proc/sys/net/netfilter/nf_conntrack_count"); errors.Is(err, fs.ErrNotExist) || string(count) == "0\n" {
		return nil, nil
	}
	wanted := make(map[netip.Addr]bool, len(addrs))
	for _, a := range addrs {
		wanted[a] = true
	}
	var all collector
	for _, to := range dumpsFor(addrs) {
		err := all.dump(dumpRequest(to), unix.NETLINK_NETFILTER, 0, func(m []byte) (Conn, bool) {
			c, ok := parseEntry(m)
			// An older kernel ignores the filter.
			return c, ok && wanted[c.Local.Addr()] && (to.IsUnspecified() || to == c.Local.Addr())
		})
		if err != nil {
			return nil, fmt.Errorf("list conntrack entries: %w", err)
		}
	}
	return all.conns(), nil
}

// dumpsFor returns the destination of each dump; an unspecified one stands for its family. The kernel's
// filter is not used for IPv6 addresses, because some versions invert that comparison.
func dumpsFor(addrs []netip.Addr) []netip.Addr {
	dumps := slices.DeleteFunc(slices.Clone(addrs), netip.Addr.Is6)
	slices.SortFunc(dumps, netip.Addr.Compare)
	if dumps = slices.Compact(dumps); len(dumps) > maxFiltered {
		dumps = []netip.Addr{netip.IPv4Unspecified()}
	}
	if slices.ContainsFunc(addrs, netip.Addr.Is6) {
		dumps = append(dumps, netip.IPv6Unspecified())
	}
	return dumps
}

func conntrackRequest(kind, flags int, of netip.Addr) *nl.NetlinkRequest {
	req := nl.NewNetlinkRequest(unix.NFNL_SUBSYS_CTNETLINK<<8|kind, flags)
	req.AddData(&nl.Nfgenmsg{NfgenFamily: familyOf(of), Version: nl.NFNETLINK_V0})
	return req
}

// dumpRequest asks for the TCP entries with destination NAT.
func dumpRequest(to netip.Addr) *nl.NetlinkRequest {
	req, flags := conntrackRequest(nl.IPCTNL_MSG_CT_GET, unix.NLM_F_DUMP, to), uint32(filterProtocol)
	tuple := nl.NewRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_ORIG, nil)
	tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_PROTO, nil).AddRtAttr(nl.CTA_PROTO_NUM, []byte{unix.IPPROTO_TCP})
	if !to.IsUnspecified() {
		tuple.AddRtAttr(unix.NLA_F_NESTED|nl.CTA_TUPLE_IP, nil).AddRtAttr(nl.CTA_IP_V4_DST, to.AsSlice())
		flags |= filterDestination
	}
	filter := nl.NewRtAttr(unix.NLA_F_NESTED|ctaFilter, nil)
	filter.AddRtAttr(ctaFilterOrigFlags, nl.Uint32Attr(flags))
	status := nl.BEUint32Attr(statusDestinationNAT)
	for _, attr := range []*nl.RtAttr{tuple, filter, nl.NewRtAttr(nl.CTA_STATUS, status), nl.NewRtAttr(ctaStatusMask, status)} {
		req.AddData(attr)
	}
	return req
}

// attribute returns the data of a nested attribute, or nil.
func attribute(b []byte, path ...uint16) []byte {
	for len(path) > 0 && len(b) >= unix.NLA_HDRLEN {
		size, kind := int(binary.NativeEndian.Uint16(b)), binary.NativeEndian.Uint16(b[2:])&^(unix.NLA_F_NESTED|unix.NLA_F_NET_BYTEORDER)
		switch {
		case size < unix.NLA_HDRLEN || size > len(b):
			return nil
		case kind != path[0]:
			b = b[min((size+3)&^3, len(b)):]
		case len(path) == 1:
			return b[unix.NLA_HDRLEN:size]
		default:
			b, path = b[unix.NLA_HDRLEN:size], path[1:]
		}
	}
	return nil
}

// parseTuple returns the source and the destination of a TCP tuple.
func parseTuple(b []byte) (ends [2]netip.AddrPort, ok bool) {
	for i := range uint16(2) {
		ip := attribute(b, nl.CTA_TUPLE_IP, nl.CTA_IP_V4_SRC+i)
		if ip == nil {
			ip = attribute(b, nl.CTA_TUPLE_IP, nl.CTA_IP_V6_SRC+i)
		}
		addr, valid := netip.AddrFromSlice(ip)
		port := attribute(b, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_SRC_PORT+i)
		if !valid || len(port) != 2 {
			return ends, false
		}
		ends[i] = netip.AddrPortFrom(addr, binary.BigEndian.Uint16(port))
	}
	return ends, slices.Equal(attribute(b, nl.CTA_TUPLE_PROTO, nl.CTA_PROTO_NUM), []byte{unix.IPPROTO_TCP})
}

// parseEntry leaves out a connection that is not translated or has ended.
func parseEntry(m []byte) (c Conn, ok bool) {
	m = m[min(len(m), nl.SizeofNfgenmsg):]
	request, valid := parseTuple(attribute(m, nl.CTA_TUPLE_ORIG))
	reply, validReply := parseTuple(attribute(m, nl.CTA_TUPLE_REPLY))
	state, status := byte(stateEstablished), attribute(m, nl.CTA_STATUS)
	if b := attribute(m, nl.CTA_PROTOINFO, nl.CTA_PROTOINFO_TCP, nl.CTA_PROTOINFO_TCP_STATE); len(b) == 1 { // an offloaded flow has none
		state = b[0]
	}
	if !valid || !validReply || request[1] == reply[0] || len(status) != 4 || state == stateTimeWait || state == stateClose {
		return c, false
	}
	c = Conn{
		Flow: Flow{request[1], request[0]}, nat: &translation{backend: Flow{reply[0], reply[1]}},
		Opening: state < stateEstablished || state > stateLastACK || binary.BigEndian.Uint32(status)&statusSeenReply == 0,
	}
	for _, kind := range []int{unix.NLA_F_NESTED | nl.CTA_TUPLE_ORIG, nl.CTA_ID, nl.CTA_ZONE} {
		if data := attribute(m, uint16(kind&^unix.NLA_F_NESTED)); data != nil {
			c.nat.key = append(c.nat.key, nl.NewRtAttr(kind, data).Serialize()...)
		}
	}
	return c, true
}

// forget deletes the connections' conntrack entries. The kernel compares each entry's ID, so a newer
// connection with the same ports is safe.
func forget(conns []Conn) error {
	kernel, err := openRequester(unix.NETLINK_NETFILTER)
	if err != nil {
		return fmt.Errorf("delete conntrack entries: %w", err)
	}
	defer kernel.close()
	for _, c := range conns {
		req := conntrackRequest(nl.IPCTNL_MSG_CT_DELETE, unix.NLM_F_ACK, c.Local.Addr())
		req.RawData = c.nat.key
		if err := kernel.do(req); err != nil && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("delete the conntrack entry of %v: %w", c.Remote, err)
		}
	}
	return nil
}
