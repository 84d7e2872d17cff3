package guard

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/rlimit"
	"golang.org/x/sys/unix"
)

// An attacher attaches programs to a device so that they stay attached when the daemon dies.
type attacher interface {
	// ensure makes p the first program of the device and direction, if it is not already.
	ensure(dev device, dir direction, p *program) (change, error)
	// detach undoes ensure. The kernel has already removed the programs of a device that is gone.
	detach(ifindex int, dir direction, gone bool) error
	// attached asks the kernel whether the program is the first of the device and
	// direction now. It may be called at any time.
	attached(ifindex int, dir direction) error
	// finish is called once, after the first round of ensure. It removes an earlier process's
	// programs from devices that are no longer wanted.
	finish(m *gateMaps) error
	close() error
	// abandon closes the descriptors and leaves the kernel state in place.
	abandon()
}

// A bpfBackend is the eBPF gate: maps, programs, and a way to attach them.
type bpfBackend struct {
	name     Kind
	maps     *gateMaps
	progs    [2]*program
	tunnel   [2]*program // in place of progs on devices without Ethernet headers
	att      attacher
	exempted exemptions
	// exemptFailed means that the maps may lack a part of exempted.
	exemptFailed bool

	mu      sync.Mutex
	vmac    map[uint32]*program      // egress programs by group
	sockets map[uint32]*ebpf.Program // socket programs by group
	// noSockets is the reason why sockets cannot be silenced, or nil if they can.
	noSockets error

	draining sync.Mutex
	drainer  *drainer // nil until it is needed
}

func newBPFBackend(name Kind, now func() time.Duration) (_ *bpfBackend, err error) {
	b := &bpfBackend{name: name, vmac: map[uint32]*program{}, sockets: map[uint32]*ebpf.Program{}}
	defer func() {
		if err != nil {
			b.release()
		}
	}()
	// The memlock limit is documented to matter only before Linux 5.11. The call fails without
	// CAP_BPF, but creating the maps reports that more clearly.
	_ = rlimit.RemoveMemlock()
	if b.maps, err = newGateMaps(); err != nil {
		return nil, err
	}
	for _, dir := range []direction{ingress, egress} {
		if b.progs[dir], err = newProgram(programPrefix+dir.String(), func() asm.Instructions { return gateProgram(b.maps, dir) }); err != nil {
			return nil, err
		}
		if b.tunnel[dir], err = newProgram(programPrefix+"t"+dir.String(), func() asm.Instructions { return tunnelProgram(b.maps, dir) }); err != nil {
			return nil, err
		}
	}
	if err = selfTest(b.maps, b.progs, now); err != nil {
		return nil, err
	}
	b.noSockets = testSocket(b.maps, now)
	if err = b.maps.resetDrops(); err != nil {
		return nil, err
	}
	return b, nil
}

func (b *bpfBackend) kind() Kind { return b.name }

func (b *bpfBackend) arm(group uint32, addrs []netip.Addr) error { return b.maps.putAll(addrs, group) }

func (b *bpfBackend) disarm(_ uint32, addrs []netip.Addr) error {
	var errs []error
	for _, a := range addrs {
		errs = append(errs, b.maps.remove(a))
	}
	return errors.Join(errs...)
}

func (b *bpfBackend) setDeadline(group uint32, sinceBoot time.Duration) {
	b.maps.setDeadline(group, sinceBoot)
}

// settle need not wait, because the programs read the stored deadline directly.
func (b *bpfBackend) settle(uint32) {}

func (b *bpfBackend) attached(ifindex int) error {
	for _, dir := range []direction{egress, ingress} {
		if err := b.att.attached(ifindex, dir); err != nil {
			return fmt.Errorf("%s: %w", dir, err)
		}
	}
	return nil
}

func (b *bpfBackend) ensure(dev device) (change, error) {
	out, err := b.egressProgram(dev)
	if err != nil {
		return unchanged, err
	}
	// Attach egress first: it is enough by itself to stop the address from answering.
	c, err := b.att.ensure(dev, egress, out)
	if err != nil {
		return c, err
	}
	c2, err := b.att.ensure(dev, ingress, b.programsOf(dev)[ingress])
	return max(c, c2), err
}

func (b *bpfBackend) programsOf(dev device) [2]*program {
	if dev.tunnel {
		return b.tunnel
	}
	return b.progs
}

// egressProgram returns the egress program for the device. The program for a virtual MAC address is
// loaded on first use.
func (b *bpfBackend) egressProgram(dev device) (*program, error) {
	if !dev.vmac {
		return b.programsOf(dev)[egress], nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if p := b.vmac[dev.group]; p != nil {
		return p, nil
	}
	p, err := newProgram(fmt.Sprintf("%sv%d", programPrefix, dev.group), func() asm.Instructions { return vmacProgram(b.maps, dev.group) })
	if err != nil {
		return nil, err
	}
	b.vmac[dev.group] = p
	return p, nil
}

// cover attaches a program to the socket. The kernel runs it for every packet to the socket,
// including SYNs, and accepted connections inherit it. It is removed with the socket.
func (b *bpfBackend) cover(group uint32, _ netip.AddrPort) (attach func(fd int) error, uncover func() error, err error) {
	if b.noSockets != nil {
		return nil, nil, b.noSockets
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	p := b.sockets[group]
	if p == nil {
		if p, err = loadProgram(fmt.Sprintf("%ss%d", programPrefix, group), ebpf.SocketFilter, socketProgram(b.maps, group)); err != nil {
			return nil, nil, err
		}
		b.sockets[group] = p
	}
	attach = func(fd int) error {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ATTACH_BPF, p.FD()); err != nil {
			return fmt.Errorf("bpf: attach to the socket: %w", err)
		}
		return nil
	}
	return attach, func() error { return nil }, nil
}

func (b *bpfBackend) detach(ifindex int, gone bool) error {
	return errors.Join(b.att.detach(ifindex, ingress, gone), b.att.detach(ifindex, egress, gone))
}

func (b *bpfBackend) finish() error { return b.att.finish(b.maps) }

func (b *bpfBackend) vmacSupported() bool { return true }

func (b *bpfBackend) run(ctx context.Context) error {
	<-ctx.Done()
	return nil
}

func (b *bpfBackend) drops() (Drops, error) {
	in, err1 := b.maps.dropped(ingress)
	out, err2 := b.maps.dropped(egress)
	return Drops{Ingress: in, Egress: out, Total: in + out}, errors.Join(err1, err2)
}

func (b *bpfBackend) fenceDrops() (uint64, error) { return b.maps.dropped(byFences) }

func (b *bpfBackend) close() error {
	err := b.att.close()
	b.release()
	return err
}

func (b *bpfBackend) abandon() {
	b.att.abandon()
	b.release()
}

// release closes the programs and maps without detaching them.
func (b *bpfBackend) release() {
	b.draining.Lock()
	defer b.draining.Unlock()
	if b.drainer != nil {
		b.drainer.close()
	}
	for _, p := range append(b.progs[:], b.tunnel[:]...) {
		if p != nil {
			p.Close()
		}
	}
	for _, p := range b.vmac {
		p.Close()
	}
	for _, p := range b.sockets {
		p.Close()
	}
	if b.maps != nil {
		b.maps.close()
	}
}
