package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/sys/sysctl"
)

// judgeNode finds what there is to say of one node alone.
func judgeNode(f Facts) []Finding {
	n := notes{node: f.Name}
	n.interfaces(f)
	n.addresses(f)
	n.service(f)
	n.sysctls(f)
	n.vmacs(f)
	n.firewall(f)
	n.guard(f)
	n.privileges(f)
	n.priority(f)
	n.clock(f)
	n.disk(f)
	n.file(f)
	n.identities(f)
	return n.all
}

const onThatNode = "in a root shell on that node, run: "

// notes gathers findings about a node.
type notes struct {
	node string
	all  []Finding
}

func (n *notes) add(check Check, iface string, result Result, do, format string, args ...any) {
	n.all = append(n.all, Finding{Check: check, Node: n.node, Interface: iface, Result: result, Seen: fmt.Sprintf(format, args...), Do: do})
}

func (n *notes) service(f Facts) {
	if p := f.Misbound; p.Seen != "" {
		n.all = append(n.all, Finding{Check: CheckService, Node: n.node, Result: Warn, Code: p.Code, Seen: p.Seen, Do: p.Do})
	}
}

func (n *notes) interfaces(f Facts) {
	for _, m := range f.Missing {
		n.add(CheckInterface, "", Fail, "give the node an address in that subnet, or set the interface with dev in its configuration file", "virtual address %s", m)
	}
	for _, i := range f.Interfaces {
		switch {
		case !i.Up:
			n.add(CheckInterface, i.Name, Fail, "enable it at boot in the network configuration, and run: ip link set "+i.Name+" up", "the interface is down")
		case !i.Running:
			n.add(CheckInterface, i.Name, Fail, "check the cable, or the virtual machine's network", "the interface has no carrier")
		case i.Wireless && len(i.VIPs) > 0:
			n.add(CheckInterface, i.Name, Warn, "put the virtual addresses on a wired interface",
				"the interface is wireless: access points delay broadcasts and some firmware answers ARP by itself, so two nodes may answer")
		default:
			n.add(CheckInterface, i.Name, OK, "", "up, MTU %d%s", i.MTU, vipCount(i.VIPs))
		}
	}
	const advertise = "set the node's address with --advertise, or with advertise in the raft block"
	switch {
	case len(f.Interfaces) > 0:
	case f.Address == "":
		n.add(CheckInterface, "", Warn, advertise, "this node has no address at which other nodes can reach it")
	default:
		n.add(CheckInterface, "", Warn, advertise+"; behind NAT this is normal",
			"no interface has the address %s, which this node advertises to the other nodes", f.Address)
	}
}

// addresses passes on what the daemon finds wrong with virtual addresses.
func (n *notes) addresses(f Facts) {
	for _, a := range f.Problems {
		n.add(CheckAddress, a.Interface, a.result(), a.Do, "%s", a.Seen)
	}
	if len(f.Problems) == 0 && !f.Witness {
		n.add(CheckAddress, "", OK, "", "no problem with virtual addresses is known on this node")
	}
}

// identities passes on what the node found out about its peers and itself.
func (n *notes) identities(f Facts) {
	for _, i := range f.Identities {
		n.add(CheckIdentity, "", Fail, i.Do, "%s", i.Seen)
	}
}

func vipCount(vips []netip.Prefix) string {
	switch len(vips) {
	case 0:
		return ""
	case 1:
		return ", for " + vips[0].Addr().String()
	}
	return fmt.Sprintf(", for %d virtual addresses", len(vips))
}

// sysctls judges the settings that decide whether a node answers for a virtual
// address: where there are any, or may be once the cluster has some.
func (n *notes) sysctls(f Facts) {
	placed := slices.ContainsFunc(f.Interfaces, func(i Interface) bool { return len(i.VIPs) > 0 })
	for _, i := range f.Interfaces {
		if f.Witness || placed && len(i.VIPs) == 0 {
			continue
		}
		lower := func(name, to string) string { // the kernel uses the greater of the two values
			return onThatNode + sysctl.Command(sysctl.OfInterface("all", name)+"=0", sysctl.OfInterface(i.Name, name)+"="+to)
		}
		add := func(result Result, do, format string, args ...any) {
			n.add(CheckSysctl, i.Name, result, do, format, args...)
		}
		switch several := f.Others > 0 || len(f.Interfaces) > 1; {
		case i.RPFilter == 1 && several:
			add(Warn, onThatNode+sysctl.Command(sysctl.OfInterface(i.Name, "rp_filter")+"=2"),
				"rp_filter is 1 (strict) and the node has other interfaces: packets to a virtual address are dropped if the route back to the sender uses another interface")
		case i.RPFilter == 1:
			add(OK, "", "rp_filter is 1 (strict), which is harmless with one interface")
		default:
			add(OK, "", "rp_filter is %d", i.RPFilter)
		}
		if i.VMAC {
			continue // raftvip sets what follows, here and where they are answered for
		}
		n.arpIgnore(i, lower("arp_ignore", "1")) // with 0, a real server would answer for the addresses on its loopback
		switch {
		case i.ARPFilter > 0 && (f.Others > 0 || len(f.Interfaces) > 1):
			add(Warn, lower("arp_filter", "0"),
				"arp_filter is 1 and the node has other interfaces: ARP requests for a virtual address get no reply if the route back to the sender uses another interface")
		default:
			add(OK, "", "arp_filter is %d", i.ARPFilter)
		}
		// Both are harmless: an owner may name a virtual address in its ARP, and
		// a standby is silenced by the guard.
		add(OK, "", "arp_announce is %d, accept_local is %d; raftvip works with any value", i.ARPAnnounce, i.AcceptLocal)
	}
}

// vmacs judges the reverse path filter of raftvip's own interfaces. The route back to a sender uses the parent interface.
func (n *notes) vmacs(f Facts) {
	for _, v := range f.VMACs {
		if v.RPFilter == 0 {
			n.add(CheckSysctl, v.Name, OK, "", "rp_filter is 0")
			continue
		}
		n.add(CheckSysctl, v.Name, Fail, onThatNode+sysctl.Command(sysctl.OfInterface("all", "rp_filter")+"=0", sysctl.OfInterface(v.Name, "rp_filter")+"=0"),
			"rp_filter is %d, although raftvip sets 0: the kernel drops packets to this virtual MAC address", v.RPFilter)
	}
}

// arpIgnore judges arp_ignore (ip-sysctl), which can keep an owner from answering.
func (n *notes) arpIgnore(i Interface, do string) {
	var alone []string
	for _, v := range i.VIPs {
		if v.Addr().Is4() && v.IsSingleIP() {
			alone = append(alone, v.String())
		}
	}
	switch {
	case i.ARPIgnore == 2 && len(alone) > 0:
		n.add(CheckSysctl, i.Name, Fail, do, "arp_ignore is 2: the node replies only to ARP requests from the subnet of the address; %s has no other host in its subnet, so it never gets an ARP reply",
			strings.Join(alone[:min(len(alone), 3)], ", "))
	case i.ARPIgnore == 2:
		n.add(CheckSysctl, i.Name, Warn, do, "arp_ignore is 2: the node replies only to ARP requests from the subnet of the virtual address")
	case i.ARPIgnore == 3:
		n.add(CheckSysctl, i.Name, Warn, do, "arp_ignore is 3: the node does not reply to ARP requests for virtual addresses of scope host")
	case i.ARPIgnore == 8:
		n.add(CheckSysctl, i.Name, Fail, do, "arp_ignore is 8: the node replies to no ARP request, so clients cannot reach a virtual address on it")
	case i.ARPIgnore > 3:
		n.add(CheckSysctl, i.Name, Warn, do, "arp_ignore is %d, a value that raftvip does not know", i.ARPIgnore)
	default:
		n.add(CheckSysctl, i.Name, OK, "", "arp_ignore is %d", i.ARPIgnore)
	}
}

func (n *notes) firewall(f Facts) {
	for _, c := range f.RuleConflicts {
		n.add(CheckFirewall, c.Interface, c.result(), c.Do, "%s", c.Seen)
	}
	dropped := 0
	for _, l := range f.Filters {
		switch {
		case !l.Certain:
			n.add(CheckFirewall, "", OK, l.Fix, "%s; the network probes show whether it is", l.Seen())
			continue
		case l.Port:
			n.add(CheckFirewall, "", Fail, l.Do(), "%s", l.Seen())
		default:
			n.add(CheckFirewall, "", Warn, "for VRRP, allow protocol 112 between the nodes; raftvip itself does not need it", "%s", l.Seen())
			n.all[len(n.all)-1].onlyVRRP = true
		}
		dropped++
	}
	if len(f.LegacyTables) > 0 {
		n.add(CheckFirewall, "", Warn, "check the rules with iptables-legacy -S (ip6tables-legacy -S), or move them to nftables; the network probes show which packets pass",
			"iptables-legacy is in use (%s): its rules cannot be read", strings.Join(f.LegacyTables, ", "))
	}
	switch {
	case f.FilterError != "" && f.Witness:
		n.add(CheckFirewall, "", OK, "", "the nftables rules of this witness were not checked: %s", f.FilterError)
	case f.FilterError == errSlowRules.Error():
		n.add(CheckFirewall, "", Warn, "the network probes show which packets pass", "the nftables rules were not read in time: %s", f.FilterError)
	case f.FilterError != "":
		n.add(CheckFirewall, "", Warn, "run as root; the network probes show which packets pass", "the nftables rules cannot be read: %s", f.FilterError)
	case dropped == 0:
		n.add(CheckFirewall, "", OK, "", "no nftables rule is known to drop raftvip's port or protocol 112")
	}
}

func (n *notes) guard(f Facts) {
	if f.NoSocketDestroy {
		n.add(CheckGuard, "", Warn, "give the service a timeout for idle clients, or use a kernel with that option",
			"the kernel lacks CONFIG_INET_DIAG_DESTROY: after a planned move, the previous owner's sockets stay open")
	}
	if f.Guard == nil {
		return
	}
	for _, p := range f.Guard.Problems {
		n.add(CheckGuard, "", Fail, "see the daemon's log; until the guard is attached, the node does not own addresses on that interface", "not attached: %s", p)
	}
	if f.Guard.Weak {
		n.add(CheckGuard, "", Warn, `allow the daemon to use eBPF (CAP_BPF, /sys/fs/bpf) or nftables; "raftvip status" shows why they are not used`, "guard %s: %s", f.Guard.Kind, f.Guard.Guarantee)
		return
	}
	n.add(CheckGuard, "", OK, "", "guard %s", f.Guard.Kind)
	for _, i := range f.Interfaces {
		const occupied = "guard %s leaves no room for an ingress qdisc: tc qdisc add dev %s ingress fails"
		switch {
		case f.Guard.Qdisc && i.Shaper:
			n.add(CheckGuard, i.Name, Warn, "if the traffic shaper needs that qdisc, add its filters with tc filter add dev "+i.Name+" ingress prio 2, or write guard nft in the raft block",
				occupied, f.Guard.Kind, i.Name)
		case f.Guard.Qdisc:
			n.add(CheckGuard, i.Name, OK, "", occupied, f.Guard.Kind, i.Name)
		}
	}
}

func (n *notes) privileges(f Facts) {
	lacks := strings.Join(f.Lacking, ", ")
	needed := slices.Contains(f.Lacking, "CAP_NET_ADMIN") || slices.Contains(f.Lacking, "CAP_NET_RAW")
	switch {
	case f.Witness && needed:
		n.add(CheckPrivileges, "", OK, "", "the witness runs without %s and does not need more; doctor cannot probe protocol 112 or read the firewall there", lacks)
	case f.Witness || len(f.Lacking) == 0:
		n.add(CheckPrivileges, "", OK, "", "the node has all capabilities that it needs")
	case needed:
		n.add(CheckPrivileges, "", Fail, "run the daemon as root, or with the systemd unit", "missing %s: the node cannot add addresses to interfaces", lacks)
	default:
		n.add(CheckPrivileges, "", Warn, "grant the capability, as the systemd unit does", "missing %s: the guard cannot use eBPF", lacks)
	}
}

func (n *notes) priority(f Facts) {
	const refused = "the kernel refused the daemon a real-time priority, as it does without CAP_SYS_NICE, or with CONFIG_RT_GROUP_SCHED and no real-time budget"
	switch {
	case !f.RealTimeRefused:
	case f.Nice < 0:
		n.add(CheckPrivileges, "", OK, "", "%s; it runs with the nice value %d", refused, f.Nice)
	default:
		n.add(CheckPrivileges, "", Warn, "write RAFTVIP_NICE=-10 into /etc/default/raftvip, and restart raftvip on one node at a time; that also needs CAP_SYS_NICE, which a container may lack",
			"%s: busy programs can delay the heartbeats", refused)
	}
}

// clock judges how the node keeps time. Nothing that decides ownership uses the wall
// clock, but leases depend on the machine's not being paused unawares.
func (n *notes) clock(f Facts) {
	switch s := f.ClockSource; {
	case s == "kvm-clock", strings.HasPrefix(s, "hyperv"), s == "xen":
		n.add(CheckClock, "", Warn, "use clocksource tsc if the host supports it",
			"clock source %s hides a pause of this virtual machine: after a pause, the node may serve the address for the rest of its old lease", s)
	case s != "":
		n.add(CheckClock, "", OK, "", "clock source %s", s)
	}
	switch f.Sync {
	case SyncNo:
		n.add(CheckClock, "", Warn, "run chrony or systemd-timesyncd: tokens, certificates and the history need the right time",
			"the kernel reports that the clock is not synchronised")
	case SyncYes:
		n.add(CheckClock, "", OK, "", "the clock is synchronised")
	default:
		n.add(CheckClock, "", OK, "", "cannot read whether the clock is synchronised; compare the clock offsets between the nodes instead")
	}
}

// slowDisk is the time of a write from which on changes of the cluster's state take
// noticeably longer than their way through the network.
const slowDisk = 100 * time.Millisecond

func (n *notes) disk(f Facts) {
	took := short(f.Fsync)
	if f.Fsync >= fsyncPatience {
		took = "more than " + short(fsyncPatience)
	}
	switch {
	case f.NoDataDir:
		n.add(CheckDisk, "", OK, "", "%s does not exist yet; raftvip creates it", f.DataDir)
	case f.FsyncError != "":
		n.add(CheckDisk, "", Fail, "free disk space, or make the directory writable for the daemon", "cannot write to the data directory: %s", f.FsyncError)
	case f.Heartbeat > 0 && f.Fsync >= f.Heartbeat:
		n.add(CheckDisk, "", Warn, "put the data directory on a faster disk",
			"a write to %s took %s, longer than the heartbeat timeout (%s): a failover that needs this vote takes that much longer", f.DataDir, took, short(f.Heartbeat))
	case f.Fsync >= slowDisk:
		n.add(CheckDisk, "", Warn, "put the data directory on a faster disk", "a write to %s took %s", f.DataDir, took)
	default:
		n.add(CheckDisk, "", OK, "", "a write to %s took %s", f.DataDir, took)
	}
}

// file judges the configuration file as the next start or reload will find it.
func (n *notes) file(f Facts) {
	if f.File == nil {
		return
	}
	c := *f.File
	switch {
	case c.Errors > 0:
		more := ""
		if c.Errors > 1 {
			more = fmt.Sprintf(" (and %d more)", c.Errors-1)
		}
		n.add(CheckConfig, "", Fail, "fix the file before the daemon restarts; run raftvip check-config "+c.Path+" on that node", "the configuration file on disk has errors: %s%s", c.Error, more)
	case c.Unread:
		n.add(CheckConfig, "", Warn, "run raftvip reload on that node", "%s has been changed since the daemon read it", cmp.Or(c.Edited, c.Path))
	}
	if len(c.Drift) > 0 {
		n.add(CheckConfig, "", Warn, "run raftvip reload on the node that has the correct file; raftvip status on each node lists its differences", "the file differs from the cluster: %s", strings.Join(c.Drift, "; "))
	}
	switch {
	case c.Errors > 0, c.Unread, len(c.Drift) > 0:
	case c.Path == "":
		n.add(CheckConfig, "", OK, "", "there is no configuration file")
	default:
		n.add(CheckConfig, "", OK, "", "%s is valid and in effect", c.Path)
	}
}

// short prints a duration with the digits that matter.
func short(d time.Duration) string {
	switch d = d.Abs(); {
	case d >= 10*time.Second:
		return display.Duration(d.Round(time.Second))
	case d >= time.Second:
		return d.Round(10 * time.Millisecond).String()
	case d >= time.Millisecond:
		return d.Round(100 * time.Microsecond).String()
	}
	return d.Round(time.Microsecond).String()
}
