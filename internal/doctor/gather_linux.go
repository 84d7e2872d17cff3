package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/sys/nldump"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
	"github.com/raftvip/raftvip/internal/sys/tcpconn"
	"github.com/raftvip/raftvip/internal/sys/tcpport"
	"github.com/raftvip/raftvip/internal/sys/vmac"
)

// Gather checks this node. What cannot be checked is noted in the facts; the error
// is that the interfaces cannot be listed, without which nothing has a meaning.
func Gather(s Subject) (Facts, error) {
	f, err := gatherTables(s)
	if err == nil {
		f.testDisk(s)
	}
	return f, err
}

func (f *Facts) testDisk(s Subject) {
	var err error
	f.Fsync, err = fsyncTime(s.DataDir)
	f.NoDataDir = s.Fresh && errors.Is(err, os.ErrNotExist)
	if err != nil && !f.NoDataDir {
		f.FsyncError = display.Clean(err.Error())
	}
}

// gatherTables is Gather without the disk. Its work grows with the host's interfaces, listeners and rules.
func gatherTables(s Subject) (Facts, error) {
	all, err := listInterfaces(s)
	if err != nil {
		return Facts{}, err
	}
	f := Facts{
		Name: s.Name, Address: s.Address, Witness: s.Witness, Guard: s.Guard, Heartbeat: s.Heartbeat, DataDir: s.DataDir,
		NonlocalBind4: netSetting("ipv4/ip_nonlocal_bind") > 0, NonlocalBind6: netSetting("ipv6/ip_nonlocal_bind") > 0,
		Lacking: lacking(), ClockSource: clockSource(), Sync: synchronized(), VRRP: s.VRRP,
	}
	f.Interfaces, f.Others, f.Missing = s.choose(all)
	markShapers(f.Interfaces)
	readSettings(f.Interfaces)
	f.VMACs, err = listVMACs()
	if err != nil {
		return Facts{}, err
	}
	listeners, listenersErr := listListeners()
	f.Services = services(s, listeners)
	if systemctl.Booted() { // a container does not see the files of its host
		f.Unsaved = f.unsavedBinding(os.DirFS("/"))
	}
	var filters []Filter
	var conflicts []Problem
	var served bool
	err = withRules(s.deadline, func(rules ruleset) {
		filters, conflicts = rules.judge(questions(f.Interfaces, s.Local, s.Peers), s.saved), rules.natConflicts(s, all)
		served = mayServe(rules, listeners, s.virtualAddresses(), s.ClientPorts)
	})
	f.ServedOtherwise = len(s.ClientPorts) > 0 && (served || err != nil || listenersErr != nil)
	switch {
	case errors.Is(err, unix.EPERM):
		f.FilterError = "not permitted (CAP_NET_ADMIN)"
	case err != nil:
		f.FilterError = display.Clean(err.Error())
	default:
		f.Filters, f.RuleConflicts = filters, append(conflicts, savedGuards(rulesetFiles)...)
	}
	f.NoSocketDestroy = !s.Witness && !tcpconn.CanAbort()
	f.LegacyTables, f.Proxies = legacyTables(), gatherProxies(s.Proxies)
	return f, nil
}

// listVMACs returns raftvip's own interfaces. Those with a filter come first, in case there are too many to report.
func listVMACs() (all []VMAC, _ error) {
	links, err := nldump.Retry(netlink.LinkList)
	if err != nil && !nldump.Interrupted(err) {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	for _, l := range links {
		if name := l.Attrs().Name; vmac.Ours(l) && CheckInterfaceName(name) == nil {
			all = append(all, VMAC{name, effective("rp_filter", name)})
		}
	}
	slices.SortStableFunc(all, func(a, b VMAC) int { return b.RPFilter - a.RPFilter })
	return all[:min(len(all), maxInterfaces)], nil
}

// markShapers sets Interface.Shaper. It only selects advice, so an incomplete list will do.
func markShapers(all []Interface) {
	qdiscs, _ := netlink.QdiscList(nil)
	for i := range all {
		all[i].Shaper = slices.ContainsFunc(qdiscs, func(q netlink.Qdisc) bool {
			return q.Attrs().LinkIndex == all[i].Index && slices.Contains([]string{"htb", "tbf", "hfsc", "cake", "cbq"}, q.Type())
		})
	}
}

// Interfaces returns those of this host that matter for a node: those with its own
// address, or with virtual ones.
func Interfaces(s Subject) ([]Interface, error) {
	all, err := listInterfaces(s)
	if err != nil {
		return nil, err
	}
	chosen, _, _ := s.choose(all)
	readSettings(chosen)
	return chosen, nil
}

// listInterfaces lists all interfaces without the virtual addresses on them, and without their settings.
func listInterfaces(s Subject) ([]Interface, error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list interfaces: %w", err)
	}
	// One dump serves all interfaces. net.Interface.Addrs would repeat it for each.
	addrs, err := nldump.Retry(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil && !nldump.Interrupted(err) {
		return nil, fmt.Errorf("list addresses: %w", err)
	}
	own := make(map[int][]netip.Prefix)
	for _, a := range addrs {
		ip, _ := netip.AddrFromSlice(a.IP)
		ones, _ := cmp.Or(a.Peer, a.IPNet).Mask.Size()
		ip = ip.Unmap()
		if ip.IsValid() && !s.isVIP(ip) && len(own[a.LinkIndex]) < maxAddresses {
			own[a.LinkIndex] = append(own[a.LinkIndex], netip.PrefixFrom(ip, ones))
		}
	}
	var out []Interface
	for _, l := range links {
		if CheckInterfaceName(l.Name) != nil {
			continue // it cannot be shown
		}
		out = append(out, Interface{
			Name: l.Name, Index: l.Index, MTU: l.MTU, Addresses: own[l.Index],
			Up: l.Flags&net.FlagUp != 0, Running: l.Flags&net.FlagRunning != 0, Multicast: l.Flags&net.FlagMulticast != 0,
		})
	}
	return out, nil
}

// readSettings adds what /proc and /sys say of the interfaces.
func readSettings(all []Interface) {
	for n := range all {
		i := &all[n]
		i.Wireless = isWireless(i.Name)
		i.RPFilter, i.AcceptLocal = effective("rp_filter", i.Name), effective("accept_local", i.Name)
		i.ARPIgnore, i.ARPAnnounce, i.ARPFilter = effective("arp_ignore", i.Name), effective("arp_announce", i.Name), effective("arp_filter", i.Name)
	}
}

func isWireless(name string) bool {
	_, err := os.Stat(filepath.Join("/sys/class/net", name, "phy80211"))
	return err == nil
}

// netSetting reads a setting of this network namespace; 0 if there is none.
func netSetting(name string) int {
	b, err := os.ReadFile("/proc/sys/net/" + name)
	if err != nil {
		return 0
	}
	n, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		return 0
	}
	return n
}

// effective is a setting of an interface as the kernel uses it: all those looked at
// here are the greater of the interface's own and that of "all" (ip-sysctl).
func effective(setting, iface string) int {
	return max(netSetting("ipv4/conf/all/"+setting), netSetting("ipv4/conf/"+iface+"/"+setting))
}

// lacking returns the capabilities that raftvip uses and this process has not.
func lacking() []string {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if err := unix.Capget(&header, &data[0]); err != nil {
		return nil
	}
	var out []string
	has := func(bit int) bool { return data[bit/32].Effective&(1<<(bit%32)) != 0 }
	for _, c := range []struct {
		bit  int
		name string
	}{{unix.CAP_NET_ADMIN, "CAP_NET_ADMIN"}, {unix.CAP_NET_RAW, "CAP_NET_RAW"}, {unix.CAP_BPF, "CAP_BPF"}} {
		if !has(c.bit) && !(c.bit == unix.CAP_BPF && has(unix.CAP_SYS_ADMIN)) {
			out = append(out, c.name)
		}
	}
	return out
}

func clockSource() string {
	b, err := os.ReadFile("/sys/devices/system/clocksource/clocksource0/current_clocksource")
	if err != nil {
		return ""
	}
	return display.Clean(strings.TrimSpace(string(b)))
}

// synchronized asks the kernel whether somebody keeps its clock right (adjtimex(2)).
// ProtectClock= of a systemd unit forbids asking.
func synchronized() Sync {
	var t unix.Timex
	state, err := unix.Adjtimex(&t)
	switch {
	case err != nil:
		if _, err := os.Stat("/run/systemd/timesync/synchronized"); err == nil {
			return SyncYes
		}
		return SyncUnknown
	case state == unix.TIME_ERROR || t.Status&unix.STA_UNSYNC != 0:
		return SyncNo
	}
	return SyncYes
}

func listListeners() ([]tcpport.Listener, error) {
	var sockets tcpport.Diag
	defer sockets.Close()
	return sockets.Listeners()
}

// services returns who listens on a virtual address alone.
func services(s Subject, listeners []tcpport.Listener) (out []netip.AddrPort) {
	for _, l := range listeners {
		if s.isVIP(l.Addr.Addr()) && !slices.Contains(out, l.Addr) && len(out) < maxTexts/2 {
			out = append(out, l.Addr)
		}
	}
	return out
}

const (
	// fsyncs is how many writes are timed: one alone may meet an idle disk.
	fsyncs = 3
	// fsyncPatience bounds the wait for them.
	fsyncPatience = 3 * time.Second
	// fsyncFile is what is written, and removed.
	fsyncFile = ".doctor"
)

// writing is true while a write is timed: one that hangs is not joined by another.
var writing atomic.Bool

// fsyncTime writes a small file to the directory a few times and returns how long the
// slowest took, at most fsyncPatience. A write that takes longer cannot be given up: it
// is left to end by itself, as those of the daemon on that disk are.
func fsyncTime(dir string) (time.Duration, error) {
	type result struct {
		slowest time.Duration
		err     error
	}
	if !writing.CompareAndSwap(false, true) {
		return 0, errors.New("an earlier test write has not finished yet")
	}
	done := make(chan result, 1)
	go func() {
		defer writing.Store(false)
		var r result
		r.slowest, r.err = writeFile(filepath.Join(dir, fsyncFile))
		done <- r
	}()
	select {
	case r := <-done:
		return min(r.slowest, fsyncPatience), r.err
	case <-time.After(fsyncPatience):
		return fsyncPatience, nil
	}
}

func writeFile(path string) (slowest time.Duration, err error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_TRUNC, 0o600)
	if err != nil {
		return 0, err
	}
	defer func() {
		err = errors.Join(err, f.Close(), os.Remove(path))
	}()
	block := make([]byte, 4096)
	for range fsyncs {
		start := time.Now()
		if _, err := f.WriteAt(block, 0); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
		slowest = max(slowest, time.Since(start))
	}
	return slowest, nil
}
