// Package tcpport looks at the ports of TCP servers without disturbing them: at their queues from the inside, and with
// half a handshake from the outside.
package tcpport

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"syscall"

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

// Accepts reports whether the socket takes connections to an address.
func (l Listener) Accepts(ip netip.Addr) bool {
	own := l.Addr.Addr()
	return own == ip || own.IsUnspecified() && (l.DualStack || own.Is4() == ip.Is4())
}

// From linux/inet_diag.h.
const (
	getSockets                 = 18 // TCPDIAG_GETSOCK lists both families in one pass over the kernel's table
	attrV6Only, attrCgroupID   = 11, 21
	requestStates              = 52 // offset in struct inet_diag_req
	requestSize                = 60
	msgPort, msgAddr           = 4, 8 // offsets in struct inet_diag_msg
	msgReadQueue, msgSendQueue = 56, 60
	msgSize                    = 72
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

// cgroup returns 0 if the kernel is too old to name it.
func (m message) cgroup() uint64 {
	if id := m.attr(attrCgroupID); len(id) >= 8 {
		return binary.NativeEndian.Uint64(id)
	}
	return 0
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

// Listeners returns all listening sockets. Its cost does not grow with the connections.
func (d *Diag) Listeners() (all []Listener, _ error) {
	err := d.dump(func(m message) {
		all = append(all, Listener{
			Addr:      netip.AddrPortFrom(m.addr(), m.port()),
			DualStack: m.addr() == netip.IPv6Unspecified() && slices.Equal(m.attr(attrV6Only), []byte{0}),
			Cgroup:    m.cgroup(),
			Queued:    int(m.number(msgReadQueue)), Backlog: int(m.number(msgSendQueue)),
		})
	})
	return all, err
}

func (d *Diag) dump(each func(message)) error {
	err := d.request()
	for more := true; more && err == nil; {
		more, err = d.receive(each)
	}
	if err != nil {
		d.Close() // the rest of this answer must not pass for the next one
		return fmt.Errorf("list TCP sockets: %w", err)
	}
	return nil
}

func (d *Diag) request() (err error) {
	if d.buffer == nil {
		if d.fd, err = unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG); err != nil {
			return err
		}
		d.buffer = make([]byte, 8<<10) // the kernel sends no more than this to a reader with a small buffer
	}
	body := make([]byte, requestSize)
	binary.NativeEndian.PutUint32(body[requestStates:], 1<<unix.BPF_TCP_LISTEN)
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
