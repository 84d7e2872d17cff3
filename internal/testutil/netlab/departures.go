package netlab

import (
	"fmt"
	"slices"
	"time"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// departures records the answers to a Prober at the moment they leave a host. On a busy
// machine the kernel hands them on late, by tens of milliseconds, when somebody else may
// rightly have the address: who answered at the same time is seen here, and not where the
// answers arrive.
type departures struct {
	fd int
	rx *batch
	// mac, if not nil, names the holder of every answer. With a virtual MAC address, one host's ARP
	// replies and SYN-ACKs have different ones.
	mac []byte
}

// collectEvery is how often the sockets are emptied, in probes.
const collectEvery = 16

// filterOutgoing passes what filterSYNACK or filterARPAndNA passes if it leaves the host.
var filterOutgoing = slices.Concat([]bpf.Instruction{
	bpf.LoadExtension{Num: bpf.ExtType},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 1},
	bpf.RetConstant{Val: 0},
}, filterSYNACK, filterARPAndNA)

func (h *Host) departures() (d departures, err error) {
	err = h.Do(func() error {
		d.fd, err = packetSocket(h.links[Front], unix.ETH_P_ALL, filterOutgoing, func(fd int) error {
			d.rx, err = newBatch(fd)
			return err
		})
		return err
	})
	if err != nil {
		return d, fmt.Errorf("watch what leaves %s: %w", h.name, err)
	}
	return d, nil
}

// collect empties the sockets; it is called with mu held.
func (p *Prober) collect() {
	for _, d := range p.leave {
		d.rx.drain(func(at time.Duration, data []byte) {
			if r, ok := p.answer(at, data, d.mac); ok {
				p.left.add(r)
			}
		})
	}
}

// endDepartures is called with mu held.
func (p *Prober) endDepartures() {
	for _, d := range p.leave {
		p.drops += lost(d.fd)
		_ = unix.Close(d.fd)
	}
	p.leave = nil
}

// Departed returns the answers that left their holders at or after the given boot time, host
// by host. At is when, and Probe is not known.
func (p *Prober) Departed(from time.Duration) []Answer {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.collect()
	return p.list(&p.left, from)
}
