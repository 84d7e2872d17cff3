package guard

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// selectBackend tries the allowed mechanisms in order. It keeps the first one that attaches to
// every device and passes its self-test. It infers nothing from kernel versions.
func (g *Guard) selectBackend() error {
	inherited, err := g.inherit()
	if err != nil {
		g.log.Info("cannot read all addresses that an earlier process armed; only addresses marked as raftvip's are kept silent", "reason", err)
	}
	var (
		errs   []error
		failed []backend
		opened bool
	)
	// A mechanism that failed half-way may already have replaced the programs of an earlier
	// process. It stays in place, shut, until another mechanism is attached. If none is, it is
	// removed later with the rest of that process's state.
	defer func() {
		for _, b := range failed {
			if !opened || !g.attaches() && len(inherited) > 0 {
				b.abandon()
				continue
			}
			g.keepPins(b)
			if err := b.close(); err != nil {
				g.warn(fmt.Sprintf("cannot remove the unusable mechanism %s: %v", b.kind(), err))
			}
		}
	}()
	for _, k := range g.opts.Kind.candidates() {
		b, err := g.try(k, inherited)
		if err == nil {
			opened = true
			if !k.CanCarry() {
				g.carrying.until = 0
			}
			// The state of other mechanisms may be removed only now that this one is attached.
			// Lifetime and Off attach nothing, so they keep that state until the addresses are
			// gone.
			if !g.attaches() && len(inherited) > 0 {
				g.old = inherited
			} else if err := g.removeOthers(k); err != nil {
				g.warn(fmt.Sprintf("cannot remove all state of an earlier process: %v", err))
			}
			g.describe()
			return nil
		}
		if b != nil {
			failed = append(failed, b)
		}
		g.refused = append(g.refused, Refusal{Kind: k, Reason: err.Error()})
		errs = append(errs, fmt.Errorf("%s: %w", k, err))
	}
	// The failed mechanisms can be removed if they have no address to keep silent.
	if len(inherited) == 0 && g.nothingLeft() {
		opened = true
	}
	return fmt.Errorf("guard: no mechanism works: %w", errors.Join(errs...))
}

// nothingLeft reports whether it is certain that no address of an earlier process is still on an
// interface.
func (g *Guard) nothingLeft() bool {
	e := survey(g.nl, g.ns, g.opts.PinDir, g.opts.Instance, g.opts.Now)
	return e.unread == nil && len(stillThere(g.nl, slices.Concat(e.addrs, g.opts.Leftovers))) == 0
}

// keepPins prevents a failed mechanism from removing the pin directory of the mechanism in use.
func (g *Guard) keepPins(b backend) {
	if bpf, ok := b.(*bpfBackend); ok {
		if t, ok := bpf.att.(*tcxAttacher); ok && t.pins.path == g.pinPath {
			t.shared = true
		}
	}
}

// try opens one mechanism. If it returns both a backend and an error, the caller must close the
// backend.
func (g *Guard) try(k Kind, inherited []netip.Addr) (backend, error) {
	var (
		b   backend
		err error
	)
	switch k {
	case BPFTCX, BPFClsact:
		b, err = g.openBPF(k)
	case NFT:
		b, err = openNFT(g.ns, g.opts, g.log, g.damaged, inherited, g.fences.inherited)
	default:
		g.backend = nullBackend(k)
		return g.backend, nil
	}
	if err != nil {
		return nil, err
	}
	g.backend = b
	if err := g.start(inherited); err != nil {
		g.backend = nil
		g.pinPath = ""
		clear(g.devices)
		clear(g.armed)
		clear(g.fences.written)
		return b, err
	}
	return b, nil
}

func (g *Guard) openBPF(k Kind) (backend, error) {
	b, err := newBPFBackend(k, g.opts.Now)
	if err != nil {
		return nil, err
	}
	if k == BPFClsact {
		// clsact works without a bpffs, but then cannot pin its maps for the next process.
		pins, err := openPinDir(g.opts.PinDir, g.opts.Instance, g.ns.inode, true)
		if err == nil {
			g.pinPath = pins.path
		}
		b.att = newClsactAttacher(g.nl, g.opts.Instance, pins)
		return b, nil
	}
	pins, err := openPinDir(g.opts.PinDir, g.opts.Instance, g.ns.inode, false)
	if err != nil {
		b.release()
		return nil, err
	}
	b.att = newTCXAttacher(pins, g.opts.KeepIdleLinks)
	g.pinPath = pins.path
	return b, nil
}

// start silences the inherited addresses, unless they are carried, and only then attaches to the devices.
func (g *Guard) start(inherited []netip.Addr) error {
	if g.Kind().CanCarry() {
		g.setCarried(g.Carried())
	}
	if err := g.backend.arm(slotInherited, inherited); err != nil {
		return err
	}
	for _, a := range inherited {
		g.armed[a] = slotInherited
	}
	if err := g.writeFences(); err != nil {
		return err
	}
	if err := g.probe(); err != nil {
		return err
	}
	if err := g.reconcile(everything); err != nil {
		return err
	}
	return g.backend.finish()
}

// probe attaches to the loopback interface, which always exists. This detects a mechanism that
// cannot attach even if there is no other device yet.
func (g *Guard) probe() error {
	lo, err := g.nl.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("find loopback: %w", err)
	}
	dev := device{index: lo.Attrs().Index, name: lo.Attrs().Name}
	if _, err := g.ensure(dev); err != nil {
		return err
	}
	if g.opts.noLocal {
		return g.backend.detach(dev.index, false)
	}
	return nil
}

// removeOthers removes what earlier processes of this instance left by mechanisms
// other than k.
func (g *Guard) removeOthers(k Kind) error {
	mine := func(inst string) bool { return inst == g.opts.Instance }
	var errs []error
	errs = append(errs, cleanPins(g.opts, g.ns, g.pinPath, mine))
	if k == BPFClsact && g.pinPath != "" {
		errs = append(errs, removePinnedLinks(g.pinPath, func(string) bool { return true }))
	}
	if k != BPFClsact {
		errs = append(errs, removeClsact(g.nl, func(_ int, inst string) bool { return mine(inst) }))
	}
	if k != NFT {
		errs = append(errs, cleanTables(g.ns, mine))
	}
	return errors.Join(errs...)
}

// retire removes an earlier process's guard that was kept to silence its addresses. It does so once
// all those addresses are gone, ignoring the ones in arming. It does nothing if there is no such
// guard.
func (g *Guard) retire(arming []netip.Addr) error {
	g.arming.Lock()
	old := slices.DeleteFunc(slices.Clone(g.old), func(a netip.Addr) bool { return slices.Contains(arming, a) })
	none := len(g.old) == 0
	g.arming.Unlock()
	if none {
		return nil
	}
	if there := stillThere(g.nl, old); len(there) > 0 {
		if len(arming) > 0 {
			return fmt.Errorf("the guard of an earlier process still silences %v, which is on an interface: %w", there, ErrAddressLeft)
		}
		return nil
	}
	if err := g.removeOthers(g.Kind()); err != nil {
		return err
	}
	g.arming.Lock()
	g.old = nil
	g.arming.Unlock()
	return nil
}

func (g *Guard) warn(text string) {
	g.warnings = append(g.warnings, text)
}

// describe collects the warnings about the mechanism in use.
func (g *Guard) describe() {
	k := g.Kind()
	if w := clocksourceWarning(clocksource()); w != "" {
		g.warn(w)
	}
	switch k {
	case NFT:
		g.warn("guard nft is weaker than eBPF: flushing the nftables ruleset disables it, and on a busy machine a lease shorter than 1 s may expire although the owner is healthy")
	case Lifetime:
		g.warn("guard lifetime is weaker than eBPF: two nodes may answer for several seconds after a lease expires")
	case Off:
		g.warn("guard off: a stopped or dead daemon leaves its addresses answering, and two nodes may answer")
	}
}
