package vip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/vishvananda/netlink/nl"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

const (
	// maxBatch limits the messages per system call. The kernel's reply to each failed message takes
	// about 1 KiB, and changeBuffer has room for all of them.
	maxBatch     = largestBatch
	changeBuffer = 1 << 20
	// answerTimeout limits the wait for a reply, which the kernel normally queues before the send
	// returns.
	answerTimeout = 5000 // ms
)

// errNoAnswer means that the result of a change is unknown. A retry reveals it, as ErrExists or
// ErrGone.
var errNoAnswer = errors.New("the kernel's reply was lost")

// Change implements Host.
func (h *Netlink) Change(changes []Change) []error {
	promote := map[int]bool{}
	stays := map[linkAddr]bool{} // the last change of the address is no deletion
	for _, c := range changes {
		if a := c.Address.Prefix; a.Addr().Is4() && !a.IsSingleIP() {
			// Deleting a primary address also deletes its secondaries, which may be the operator's,
			// unless promote_secondaries is set.
			stays[linkAddrOf(c)] = c.Kind != DeleteAddress
			if c.Kind == DeleteAddress {
				promote[c.Link] = true
			} else {
				h.keepSecondaries(c.Link, a)
			}
		}
	}
	var errs []error
	if len(promote) > 0 {
		restore := promoteSecondaries(promote)
		defer func() {
			restore()
			for i, c := range changes {
				if err := errorOf(errs, i); c.Kind == DeleteAddress && !stays[linkAddrOf(c)] && (err == nil || errors.Is(err, ErrGone)) {
					h.forgetPrimary(c.Link, c.Address.Prefix)
				}
			}
		}()
	}
	if !h.marks {
		ownMarks.note(changes)
		defer func() { ownMarks.retract(changes, errs) }()
	} else if !h.remarks {
		ownMarks.note(slices.DeleteFunc(slices.Clone(changes), func(c Change) bool { return c.Kind != RefreshAddress }))
	}
	for start := 0; start < len(changes); start += maxBatch {
		part := changes[start:min(start+maxBatch, len(changes))]
		for i, err := range h.changes.do(part) {
			if errs == nil {
				errs = make([]error, len(changes))
			}
			errs[start+i] = err
		}
	}
	return errs
}

// A changeSocket sends many address changes in one system call. Only the last one asks for an
// acknowledgement. The kernel always replies to a failure, so no reply means success.
type changeSocket struct {
	mu      sync.Mutex
	s       *nl.NetlinkSocket
	seq     uint32 // of the last message
	request []byte
	answer  []byte
}

func openChangeSocket() (*changeSocket, error) {
	s, err := nl.GetNetlinkSocketAt(netns.None(), netns.None(), unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	// Ask for the kernel's error text, without a copy of the request. Old kernels support neither.
	_ = s.SetExtAck(true)
	_ = unix.SetsockoptInt(s.GetFd(), unix.SOL_NETLINK, unix.NETLINK_CAP_ACK, 1)
	// Forcing the size needs CAP_NET_ADMIN, as the changes do. With the default buffer, some
	// replies to a batch that fails as a whole are lost, and the batch is retried.
	_ = s.SetReceiveBufferSize(changeBuffer, true)
	return &changeSocket{s: s, answer: make([]byte, 64<<10)}, nil
}

func (c *changeSocket) close() { c.s.Close() }

// do makes at most maxBatch changes. It returns nil if all worked.
func (c *changeSocket) do(changes []Change) []error {
	c.mu.Lock()
	defer c.mu.Unlock()
	first, n := c.seq+1, uint32(len(changes))
	c.seq += n
	c.request = c.request[:0]
	for i, ch := range changes {
		c.request = appendChange(c.request, ch, first+uint32(i), i == len(changes)-1)
	}
	if err := unix.Sendto(c.s.GetFd(), c.request, 0, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
		// Nothing was done.
		return fill(len(changes), fmt.Errorf("send to route netlink: %w", err))
	}

	var errs []error
	lost := false
	answered := make([]bool, n)
	for !answered[n-1] {
		size, err := c.receive(!lost)
		if errors.Is(err, unix.ENOBUFS) {
			lost = true // keep reading: some replies did arrive
			continue
		}
		if err != nil {
			lost = true
			break
		}
		for b := c.answer[:size]; ; {
			var m answerMessage
			var ok bool
			if m, b, ok = nextAnswer(b); !ok {
				break
			}
			i := m.seq - first
			if i >= n { // of an earlier batch
				continue
			}
			answered[i] = true
			if err := changeError(changes[i].Kind, m); err != nil {
				if errs == nil {
					errs = make([]error, n)
				}
				errs[i] = err
			}
		}
	}
	if !lost {
		return errs
	}
	if errs == nil {
		errs = make([]error, n)
	}
	for i, ok := range answered {
		if !ok {
			errs[i] = errNoAnswer
		}
	}
	return errs
}

// receive reads one datagram. The kernel queues its answers before the send
// returns, so that there should be nothing to wait for.
func (c *changeSocket) receive(wait bool) (int, error) {
	fd := c.s.GetFd()
	for {
		n, _, err := unix.Recvfrom(fd, c.answer, unix.MSG_DONTWAIT)
		switch {
		case err == nil:
			return n, nil
		case errors.Is(err, unix.EINTR):
			continue
		case !wait || !errors.Is(err, unix.EAGAIN):
			return 0, err
		}
		ready, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, answerTimeout)
		if err != nil && !errors.Is(err, unix.EINTR) {
			return 0, err
		}
		if err == nil && ready == 0 {
			return 0, unix.ETIMEDOUT
		}
	}
}

// fill returns n times err.
func fill(n int, err error) []error {
	errs := make([]error, n)
	for i := range errs {
		errs[i] = err
	}
	return errs
}

// An answerMessage is an NLMSG_ERROR: the result of one request message.
type answerMessage struct {
	seq   uint32
	errno unix.Errno // 0 for an acknowledgement
	text  string     // the kernel's error text, or empty
}

// nextAnswer takes the next answer from a datagram, passing over other messages.
func nextAnswer(b []byte) (m answerMessage, rest []byte, ok bool) {
	for len(b) >= unix.SizeofNlMsghdr {
		size := int(binary.NativeEndian.Uint32(b))
		if size < unix.SizeofNlMsghdr || size > len(b) {
			return m, nil, false
		}
		msg := b[:size]
		b = b[min(nlAlign(size), len(b)):]
		if binary.NativeEndian.Uint16(msg[4:]) != unix.NLMSG_ERROR || size < unix.SizeofNlMsghdr+4 {
			continue
		}
		m.seq = binary.NativeEndian.Uint32(msg[8:])
		m.errno = unix.Errno(-int32(binary.NativeEndian.Uint32(msg[unix.SizeofNlMsghdr:])))
		m.text = answerText(binary.NativeEndian.Uint16(msg[6:]), msg[unix.SizeofNlMsghdr+4:])
		return m, b, true
	}
	return m, nil, false
}

// answerText returns the kernel's error text. b begins with the request, or only its header if
// flags has NLM_F_CAPPED.
func answerText(flags uint16, b []byte) string {
	if flags&unix.NLM_F_ACK_TLVS == 0 || len(b) < unix.SizeofNlMsghdr {
		return ""
	}
	skip := unix.SizeofNlMsghdr
	if flags&unix.NLM_F_CAPPED == 0 {
		skip = nlAlign(int(binary.NativeEndian.Uint32(b)))
	}
	if skip < unix.SizeofNlMsghdr || skip > len(b) {
		return ""
	}
	return unix.ByteSliceToString(attribute(b[skip:], unix.NLMSGERR_ATTR_MSG))
}

func nlAlign(n int) int { return (n + unix.NLMSG_ALIGNTO - 1) &^ (unix.NLMSG_ALIGNTO - 1) }

// changeError translates the kernel's answer.
func changeError(kind ChangeKind, m answerMessage) error {
	if m.errno == 0 {
		return nil
	}
	err := error(m.errno)
	if m.text != "" {
		err = fmt.Errorf("%w: %s", err, m.text)
	}
	switch {
	case m.errno == unix.EEXIST:
		return fmt.Errorf("%w: %w", ErrExists, err)
	case m.errno == unix.ENODEV, m.errno == unix.EADDRNOTAVAIL,
		// A link without any IPv6 address has no IPv6 state to delete one from.
		kind == DeleteAddress && m.errno == unix.ENXIO:
		return fmt.Errorf("%w: %w", ErrGone, err)
	case m.errno == unix.EPERM:
		return fmt.Errorf("%w (CAP_NET_ADMIN is needed)", err)
	case m.errno == unix.EACCES:
		return fmt.Errorf("%w (is net.ipv6.conf.*.disable_ipv6 set for the interface?)", err)
	}
	return err
}
