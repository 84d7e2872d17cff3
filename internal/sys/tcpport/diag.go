// Package tcpport looks at the ports of TCP servers without disturbing them: at their queues from the inside, and with
// half a handshake from the outside.
package tcpport

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"syscall"
	"unsafe"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// A Listener is a listening socket.
type Listener struct {
	Addr netip.AddrPort
	// DualStack is set for a socket on [::] that accepts IPv4 too.
	DualStack bool
	// Cgroup is the ID of the cgroup that created the socket. It is 0 before Linux 5.8.
	Cgroup uint64
	// Queued counts the connections that wait to be accepted, also those that were reset meanwhile.
	// The kernel drops new ones while it is above Backlog.
	Queued, Backlog int
}

// A Conn is a connection to a Listener.
type Conn struct {
	Port uint16
	// Accepted is false while the connection waits in the queue.
	Accepted bool
	// Unread is set if the server has not read all that the client sent.
	Unread bool
	// Handled counts the bytes that the server's program has read and written.
	Handled uint64
}

// Conns are connections by their socket's cookie, which the kernel never reuses.
type Conns map[uint64]Conn

// From linux/inet_diag.h.
const (
	getSockets                          = 18 // TCPDIAG_GETSOCK lists both families in one pass over the kernel's table
	attrInfo, attrV6Only, attrCgroupID  = 2, 11, 21
	requestExt, requestStates           = 3, 52 // offsets in struct inet_diag_req
	requestSize                         = 60
	msgPort, msgAddr, msgCookie         = 4, 8, 44 // offsets in struct inet_diag_msg
	msgReadQueue, msgSendQueue, msgNode = 56, 60, 68
	msgSize                             = 72
)

// A message is a struct inet_diag_msg with its attributes.
type message []byte

func (m message) port() uint16             { return binary.BigEndian.Uint16(m[msgPort:]) }
func (m message) number(offset int) uint32 { return binary.NativeEndian.Uint32(m[offset:]) }

func (m message) addr() netip.Addr {
	if m[0] == unix.AF_INET {
		return netip.AddrFrom4([4]byte(m[msgAddr:]))
	}
	return netip.AddrFrom16([16]byte(m[msgAddr:])).Unmap()
}

// attr returns the value of an attribute, or nil.
func (m message) attr(kind uint16) []byte {
	attrs, _ := nl.ParseRouteAttr(m[msgSize:]) // a malformed list has no attributes
	for _, a := range attrs {
		if a.Attr.Type == kind {
			return a.Value
		}
	}
	return nil
}

// counter reads 64 bits of an attribute. It returns 0 if the kernel is too old to have them.
func counter(attr []byte, offset uintptr) uint64 {
	if len(attr) < int(offset)+8 {
		return 0
	}
	return binary.NativeEndian.Uint64(attr[offset:])
}

// A Diag lists the sockets of its network namespace (sock_diag(7)). It keeps its socket and buffer, because
// an idle daemon uses it every second. The zero value is ready. It is not safe for concurrent use.
type Diag struct {
	fd     int
	buffer []byte // nil while closed
}

// Close releases the socket. The next call opens another.
func (d *Diag) Close() {
	if d.buffer != nil {
		unix.Close(d.fd)
		d.buffer = nil
	}
}

// Listeners returns all listening sockets.
func (d *Diag) Listeners() (all []Listener, _ error) {
	err := d.dump(1<<unix.BPF_TCP_LISTEN, 0, func(m message) {
		all = append(all, Listener{
			Addr:      netip.AddrPortFrom(m.addr(), m.port()),
			DualStack: m.addr() == netip.IPv6Unspecified() && slices.Equal(m.attr(attrV6Only), []byte{0}),
			Cgroup:    counter(m.attr(attrCgroupID), 0),
			Queued:    int(m.number(msgReadQueue)), Backlog: int(m.number(msgSendQueue)),
		})
	})
	return all, err
}

// Conns returns the connections to some ports that the server has not closed. Its cost grows with all
// connections of the machine.
func (d *Diag) Conns(ports []uint16) (Conns, error) {
	all := make(Conns)
	err := d.dump(1<<unix.BPF_TCP_ESTABLISHED|1<<unix.BPF_TCP_CLOSE_WAIT, 1<<(attrInfo-1), func(m message) {
		if !slices.Contains(ports, m.port()) {
			return
		}
		info, unread := m.attr(attrInfo), uint64(m.number(msgReadQueue))
		read := counter(info, unsafe.Offsetof(unix.TCPInfo{}.Bytes_received)) - unread
		written := counter(info, unsafe.Offsetof(unix.TCPInfo{}.Bytes_acked)) + uint64(m.number(msgSendQueue))
		all[counter(m, msgCookie)] = Conn{Port: m.port(), Accepted: m.number(msgNode) != 0, Unread: unread > 0, Handled: read + written}
	})
	return all, err
}

func (d *Diag) dump(states uint32, extensions byte, each func(message)) error {
	err := d.request(states, extensions)
	for more := true; more && err == nil; {
		more, err = d.receive(each)
	}
	if err != nil {
		d.Close() // the rest of this answer must not pass for the next one
		return fmt.Errorf("list TCP sockets: %w", err)
	}
	return nil
}

func (d *Diag) request(states uint32, extensions byte) (err error) {
	if d.buffer == nil {
		if d.fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG); err != nil {
			return err
		}
		d.buffer = make([]byte, 8<<10) // the kernel sends no more than this to a reader with a small buffer
	}
	body := make([]byte, requestSize)
	body[requestExt] = extensions
	binary.NativeEndian.PutUint32(body[requestStates:], states)
	request := nl.NewNetlinkRequest(getSockets, unix.NLM_F_DUMP)
	request.AddRawData(body)
	_, err = unix.Write(d.fd, request.Serialize())
	return err
}

// receive reads one part of a dump.
func (d *Diag) receive(each func(message)) (more bool, _ error) {
	n, err := unix.Read(d.fd, d.buffer)
	if err != nil {
		return false, err
	}
	parts, err := syscall.ParseNetlinkMessage(d.buffer[:n])
	for _, m := range parts {
		if m.Header.Type == unix.NLMSG_DONE || m.Header.Type == unix.NLMSG_ERROR {
			if code := int32(binary.NativeEndian.Uint32(m.Data)); code < 0 {
				return false, unix.Errno(-code)
			}
			return false, nil
		}
		if len(m.Data) >= msgSize {
			each(m.Data)
		}
	}
	return true, err
}
