package tcpconn

import (
	"encoding/binary"
	"errors"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/wait"
)

// A collector gathers the connections of netlink dumps. It keeps them in parts, because a growing slice
// would be copied many times.
type collector struct {
	full [][]Conn
	part []Conn
	pace wait.Pacer
}

const partSize = 1024

// dump adds the messages that parse accepts. A kind of 0 stands for any type of message.
func (c *collector) dump(req *nl.NetlinkRequest, protocol int, kind uint16, parse func([]byte) (Conn, bool)) error {
	return req.ExecuteIter(protocol, kind, func(m []byte) bool {
		c.pace.Rest()
		if conn, ok := parse(m); ok {
			c.part = append(c.part, conn)
		}
		if len(c.part) == partSize {
			c.full, c.part = append(c.full, c.part), make([]Conn, 0, partSize)
		}
		return true
	})
}

func (c *collector) conns() []Conn { return Join(append(c.full, c.part)...) }

// A requester sends one netlink request for each of many connections. Package nl would allocate 64 KiB
// for each acknowledgement.
type requester struct {
	fd   int
	pace wait.Pacer
}

func openRequester(protocol int) (*requester, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return nil, err
	}
	return &requester{fd: fd}, nil
}

// do sends a request that has NLM_F_ACK, and returns the kernel's error. The kernel replies within the write.
func (r *requester) do(req *nl.NetlinkRequest) error {
	r.pace.Rest()
	if _, err := unix.Write(r.fd, req.Serialize()); err != nil {
		return err
	}
	var ack [unix.NLMSG_HDRLEN + 4]byte // the read discards what follows the error number
	n, err := unix.Read(r.fd, ack[:])
	if err != nil {
		return err
	}
	if n < len(ack) || binary.NativeEndian.Uint16(ack[4:]) != unix.NLMSG_ERROR {
		return errors.New("the kernel's reply is not an acknowledgement")
	}
	if code := int32(binary.NativeEndian.Uint32(ack[unix.NLMSG_HDRLEN:])); code != 0 {
		return unix.Errno(-code)
	}
	return nil
}

func (r *requester) close() { unix.Close(r.fd) }
