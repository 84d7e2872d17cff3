package netlab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nldump"
)

// LosePower ends the machine at once. It sends no further frame, and keeps its files for PowerOn.
func (m *Machine) LosePower() error {
	return errors.Join(m.keepDisk(), m.Host.lab.LinkDown(m.Host), m.PowerOff())
}

// Shutdown lets systemd stop all services and end. The machine keeps its files for PowerOn.
func (m *Machine) Shutdown(ctx context.Context) error {
	if err := m.keepDisk(); err != nil {
		return err
	}
	if _, err := m.Must(ctx, "systemctl --no-block --job-mode=replace-irreversibly start exit.target"); err != nil {
		return err
	}
	if _, err := m.init.Wait(2 * time.Minute); errors.Is(err, ErrStillRunning) {
		return fmt.Errorf("shut %s down: %w", m.Name, err)
	}
	return errors.Join(m.Host.lab.LinkDown(m.Host), removeGroups(m.cgroup))
}

// PowerOn boots a machine after LosePower or Shutdown. Its network stack is new, with only the lab's
// interfaces and addresses; network adds the rest before systemd starts. Units may have failed.
func (m *Machine) PowerOn(ctx context.Context, network func()) error {
	if err := errors.Join(m.Host.renewStack(), m.Host.lab.LinkUp(m.Host)); err != nil {
		return fmt.Errorf("power %s on: %w", m.Name, err)
	}
	network()
	if err := m.start(); err != nil {
		return fmt.Errorf("power %s on: %w", m.Name, err)
	}
	return WaitFor(ctx, m.Name+" to boot", func() error {
		time.Sleep(200 * time.Millisecond)
		_, err := m.Must(ctx, "systemctl is-system-running | grep -x -e running -e degraded")
		return err
	})
}

// keepDisk opens the directory with the machine's changes, so that it outlives the mount namespace.
func (m *Machine) keepDisk() error {
	disk, err := os.Open(m.Path("/dev/.disk"))
	if err != nil {
		return fmt.Errorf("keep the files of %s: %w", m.Name, err)
	}
	m.disk = disk
	m.Host.lab.onClose(func() { _ = disk.Close() })
	return nil
}

// diskPath is where another process finds the kept files, or "" before the first boot.
func (m *Machine) diskPath() string {
	if m.disk == nil {
		return ""
	}
	return fmt.Sprintf("/proc/%d/fd/%d", os.Getpid(), m.disk.Fd())
}

// renewStack moves the host's interfaces into a new namespace. As at a boot, no socket, rule, sysctl
// or conntrack entry is left. Nothing may use the host meanwhile.
func (h *Host) renewStack() error {
	if err := removeNamespace(h.nsName); err != nil {
		return err
	}
	fresh, err := h.lab.newHost(h.name, h.num)
	if err != nil {
		return err
	}
	old := h.nl
	defer old.Close() // its socket keeps the namespace until then
	if err := deleteMacvlans(old); err != nil {
		return err
	}
	_ = h.ns.Close()
	h.ns, h.nl = fresh.ns, fresh.nl
	for i, n := range h.nets {
		link := &netlink.GenericLink{LinkAttrs: netlink.LinkAttrs{Index: h.links[i]}} // a free index is kept
		if err := old.LinkSetNsFd(link, int(h.ns)); err != nil {
			return fmt.Errorf("move %v: %w", n.id, err)
		}
		v4, v6 := ipNet(h.Addr4(n.id), n.v4.Bits()), ipNet(h.Addr6(n.id), n.v6.Bits())
		v6.Flags = unix.IFA_F_NODAD
		if err := errors.Join(h.nl.LinkSetUp(link), h.nl.AddrAdd(link, v4), h.nl.AddrAdd(link, v6)); err != nil {
			return fmt.Errorf("set %v up: %w", n.id, err)
		}
	}
	return nil
}

// deleteMacvlans frees the virtual MAC addresses of a namespace, which its orphaned connections keep for minutes.
func deleteMacvlans(nl *netlink.Handle) error {
	links, err := nldump.Retry(nl.LinkList)
	for _, l := range links {
		if l.Type() == "macvlan" {
			err = errors.Join(err, nl.LinkDel(l))
		}
	}
	return err
}
