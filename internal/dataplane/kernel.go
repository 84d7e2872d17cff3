// Package dataplane owns a node's kernel resources for virtual addresses: the interfaces, the guard
// and the address reconciler (vip.Keeper).
//
// The guard stops an address from serving while its gate is shut. The holder of each gate decides
// which addresses may serve, and until when.
package dataplane

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/sys/vmac"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/guard"
	"github.com/raftvip/raftvip/vip/route"
)

// JournalFile is the file in the data directory that lists the installed addresses when the kernel
// cannot mark them as raftvip's.
const JournalFile = "addresses.json"

// A Kernel holds the kernel resources that Open acquires. A witness uses the zero Kernel, which has
// no addresses and whose gates block nothing.
type Kernel struct {
	Host        vip.Host
	Announcer   vip.Announcer
	Hearing     TrafficWatch // detects traffic on the client-side interfaces
	Links       *placement.Links
	Guard       Guard
	Connections connections.Kernel
	Journal     *vip.Journal
	VMACs       *VMACs
	Keeper      *vip.Keeper // reconciles the addresses of all gates; set by Keep
	Routes      route.Kernel
	// Fence is that of vip.KeeperConfig. It is nil if the guard cannot silence an address.
	Fence func(map[netip.Addr]int) error
	// Leftovers are the addresses that Open has found in the kernel. It has removed them, unless they are carried.
	Leftovers []vip.Leftover

	carried   []vip.Address // see InheritCarried
	log       *slog.Logger
	cleanedUp bool          // see addressLifetime
	numbers   guard.Numbers // of the gates
	closers   []func()      // of what Open has opened, in that order
}

// A Guard is a *guard.Guard, or its double in a simulation.
type Guard interface {
	vip.Guard
	Run(context.Context) error
	Kind() guard.Kind
	Lateness() time.Duration
	AddressLifetime() time.Duration
	Covers(ifindex int) error
	Listen(group uint32, at netip.AddrPort) (net.Listener, error)
	TryListen(group uint32, at netip.AddrPort) error
	CloseListeners(group uint32)
	Status() guard.Status
	Entries() ([]guard.Entry, error)
}

// A TrafficWatch is a *vip.TrafficWatch, or its double in a simulation.
type TrafficWatch interface {
	vip.TrafficWatcher
	Follow(ask map[string]netip.Addr)
	Settling() string
	Run(context.Context, vip.Host) error
}

// Over returns a Kernel of these parts, which it does not close. Set its other parts before Keep.
func Over(host vip.Host, announcer vip.Announcer, log *slog.Logger) *Kernel {
	return &Kernel{Host: host, Announcer: announcer, Hearing: vip.NewTrafficWatch(log), Links: placement.NewLinks(host, log), VMACs: newVMACs(log), log: log}
}

// A Config has the settings for Open.
type Config struct {
	// Guard is a kind of guard, as in the file, and PinDir where it is pinned.
	Guard, PinDir string
	Journal       string // path of the journal
	// Lease is the longest lease that a killed earlier process may still hold.
	Lease time.Duration
	// Carried is that of guard.Options. If the kernel confirms it, the addresses and routes of the last process stay.
	Carried time.Duration
	// Supervised means that a service manager kills a frozen daemon and cleans up after a dead one.
	Supervised bool
	Log        *slog.Logger
}

// Open acquires the kernel resources. It attaches the guard first, which adopts the shut gates of
// an earlier process and locks out a second daemon. Then it removes what that process left behind.
func Open(c Config) (_ *Kernel, err error) {
	if err := checkPrivileges(); err != nil {
		return nil, err
	}
	kind, err := guard.ParseKind(c.Guard)
	if err != nil {
		return nil, err
	}
	host, err := vip.OpenHost()
	if err != nil {
		return nil, err
	}
	announcer := vip.NewAnnouncer()
	_ = announcer.Prepare() // saves time in the first takeover; each announcement retries and reports a failure
	k := Over(host, announcer, c.Log)
	k.cleanedUp = c.Supervised && c.PinDir == ""
	k.Journal, k.closers = vip.NewJournal(c.Journal), []func(){host.Close, func() { announcer.Close() }}
	defer func() {
		if err != nil {
			k.Close()
		}
	}()
	left, err := vip.Leftovers(k.Host, c.Journal)
	if err != nil {
		return nil, err
	}
	options := guard.Options{Kind: kind, PinDir: c.PinDir, Logger: c.Log, Leftovers: ips(left), KeepIdleLinks: true, Carried: c.Carried}
	if err := k.awaitLeases(options, c.Lease); err != nil {
		return nil, fmt.Errorf("attach guard: %w", guardHint(err))
	}
	// Do this before the old guard is replaced, because it blocks frames from these interfaces.
	interfaces, err := vmac.RemoveLeftovers()
	for _, name := range interfaces {
		c.Log.Warn("removed an interface with a virtual MAC address that an earlier run left", "interface", name)
	}
	if err != nil {
		c.Log.Error("cannot remove interfaces that an earlier run left", "error", err)
	}
	g, err := guard.Open(options)
	if err != nil {
		return nil, fmt.Errorf("attach guard: %w", guardHint(err))
	}
	k.Guard, k.Connections = g, connections.Linux(g, k.Links.Current)
	k.closers = append(k.closers, func() {
		k.VMACs.close() // while the guard still blocks their frames
		if err := g.Close(); err != nil {
			k.log.Error("cannot detach the guard", "error", err)
		}
	})
	if k.Silences() {
		k.VMACs.guard, k.Fence = g, g.Fence
	}
	routes, err := route.Open(host)
	if err != nil {
		return nil, err
	}
	k.Routes, k.Leftovers, k.closers = routes, left, append(k.closers, routes.Close)
	if k.Continues() {
		return k, nil
	}
	removed, err := vip.RemoveLeftovers(k.Host, c.Journal, c.Log)
	for _, l := range removed {
		c.Log.Warn("removed an address that an earlier run left", "vip", l.Prefix.String(), "interface", l.Link)
	}
	if err != nil {
		return nil, fmt.Errorf("remove left-over addresses: %w", err)
	}
	also, err := routes.RemoveLeftovers()
	for _, name := range also {
		c.Log.Warn("removed a route or rule that an earlier run left", "item", name)
	}
	if err != nil {
		// A leftover route or rule serves no address, so the node can still vote.
		c.Log.Error("cannot remove routes or rules that an earlier run left", "reason", err)
	}
	return k, nil
}

// Close releases what Open acquired. The fields stay set, and later calls on them return errors.
func (k *Kernel) Close() {
	for _, closer := range slices.Backward(k.closers) {
		closer()
	}
}

// Witness reports whether this is the Kernel of a witness, which has no interfaces or addresses.
func (k *Kernel) Witness() bool { return k.Host == nil }

// Keep creates the address reconciler for all gates. member returns the name of the member that
// advertises an address, or "". crowding and bequeathing are those of vip.KeeperConfig.
func (k *Kernel) Keep(member func(netip.Addr) string, crowding func() int, bequeathing func() bool) {
	k.Keeper = vip.NewKeeper(vip.KeeperConfig{
		Host: k.Links.Beside(k.Host), Announcer: k.Announcer, Guard: k.Guard, Logger: k.log, Journal: k.Journal,
		Lifetime: addressLifetime(k.Guard.Kind(), k.cleanedUp, k.Guard.AddressLifetime()), Traffic: k.Hearing, Fence: k.Fence, Crowding: crowding, Bequeathing: bequeathing,
		Unguarded: func(link string, addr netip.Addr) string { return k.notToSilence(link, addr, member) },
	})
}

// NewGate makes a gate with a number of its own in the guard. It fails if none is left.
func (k *Kernel) NewGate() (*vip.Gate, error) {
	number, err := k.numbers.Take()
	if err != nil {
		return nil, err
	}
	if k.Guard == nil {
		return vip.NewGate(vip.NoGuard{}, number, nil), nil
	}
	return vip.NewGate(k.Guard, number, nil), nil
}

// FreeGate releases the number of a gate whose Holding has been closed.
func (k *Kernel) FreeGate(gate *vip.Gate) {
	if k.Guard != nil {
		k.Guard.CloseListeners(gate.Group())
	}
	k.numbers.Return(gate.Group())
}

// Silences tells whether the guard silences addresses the moment their gate is shut.
func (k *Kernel) Silences() bool {
	if k.Guard == nil {
		return true
	}
	kind := k.Guard.Kind()
	return kind != guard.Lifetime && kind != guard.Off
}

// addressLifetime is unlimited, as under keepalived, if no routine command can remove the guard and a
// dead daemon is cleaned up after. Otherwise it limits how long the node could answer, as on an interface
// that appears later. A pin directory is given in containers, where nothing cleans up.
func addressLifetime(kind guard.Kind, cleanedUp bool, limited time.Duration) time.Duration {
	if kind == guard.BPFTCX && cleanedUp {
		return 0
	}
	return limited
}

func ips(left []vip.Leftover) []netip.Addr {
	var out []netip.Addr
	for _, l := range left {
		out = append(out, l.Addr)
	}
	return out
}

func guardHint(err error) error {
	if errors.Is(err, guard.ErrInUse) {
		return api.WithHint(err, `one daemon runs in each network namespace; see "raftvip status" before you stop the other one, which may be serving clients`)
	}
	return err
}

// awaitLeases waits for the lease of a killed process to expire before its addresses are silenced.
// No other node can own them sooner, so silencing them early would only make clients wait.
func (k *Kernel) awaitLeases(options guard.Options, longest time.Duration) error {
	if len(options.Leftovers) == 0 {
		return nil
	}
	remains, err := guard.OpenLeftovers(options)
	if err != nil {
		return err
	}
	defer remains.Close()
	if remains.Carries() {
		return nil
	}
	began := boottime.Now()
	if err := remains.Await(context.Background(), longest); err != nil {
		return err
	}
	if waited := boottime.Now() - began; waited > time.Millisecond {
		k.log.Info("waited for the lease of an earlier run to end", "took", waited)
	}
	return nil
}

// Lateness returns how much a lease is shortened for the guard. Without a guard nothing stops the
// addresses of a dead daemon, so shortening would not help.
func (k *Kernel) Lateness() time.Duration {
	if k.Guard == nil || k.Guard.Lateness() == guard.Unbounded {
		return 0
	}
	return k.Guard.Lateness()
}

// notToSilence says why an address that someone else has configured on the link must
// not be put under the guard, or "".
func (k *Kernel) notToSilence(link string, addr netip.Addr, member func(netip.Addr) string) string {
	if kind := k.Guard.Kind(); kind == guard.Lifetime || kind == guard.Off {
		return fmt.Sprintf("guard %s cannot silence it", kind)
	}
	if why := k.Unguarded(link); why != "" {
		return why
	}
	if name := member(addr); name != "" {
		return fmt.Sprintf("it is the address of member %s, which must stay reachable", name)
	}
	return ""
}

// Unguarded says why this node must not own an address on an interface: where the
// guard is not attached nothing would silence it. Only "guard off" permits that.
func (k *Kernel) Unguarded(link string) string {
	for _, l := range k.Links.Current() {
		if l.Name != link {
			continue
		}
		if err := k.Guard.Covers(l.Index); err != nil {
			return fmt.Sprintf("interface %s is not guarded: %v", link, err)
		}
	}
	return ""
}

// ErrNotPermitted means that the process lacks a capability needed to own addresses.
var ErrNotPermitted = errors.New("not permitted to add addresses to interfaces")

// checkPrivileges says what is missing to put addresses on interfaces.
func checkPrivileges() error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if err := unix.Capget(&header, &data[0]); err != nil {
		return fmt.Errorf("read capabilities: %w", err)
	}
	var missing []string
	for _, c := range []struct {
		bit  int
		name string
	}{{unix.CAP_NET_ADMIN, "CAP_NET_ADMIN"}, {unix.CAP_NET_RAW, "CAP_NET_RAW"}} {
		if data[c.bit/32].Effective&(1<<(c.bit%32)) == 0 {
			missing = append(missing, c.name)
		}
	}
	if len(missing) > 0 {
		return api.WithHint(fmt.Errorf("%w: %s missing", ErrNotPermitted, strings.Join(missing, " and ")),
			"run raftvip as root, or start it through its systemd unit")
	}
	return nil
}
