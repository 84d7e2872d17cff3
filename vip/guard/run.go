package guard

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/sys/syserr"
	"github.com/raftvip/raftvip/internal/wait"
)

// Run attaches the guard to new interfaces, and checks and repairs all attachments at the interval
// Options.recheck. It returns nil when ctx ends. The guard stays in force until Close.
func (g *Guard) Run(ctx context.Context) error {
	eg, ctx := errgroup.WithContext(ctx)
	eg.Go(func() error { return g.backend.run(ctx) })
	eg.Go(func() error { return g.follow(ctx) })
	if g.attaches() {
		eg.Go(func() error { g.watchLinks(ctx); return nil })
	}
	return eg.Wait()
}

// follow checks all devices at once and periodically, and a single one after its link event.
func (g *Guard) follow(ctx context.Context) error {
	ticks := wait.NewTicker(g.opts.recheck)
	defer ticks.Stop()
	last, next := "", scope{verify: true}
	for {
		text := ""
		if err := g.check(next); err != nil {
			text = err.Error()
		}
		if text != last && ctx.Err() == nil {
			if last = text; text != "" {
				g.log.Warn("guard check failed", "err", text)
			} else {
				g.log.Info("guard check succeeds again")
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-ticks.C:
			next = g.events.take()
			next.verify = true
		case <-g.events.woken:
			next = g.events.take()
		}
	}
}

// attaches reports whether the mechanism attaches to devices, that is, filters packets.
func (g *Guard) attaches() bool {
	k := g.Kind()
	return k != Lifetime && k != Off
}

// Check verifies and repairs all attachments now. The error names every unguarded interface.
func (g *Guard) Check() error { return g.check(everything) }

func (g *Guard) check(s scope) error {
	g.attaching.Lock()
	defer g.attaching.Unlock()
	if g.isClosed() {
		return errClosed
	}
	if !g.attaches() {
		return g.retire(nil)
	}
	return errors.Join(g.removeCopy(), g.reconcile(s), g.sweep(), g.checkFences())
}

// reconcile attaches to the devices that are wanted and detaches from the others.
// The caller holds attaching.
func (g *Guard) reconcile(s scope) error {
	return g.ns.do(func() error { return g.reconcileHere(s) })
}

// reconcileHere is reconcile on a thread in the guard's namespace.
func (g *Guard) reconcileHere(s scope) error {
	if g.view.links == nil {
		s = everything // The check that failed has used up its events.
	}
	links, err := g.view.update(g.nl, s, g.opts.Now())
	if err != nil {
		return err
	}
	learnErr := g.learnMACs(g.view.ownMACs()) // before a fence sees a device's frames
	var errs []error
	devices, err := g.withInherited(links, selectDevices(links, g.opts.Interfaces, !g.opts.noLocal))
	if err != nil {
		return err
	}
	wanted, gone := make(map[int]bool, len(devices)), map[int]bool{}
	for _, dev := range devices {
		wanted[dev.index] = true
		if !s.verify && !s.changed[dev.index] && g.Covers(dev.index) == nil {
			continue
		}
		dev.group, dev.vmac = g.vmacs[dev.index]
		c, err := g.backend.ensure(dev)
		if err != nil && g.vanished(dev.index) {
			wanted[dev.index], gone[dev.index] = false, true
			continue
		}
		g.record(dev, c, err)
		errs = append(errs, err)
	}
	attachedAll := errors.Join(errs...) == nil
	for _, i := range g.known() {
		if wanted[i] {
			continue
		}
		exists := g.view.has(i) && !gone[i]
		if exists && !attachedAll {
			continue // The device that replaces this one may be the one that failed to attach.
		}
		if err := g.leave(i, exists); err != nil {
			errs = append(errs, err)
		}
	}
	if s.verify {
		g.state.Lock()
		g.checked = g.opts.Now()
		g.state.Unlock()
	}
	return errors.Join(append(errs, learnErr)...)
}

// withInherited adds to wanted the devices that have an address inherited from an earlier process.
// That process's guard may be on them, and must stay as long as the address does. The caller holds
// attaching.
func (g *Guard) withInherited(links []netlink.Link, wanted []device) ([]device, error) {
	inherited := g.inheritedNow()
	if len(inherited) == 0 {
		return wanted, nil
	}
	list, err := listAddresses(g.nl, nil)
	if err != nil {
		return nil, err
	}
	has := map[int]bool{}
	for _, a := range list {
		if ip, ok := onLink(a.IP, a.LinkIndex); ok && slices.Contains(inherited, ip) {
			has[a.LinkIndex] = true
		}
	}
	for _, dev := range wanted {
		delete(has, dev.index)
	}
	for _, l := range links {
		if dev, ok := deviceOf(l.Attrs()); ok && has[dev.index] {
			wanted = append(wanted, dev)
		}
	}
	return wanted, nil
}

// leave detaches from a device that is no longer wanted, such as one that became a bridge port. It
// does nothing while an armed address is on the device. The caller holds attaching.
func (g *Guard) leave(ifindex int, exists bool) error {
	g.placing.Lock()
	defer g.placing.Unlock()
	if !exists && !g.vanished(ifindex) {
		// The device was re-created with the same index and may already have an address. The next
		// check handles it.
		return nil
	}
	if exists {
		on, err := addressesOn(g.nl, linkByIndex(ifindex))
		if err != nil {
			return err
		}
		g.arming.Lock()
		for a := range on {
			if _, armed := g.armed[a]; armed {
				g.arming.Unlock()
				return nil
			}
		}
		g.arming.Unlock()
	}
	g.forget(ifindex)
	delete(g.vmacs, ifindex)
	if err := g.backend.detach(ifindex, !exists); err != nil && exists {
		return err
	}
	return nil
}

// vanished reports whether the device has been removed since it was listed.
func (g *Guard) vanished(ifindex int) bool {
	_, err := g.nl.LinkByIndex(ifindex)
	return errors.As(err, &netlink.LinkNotFoundError{})
}

// record stores the result of ensure for a device and logs changes.
func (g *Guard) record(dev device, c change, err error) {
	g.state.Lock()
	defer g.state.Unlock()
	s := g.devices[dev.index]
	if s == nil {
		s = &InterfaceStatus{Index: dev.index}
		g.devices[dev.index] = s
	}
	s.Name = dev.name
	if s.Attached && syserr.ResourceExhausted(err) {
		// Resource exhaustion says nothing about the attachment, so keep the last result.
		if s.Unchecked == "" {
			g.log.Warn("cannot check the guard now; it was attached at the last check", "interface", dev.name, "err", err)
		}
		s.Unchecked = err.Error()
		return
	}
	s.Unchecked = ""
	if err != nil {
		if s.Error != err.Error() {
			g.log.Error("guard not attached", "interface", dev.name, "err", err)
		}
		s.Attached, s.Error = false, err.Error()
		return
	}
	s.Attached, s.Error = true, ""
	switch c {
	case repaired:
		s.Repairs++
		g.repairs++
		g.log.Warn("guard was removed or displaced by another program; attached again", "interface", dev.name, "kind", g.backend.kind())
	case attached, adopted:
		g.log.Info("guard "+c.String(), "interface", dev.name, "kind", g.backend.kind())
	}
}

// damaged counts and logs damage that a backend has found and repaired.
func (g *Guard) damaged(what string) {
	g.state.Lock()
	g.repairs++
	g.state.Unlock()
	g.log.Warn("guard was damaged by another program and has been restored", "what", what, "kind", NFT)
}

func (g *Guard) known() []int {
	g.state.Lock()
	defer g.state.Unlock()
	var out []int
	for i := range g.devices {
		out = append(out, i)
	}
	return out
}

func (g *Guard) forget(ifindex int) {
	g.state.Lock()
	defer g.state.Unlock()
	if s := g.devices[ifindex]; s != nil {
		g.log.Info("guard detached", "interface", s.Name)
	}
	delete(g.devices, ifindex)
}

// Status returns the current state of the guard.
func (g *Guard) Status() Status {
	k := g.Kind()
	s := Status{
		Kind:            k,
		Instance:        g.opts.Instance,
		Refused:         slices.Clone(g.refused),
		Lateness:        k.lateness(),
		AddressLifetime: k.addressLifetime(),
		Guarantee:       k.guarantee(),
		Clocksource:     clocksource(),
		Warnings:        slices.Clone(g.warnings),
	}
	if k == BPFTCX {
		s.PinDir = g.pinPath
	}
	g.arming.Lock()
	s.Armed, s.Inherited = len(g.armed), len(g.old)
	for _, group := range g.armed {
		if group == slotInherited {
			s.Inherited++
		}
	}
	if !g.isClosed() {
		var err error
		if s.Drops, err = g.backend.drops(); err != nil {
			s.Warnings = append(s.Warnings, fmt.Sprintf("drop counters: %v", err))
		}
	}
	g.arming.Unlock()
	g.state.Lock()
	defer g.state.Unlock()
	s.Checked, s.Repairs = g.checked, g.repairs
	for _, d := range g.devices {
		s.Interfaces = append(s.Interfaces, *d)
		if !d.Attached {
			s.Warnings = append(s.Warnings, fmt.Sprintf("interface %s is not guarded: %s", d.Name, d.Error))
		} else if d.Unchecked != "" {
			s.Warnings = append(s.Warnings, fmt.Sprintf("interface %s: cannot check whether the guard is still attached: %s", d.Name, d.Unchecked))
		}
	}
	slices.SortFunc(s.Interfaces, func(a, b InterfaceStatus) int { return a.Index - b.Index })
	return s
}

// report logs what Open has chosen.
func (g *Guard) report() {
	for _, r := range g.refused {
		g.log.Warn("guard mechanism is unavailable", "kind", r.Kind, "reason", r.Reason)
	}
	for _, w := range g.warnings {
		g.log.Warn("guard: " + w)
	}
	g.log.Info("guard open", "kind", g.Kind(), "instance", g.opts.Instance, "interfaces", len(g.devices))
}

// Covers returns nil if the guard was attached to the interface at the last check, and otherwise
// the reason why not. Lifetime and Off do not depend on interfaces and always return nil.
func (g *Guard) Covers(ifindex int) error {
	if !g.attaches() {
		return nil
	}
	g.state.Lock()
	defer g.state.Unlock()
	switch d := g.devices[ifindex]; {
	case d == nil:
		return errNotAttached
	case !d.Attached:
		return errors.New(d.Error)
	}
	return nil
}
