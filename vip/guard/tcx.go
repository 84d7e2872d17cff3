package guard

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
)

// vipsPin and deadlinesPin are the names of the pinned maps in a pin directory. They tell a later
// process which addresses to keep silent, and when the leases expire.
const (
	vipsPin      = "addresses"
	deadlinesPin = "deadlines"
)

// A tcxAttacher attaches tcx links (documented since Linux 6.6) and pins them in a bpffs. An
// unpinned link is removed when the process exits, so the guard would fail open.
type tcxAttacher struct {
	pins     *pinDir
	shared   bool // another mechanism has its maps in the pin directory
	keepIdle bool // see Options.KeepIdleLinks

	mu    sync.Mutex // protects links; never held while attaching
	links map[hook]*tcxLink
}

func (a *tcxAttacher) held(k hook) *tcxLink {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.links[k]
}

func (a *tcxAttacher) hold(k hook, l *tcxLink) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if l == nil {
		delete(a.links, k)
	} else {
		a.links[k] = l
	}
}

type tcxLink struct {
	link link.Link
	id   link.ID
	prog ebpf.ProgramID
}

func newTCXAttacher(pins *pinDir, keepIdle bool) *tcxAttacher {
	return &tcxAttacher{pins: pins, keepIdle: keepIdle, links: map[hook]*tcxLink{}}
}

func tcxAttachType(dir direction) ebpf.AttachType {
	if dir == ingress {
		return ebpf.AttachTCXIngress
	}
	return ebpf.AttachTCXEgress
}

func (a *tcxAttacher) path(k hook) string {
	return filepath.Join(a.pins.path, fmt.Sprintf("link_%d_%s", k.ifindex, k.dir))
}

func (a *tcxAttacher) ensure(dev device, dir direction, p *program) (change, error) {
	done, err := a.ensureLink(hook{dev.index, dir}, p)
	if err != nil {
		return done, fmt.Errorf("%s %s: %w", dev.name, dir, err)
	}
	return done, nil
}

func (a *tcxAttacher) ensureLink(k hook, p *program) (change, error) {
	l, done := a.held(k), unchanged
	if l == nil {
		l, done = a.adopt(k), adopted
	}
	if l == nil {
		return attached, a.attach(k, p.Program, a.path(k))
	}
	if err := l.use(p); err != nil {
		return done, fmt.Errorf("bpf: %w", err)
	}
	a.hold(k, l)
	if first, err := a.first(k, l.id); first || err != nil {
		return done, err
	}
	return repaired, a.reattach(k, l, p)
}

// use makes p the link's program. The replacement is atomic.
func (l *tcxLink) use(p *program) error {
	if l.prog == p.id {
		return nil
	}
	if err := l.link.Update(p.Program); err != nil {
		return err
	}
	l.prog = p.id
	return nil
}

// adopt returns the link that an earlier process pinned for k, if it is still attached there. The
// pin alone proves nothing, because interface indexes are reused, also in other namespaces.
func (a *tcxAttacher) adopt(k hook) *tcxLink {
	lk, err := link.LoadPinnedLink(a.path(k), nil)
	if err != nil {
		return nil
	}
	if info, err := lk.Info(); err == nil {
		t := info.TCX()
		if t != nil && t.Ifindex == uint32(k.ifindex) && ebpf.AttachType(t.AttachType) == tcxAttachType(k.dir) {
			if ids, err := a.chain(k); err == nil && slices.ContainsFunc(ids, func(p link.AttachedProgram) bool { return isLink(p, info.ID) }) {
				return &tcxLink{link: lk, id: info.ID, prog: info.Program}
			}
		}
	}
	// The link is dead, or its device has moved to another namespace.
	lk.Unpin()
	lk.Close()
	return nil
}

// chain returns the programs attached to a hook, in the order in which they run.
func (a *tcxAttacher) chain(k hook) ([]link.AttachedProgram, error) {
	q, err := link.QueryPrograms(link.QueryOptions{Target: k.ifindex, Attach: tcxAttachType(k.dir)})
	if err != nil {
		return nil, fmt.Errorf("bpf: list tcx programs: %w", err)
	}
	return q.Programs, nil
}

func isLink(p link.AttachedProgram, id link.ID) bool {
	got, ok := p.LinkID()
	return ok && got == id
}

// first reports whether the link is first in its chain. It skips other raftvip instances, which
// either drop a packet or pass it to the next program.
func (a *tcxAttacher) first(k hook, id link.ID) (bool, error) {
	chain, err := a.chain(k)
	if err != nil {
		return false, err
	}
	for _, p := range chain {
		if isLink(p, id) {
			return true, nil
		}
		if !isRaftvip(p.ID) {
			return false, nil
		}
	}
	return false, nil
}

// isRaftvip reports whether a program's name marks it as this package's. Reading the name needs
// CAP_SYS_ADMIN; without that, every program counts as foreign.
func isRaftvip(id ebpf.ProgramID) bool {
	p, err := ebpf.NewProgramFromID(id)
	if err != nil {
		return false
	}
	defer p.Close()
	info, err := p.Info()
	return err == nil && strings.HasPrefix(info.Name, programPrefix)
}

// attach creates a link at the head of the chain and pins it.
func (a *tcxAttacher) attach(k hook, p *ebpf.Program, pin string) error {
	lk, err := link.AttachTCX(link.TCXOptions{
		Interface: k.ifindex,
		Program:   p,
		Attach:    tcxAttachType(k.dir),
		Anchor:    link.Head(),
	})
	if err != nil {
		return fmt.Errorf("bpf: %w", err)
	}
	info, err := lk.Info()
	if err == nil {
		os.Remove(pin) // Left over from an interrupted repair.
		err = lk.Pin(pin)
	}
	if err != nil {
		lk.Close()
		return fmt.Errorf("bpf: pin tcx link at %s: %w", pin, err)
	}
	a.hold(k, &tcxLink{link: lk, id: info.ID, prog: info.Program})
	return nil
}

// reattach adds a new link at the head of the chain and then removes the old one, because links
// cannot be moved. The new link starts with a copy of the program, since the old link still has the
// original.
func (a *tcxAttacher) reattach(k hook, old *tcxLink, p *program) error {
	second, err := p.loadCopy()
	if err != nil {
		return err
	}
	defer second.Close()
	if err := a.attach(k, second, a.path(k)+"_new"); err != nil {
		return err
	}
	if err := dropLink(old.link); err != nil {
		return fmt.Errorf("bpf: remove displaced tcx link: %w", err)
	}
	l := a.held(k)
	if err := l.link.Pin(a.path(k)); err != nil {
		return fmt.Errorf("bpf: rename pin of tcx link: %w", err)
	}
	return l.use(p)
}

// dropLink detaches, unpins and closes a link. It detaches explicitly because the kernel may delay
// releasing an unpinned link.
func dropLink(lk link.Link) error {
	if d, ok := lk.(interface{ Detach() error }); ok {
		// This fails if the device is gone, but then there is nothing to detach.
		_ = d.Detach()
	}
	err := lk.Unpin()
	if errors.Is(err, os.ErrNotExist) {
		err = nil
	}
	return errors.Join(err, lk.Close())
}

func (a *tcxAttacher) detach(ifindex int, dir direction, _ bool) error {
	k := hook{ifindex, dir}
	l := a.held(k)
	if l == nil {
		return nil
	}
	a.hold(k, nil)
	if err := dropLink(l.link); err != nil {
		return fmt.Errorf("bpf: remove tcx link of interface %d: %w", ifindex, err)
	}
	return nil
}

// finish removes the pins of links that this process has not adopted, and pins the new maps.
func (a *tcxAttacher) finish(m *gateMaps) error {
	held := map[string]bool{}
	for k := range a.links {
		held[filepath.Base(a.path(k))] = true
	}
	err := removePinnedLinks(a.pins.path, func(name string) bool { return !held[name] })
	return errors.Join(err, a.pins.pinMaps(m))
}

// attached checks only the link itself; ensure detects a program that was inserted ahead of it.
// Holding mu keeps the link in links, so its descriptor stays open.
func (a *tcxAttacher) attached(ifindex int, dir direction) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	l := a.links[hook{ifindex, dir}]
	if l == nil {
		return errNotAttached
	}
	info, err := l.link.Info()
	if err != nil {
		return fmt.Errorf("bpf: tcx link: %w", err)
	}
	// The link's interface index becomes 0 when the interface is removed.
	if t := info.TCX(); t == nil || t.Ifindex != uint32(ifindex) {
		return errNotAttached
	}
	return nil
}

func (a *tcxAttacher) close() error {
	if a.keepIdle && !a.shared && len(a.links) > maxDetached {
		a.abandon()
		return a.pins.clear(true)
	}
	var errs []error
	for k := range a.links {
		errs = append(errs, a.detach(k.ifindex, k.dir, false))
	}
	if !a.shared {
		errs = append(errs, a.pins.remove())
	}
	return errors.Join(errs...)
}

// abandon closes the links. Their pins keep them attached.
func (a *tcxAttacher) abandon() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, l := range a.links {
		l.link.Close()
	}
	clear(a.links)
}

// removePinnedLinks detaches and removes the pinned links in dir that match.
func removePinnedLinks(dir string, match func(name string) bool) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return fmt.Errorf("bpf: read pin directory: %w", err)
	}
	var errs []error
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), "link_") || !match(e.Name()) {
			continue
		}
		path := filepath.Join(dir, e.Name())
		lk, err := link.LoadPinnedLink(path, nil)
		if err == nil {
			err = dropLink(lk)
		}
		if err != nil {
			// Removing the pin makes the kernel release the object, whatever it is.
			if rmErr := os.Remove(path); rmErr != nil && !errors.Is(rmErr, os.ErrNotExist) {
				errs = append(errs, fmt.Errorf("bpf: remove pinned link %s: %w", path, errors.Join(err, rmErr)))
			}
		}
	}
	return errors.Join(errs...)
}
