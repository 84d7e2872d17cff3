package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A chore is harmless work on one machine.
type chore struct {
	name                  string
	editsFile, interrupts bool
	// isFree means that the chore itself may cost no more than under keepalived.
	isFree bool
	do     func(*week, *netlab.Machine)
	// end, if not nil, follows the repair of the fault.
	end func(*week, *netlab.Machine)
}

var (
	noChore         = &chore{name: "no chore", do: byShell(":")}
	restartJournald = &chore{name: "journald restarts", do: byShell("systemctl stop systemd-journald && systemctl start systemd-journald"), end: (*week).wantLogged}
	restartNetwork  = &chore{name: "the network restarts", interrupts: true, do: (*week).restartNetwork}
	restartFirewall = &chore{name: "the firewall restarts", do: byShell("systemctl start nftables && systemctl restart nftables")}
	restartSwitch   = &chore{name: "the clients' switch restarts", interrupts: true, do: (*week).restartSwitch}
	runDoctor       = &chore{name: "doctor runs", isFree: true, do: (*week).runDoctor}
	removeLAN       = removing("a LAN", furtherLAN)
	addInstance     = adding("an instance", furtherInstance)
	addLAN          = adding("a LAN", furtherLAN)
)

var chores = []*chore{
	noChore, restartJournald, restartNetwork, restartFirewall, restartSwitch, runDoctor,
	{name: "the service's package is reinstalled", interrupts: true, do: (*week).reinstallService},
	{name: "/tmp is emptied", do: byShell("find /tmp /var/tmp -mindepth 1 -delete")},
	{name: "a new host name", do: byShell("echo $(hostname)x >/etc/hostname && hostname -F /etc/hostname")},
	{name: "the secret is rotated", do: func(w *week, m *netlab.Machine) {
		if w.unitOf(m) == "raftvip" {
			w.run(m, "raftvip secret rotate")
		}
	}},
	addInstance, removing("an instance", furtherInstance),
	adding("an address", furtherAddress), removing("an address", furtherAddress),
	addLAN, removeLAN,
	adding("a check", furtherCheck), removing("a check", furtherCheck),
}

// isHarmless reports whether status has no cause for an alarm. Files that differ can be one.
func (c *chore) isHarmless() bool { return !c.editsFile && !c.interrupts }

func byShell(line string) func(*week, *netlab.Machine) {
	return func(w *week, m *netlab.Machine) { w.run(m, line) }
}

// wantLogged fails unless a new line of the daemon reaches the journal.
func (w *week) wantLogged(m *netlab.Machine) {
	if w.manager == byRaftvip && w.unitOf(m) == "raftvip" {
		const journal = "journalctl --quiet --cursor-file /run/cursor"
		w.run(m, journal+" && raftvip reload")
		w.prints(m, journal+" -u raftvip", "reload")
	}
}

// restartNetwork does what ifdown and ifup do. It takes long enough for the node to advertise another address.
func (w *week) restartNetwork(m *netlab.Machine) {
	w.run(m, fmt.Sprintf("ip address flush dev eth0 && ip link set eth0 down && sleep 2 && ip link set eth0 up && "+
		"ip address add %v/24 dev eth0 && ip address add %v/64 dev eth0 nodad", m.Host.Addr4(netlab.Front), m.Host.Addr6(netlab.Front)))
	w.connect(m)
}

// switchRestartTakes is long enough for the daemons to connect over another LAN.
const switchRestartTakes = 15 * time.Second

// restartSwitch takes the carrier from every machine on the clients' LAN, including the gateway.
func (w *week) restartSwitch(*netlab.Machine) {
	hosts := append(w.lab.Nodes(), w.lab.Clients()...)
	for _, h := range hosts {
		must(w.t, w.lab.LinkDown(h, netlab.Front))
	}
	time.Sleep(switchRestartTakes)
	for _, h := range hosts {
		must(w.t, w.lab.LinkUp(h, netlab.Front))
	}
}

func (w *week) runDoctor(m *netlab.Machine) {
	if w.unitOf(m) != "raftvip" {
		return
	}
	if _, err := m.Must(w.ctx, "raftvip doctor"); err != nil {
		w.complain("%v", err)
	}
}

// reinstallService does what dpkg does, since the lab has no archive: it replaces the files and runs the package's scripts.
func (w *week) reinstallService(m *netlab.Machine) {
	w.run(m, fmt.Sprintf("set -e; for f in /usr/sbin/%s /lib/systemd/system/%[1]s.service; do cp -p $f $f.dpkg-new; mv $f.dpkg-new $f; done; "+
		"DEBIAN_FRONTEND=noninteractive dpkg-reconfigure %[1]s", w.kind.service()))
}

func unedited(*vrrpFile) {}

func furtherCheck(f *vrrpFile) { f.hasSideCheck = true }

// These are the host parts of the addresses of furtherInstance and furtherAddress.
const instanceHost, addressHost = 30, 40

// furtherAddresses returns the addresses that chores add. No client uses them.
func (k *siteKind) furtherAddresses() []netip.Addr {
	spare := func(host int) netip.Addr { return netip.MustParsePrefix(fmt.Sprintf(k.file(0).spare, host)).Addr() }
	return []netip.Addr{spare(instanceHost), spare(addressHost), furtherLANsVIP}
}

func furtherInstance(f *vrrpFile) {
	f.instances = append(f.instances, vrrpInstance{"BLOG", 61, "eth0", fmt.Sprintf(f.spare, instanceHost), ""})
}

// furtherAddress is not advertised, because keepalived ignores a peer with another list.
func furtherAddress(f *vrrpFile) {
	f.instances[0].lines += "\nvirtual_ipaddress_excluded {\n" + fmt.Sprintf(f.spare, addressHost) + " dev eth0\n}"
}

const furtherLink = "lan7"

func furtherLAN(f *vrrpFile) {
	f.instances = append(f.instances, vrrpInstance{"LAN7", 62, furtherLink, furtherLANsVIP.String() + "/24", ""})
}

func adding(what string, edit func(*vrrpFile)) *chore {
	return &chore{
		name: what + " is added", editsFile: true,
		do:  func(w *week, m *netlab.Machine) { w.reloadWith(edit, m) },
		end: func(w *week, m *netlab.Machine) { w.reloadWith(unedited, m) },
	}
}

func removing(what string, edit func(*vrrpFile)) *chore {
	return &chore{
		name: what + " is removed", editsFile: true,
		do: func(w *week, m *netlab.Machine) {
			w.reloadWith(edit, w.pair...)
			w.awaitWhole()
			w.reloadWith(unedited, m)
		},
		end: func(w *week, _ *netlab.Machine) { w.reloadWith(unedited, w.pair...) },
	}
}

// writeFile writes a machine's file, and gives the machine the further link if the file uses it.
func (w *week) writeFile(m *netlab.Machine, edit func(*vrrpFile)) {
	i := slices.Index(w.pair, m)
	file := w.kind.file(i).with(edit)
	file.isHybrid = w.kind.staysHybrid && w.unitOf(m) == "raftvip"
	must(w.t, m.WriteFile(keepalivedFile, file.String(), 0o644))
	if file.instances[len(file.instances)-1].link == furtherLink {
		w.run(m, fmt.Sprintf("ip link add %s up type veth peer name port7 && ip link set port7 up && ip address add 172.16.7.%d/24 dev %[1]s", furtherLink, i+1))
		w.run(m, "systemd-run --collect arping -q -c 20 -D -I port7 172.16.7.99") // a LAN without a neighbour would look blocked by spanning tree
	} else {
		w.run(m, fmt.Sprintf("! ip link show %s || ip link delete %[1]s", furtherLink))
	}
}

// reloadWith repeats a reload that meets an election. keepalived may have stopped for a missing interface.
func (w *week) reloadWith(edit func(*vrrpFile), machines ...*netlab.Machine) {
	for _, m := range machines {
		w.writeFile(m, edit)
		w.eventually("the reload of "+m.Name, func() error {
			_, err := m.Must(w.ctx, "systemctl reload-or-restart "+w.unitOf(m))
			return err
		})
	}
}

// A siteFault happens to one machine.
type siteFault struct {
	name string
	of   role
	// isCompared means that the fault and its repair may cost no more than under keepalived.
	isCompared    bool
	begin, repair func(*week, *netlab.Machine)
}

var (
	deadService = &siteFault{name: "its service dies", of: theOwner,
		begin:  func(w *week, _ *netlab.Machine) { w.crashService() },
		repair: func(w *week, m *netlab.Machine) { w.run(m, "systemctl restart "+w.kind.service()) }}
	powerLoss = &siteFault{name: "power loss", of: theOwner,
		begin: func(w *week, m *netlab.Machine) { must(w.t, m.LosePower()) }, repair: (*week).boot}
	cleanReboot = &siteFault{name: "reboot", of: theOwner,
		begin: func(w *week, m *netlab.Machine) { must(w.t, m.Shutdown(w.ctx)) }, repair: (*week).boot}
	pulledCable = cableFault("cable", netlab.Front)
	secondCable = cableFault("second cable", netlab.Peer).compared()
	// deadPort shows on which LAN the heartbeats travel. No draw has it.
	deadPort = &siteFault{name: "its switch port stops forwarding", of: theOwner, isCompared: true,
		begin:  func(w *week, m *netlab.Machine) { must(w.t, w.lab.Isolate(m.Host, netlab.Front)) },
		repair: func(w *week, _ *netlab.Machine) { must(w.t, w.lab.Heal()) }}

	standbysCable, standbysSecondCable = pulledCable.ofStandby(), secondCable.ofStandby()
	standbysReboot, standbysPowerLoss  = cleanReboot.ofStandby(), powerLoss.ofStandby()

	// siteFaults follow a chore that the seed draws.
	siteFaults = []*siteFault{deadService, powerLoss, pulledCable, cleanReboot}
)

// plainFaults returns the faults that a site meets without a chore.
func (k *siteKind) plainFaults() []*siteFault {
	faults := []*siteFault{standbysCable, standbysReboot, standbysPowerLoss}
	if k.lab.PeerNetwork {
		faults = append(faults, standbysSecondCable, secondCable)
	}
	return faults
}

func cableFault(name string, card netlab.Network) *siteFault {
	return &siteFault{name: name, of: theOwner,
		begin:  func(w *week, m *netlab.Machine) { must(w.t, w.lab.LinkDown(m.Host, card)) },
		repair: func(w *week, m *netlab.Machine) { must(w.t, w.lab.LinkUp(m.Host, card)) }}
}

func (f siteFault) compared() *siteFault {
	f.isCompared = true
	return &f
}

func (f siteFault) ofStandby() *siteFault {
	f.name, f.of = "the standby's "+f.name, theStandby
	return f.compared()
}
