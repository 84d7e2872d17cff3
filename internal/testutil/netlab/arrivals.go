package netlab

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// Arrivals records when frames from one hardware address arrive at the nodes' ports of the
// front network's switch: what tells nodes apart that share a virtual MAC address, and what
// a learning switch follows.
type Arrivals struct {
	m      *metronome
	once   sync.Once
	forget func()

	mu    sync.Mutex
	ports []*port
	all   []Answer
	drops int
}

type port struct {
	host string
	fd   int
	rx   *batch
}

// StartArrivals starts recording frames from mac.
func (l *Lab) StartArrivals(mac net.HardwareAddr) (*Arrivals, error) {
	return l.startArrivals([]bpf.Instruction{
		bpf.LoadAbsolute{Off: 6, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(mac), SkipTrue: 3},
		bpf.LoadAbsolute{Off: 10, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: uint32(binary.BigEndian.Uint16(mac[4:])), SkipTrue: 1},
		bpf.RetConstant{Val: 64},
		bpf.RetConstant{Val: 0},
	})
}

// StartDatagrams starts recording the UDP and VRRP packets that the nodes send straight to a host, over IPv4.
func (l *Lab) StartDatagrams(to *Host) (*Arrivals, error) {
	const vrrp = 112
	mac := to.MAC(Front)
	return l.startArrivals([]bpf.Instruction{
		bpf.LoadAbsolute{Off: 2, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: binary.BigEndian.Uint32(mac[2:]), SkipTrue: 6},
		bpf.LoadAbsolute{Off: 12, Size: 2},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.ETH_P_IP, SkipTrue: 4},
		bpf.LoadAbsolute{Off: 23, Size: 1},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.IPPROTO_UDP, SkipTrue: 1},
		bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: vrrp, SkipTrue: 1},
		bpf.RetConstant{Val: 64},
		bpf.RetConstant{Val: 0},
	})
}

// LastBefore ends the recording and returns when the last frame before a boot time arrived.
func (a *Arrivals) LastBefore(end time.Duration) (time.Duration, error) {
	if _, err := a.Hosts(); err != nil {
		return 0, err
	}
	for _, frame := range slices.Backward(a.all) {
		if frame.At < end {
			return frame.At, nil
		}
	}
	return 0, errors.New("no frame was seen that early")
}

func (l *Lab) startArrivals(filter []bpf.Instruction) (*Arrivals, error) {
	a := &Arrivals{}
	err := l.sw.Do(func() error {
		for _, h := range l.nodes {
			p := &port{host: h.name}
			fd, err := packetSocket(h.ports[Front], unix.ETH_P_ALL, filter, func(fd int) (err error) {
				if p.rx, err = newBatch(fd); err != nil {
					return err
				}
				return unix.SetsockoptInt(fd, unix.SOL_PACKET, unix.PACKET_IGNORE_OUTGOING, 1)
			})
			if err != nil {
				return fmt.Errorf("port of %s: %w", h.name, err)
			}
			p.fd = fd
			a.ports = append(a.ports, p)
		}
		return nil
	})
	if err != nil {
		for _, p := range a.ports {
			_ = unix.Close(p.fd)
		}
		return nil, fmt.Errorf("start recording arrivals: %w", err)
	}
	a.m = startMetronome(20*time.Millisecond, -1, func(_, _ time.Duration) { a.collect() })
	a.forget = l.onClose(a.Stop)
	return a, nil
}

func (a *Arrivals) collect() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range a.ports {
		p.rx.drain(func(at time.Duration, _ []byte) { a.all = append(a.all, Answer{At: at, Holder: p.host}) })
	}
}

// Stop ends the recording; what was recorded stays.
func (a *Arrivals) Stop() {
	a.once.Do(func() {
		a.m.stop()
		a.forget()
		a.collect()
		a.mu.Lock()
		defer a.mu.Unlock()
		for _, p := range a.ports {
			a.drops += lost(p.fd)
			_ = unix.Close(p.fd)
		}
		a.ports = nil
	})
}

// Hosts ends the recording and returns from whose ports frames came, in order: each host as
// often as it followed another one. Without any frame, or after a loss, it is an error.
func (a *Arrivals) Hosts() (names []string, err error) {
	a.Stop()
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case len(a.all) == 0:
		return nil, errors.New("no frame of the address was seen")
	case a.drops > 0:
		return nil, fmt.Errorf("%d frames were lost", a.drops)
	}
	slices.SortStableFunc(a.all, func(a, b Answer) int { return cmp.Compare(a.At, b.At) })
	for _, x := range a.all {
		if len(names) == 0 || names[len(names)-1] != x.Holder {
			names = append(names, x.Holder)
		}
	}
	return names, nil
}

// LearnedAt returns the host on whose port the front network's switch has learned the
// hardware address, or nil.
func (l *Lab) LearnedAt(mac net.HardwareAddr) (*Host, error) {
	table, err := l.sw.nl.NeighList(0, unix.AF_BRIDGE)
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
		return nil, fmt.Errorf("read the switch's table of addresses: %w", err)
	}
	for _, e := range table {
		if !slices.Equal(e.HardwareAddr, mac) {
			continue
		}
		for _, h := range l.endHosts() {
			if slices.Contains(h.ports, e.LinkIndex) {
				return h, nil
			}
		}
	}
	return nil, nil
}
