//go:build nightly

package e2e

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// newCountedPair returns a pair under keepalived, with HAProxy and hooks that are counted. lines complete the instance.
func newCountedPair(t *testing.T, globals string, lines ...string) (f *fleet, lb1, lb2 *netlab.Machine) {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 = newPairFleet(t)
	f.installCounters()
	f.startBalancers()
	f.keepalivedPair(documentedVIP, countedGlobals+"\n"+globals, slices.Concat(countedHooks, lines)...)
	return f, lb1, lb2
}

// thereAndBack migrates in the opposite order of the machines, and undoes that in their order.
func (f *fleet) thereAndBack(clients []openClient, flags string) {
	f.t.Helper()
	f.there(clients, flags)
	f.andBack(clients)
}

func (f *fleet) there(clients []openClient, flags string) {
	f.t.Helper()
	f.inPlace("the migration", clients, func() {
		line := "raftvip migrate " + flags
		for i, m := range slices.Backward(f.machines) {
			if i > 0 && i < len(f.machines)-1 {
				line += " --keep-vrrp"
			}
			if said := f.tells(m, line); i > 0 {
				line = nextLine(said)
			}
		}
		time.Sleep(5 * time.Second) // a preemption would come now
	})
	f.wantNoMoveInHistory(f.machines[0])
	f.runAll("systemctl is-enabled raftvip && ! pgrep -x 'keepalived|hapee-vrrp' && systemctl is-active raftvip")
	if flags == "--keep-name" {
		f.runAll(`systemctl daemon-reload && pid=$(pgrep -f '^/usr/sbin/raftvip run') && grep raftvip.service /proc/$pid/cgroup &&
			systemctl show -p Names -p MainPID raftvip | xargs | grep "MainPID=$pid " | grep -e keepalived -e hapee && cat /run/keepalived.pid /run/hapee*/*.pid | grep -x $pid`)
	}
}

func (f *fleet) andBack(clients []openClient) {
	f.t.Helper()
	f.inPlace("the way back", clients, func() {
		for _, m := range f.machines {
			f.tells(m, "raftvip migrate --undo")
		}
		time.Sleep(5 * time.Second)
	})
	f.wantNoTrace()
}

// wantNoTrace checks that neither command has left a mount or a file that lasts until the next boot.
func (f *fleet) wantNoTrace() {
	f.t.Helper()
	f.runAll("! grep -e keepalived.conf -e hapee-vrrp.cfg /proc/1/mountinfo && ! find /run/raftvip* /run/systemd/system | grep -e migrate -e undo -e in-place -e placeholder")
}

func TestMigrationCaseInPlaceOfOrdinaryFiles(t *testing.T) {
	for name, c := range map[string]struct{ globals, flags, before string }{
		"equal priorities":          {before: "sed -i 's/priority .*/priority 100/'"},
		"the address owner":         {before: "sed -i 's/priority 150/priority 255/'"},
		"a master that is the less": {before: "sed -i 's/priority 150/priority 50/; /^vrrp_instance/a nopreempt'"},
		"a start-up delay":          {globals: "vrrp_startup_delay 6"},
		"the kept name":             {flags: "--keep-name"},
	} {
		t.Run(name, func(t *testing.T) {
			f, lb1, _ := newCountedPair(t, c.globals)
			if c.before != "" {
				f.runAll(c.before + " " + keepalivedFile)
			}
			f.startMasterFirst(documentedVIP)
			time.Sleep(8 * time.Second) // the backup's delay
			f.forgetHooks()
			f.thereAndBack(f.webClients(documentedVIP, lb1), c.flags)
			f.runAll("kill -0 $(cat /run/keepalived.pid)")
		})
	}
}

func TestMigrationCaseInPlaceOfHAProxyEnterprise(t *testing.T) {
	f, lb1, lb2 := newCountedPair(t, "")
	for _, m := range f.machines {
		must(t, m.WriteFile("/usr/lib/systemd/system/hapee-extras-vrrp.service", hapeeUnit, 0o644))
	}
	f.runAll("cp /usr/sbin/keepalived /usr/local/sbin/hapee-vrrp && install -D " + keepalivedFile + " " + hapeeFile + " -m 644")
	f.run(lb1, "systemctl enable --now hapee-extras-vrrp")
	f.waitOwner(documentedVIP, lb1)
	f.run(lb2, "systemctl enable --now hapee-extras-vrrp")
	f.forgetHooks()
	f.thereAndBack(f.webClients(documentedVIP, lb1), "--keep-name")
}

func TestMigrationCaseInPlaceOfThreeMachines(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 3)
	f.installPatient()
	f.installCounters()
	f.startBalancers()
	f.keepalivedPair(documentedVIP, countedGlobals, countedHooks...)
	f.startMasterFirst(documentedVIP)
	f.thereAndBack(f.webClients(documentedVIP, f.machines[0]), "")
}

// Each machine is the master of one instance, and in fault in the other.
func TestMigrationCaseInPlaceOfRoles(t *testing.T) {
	f, lb1, lb2 := newCountedPair(t, "")
	file := "global_defs {\n" + countedGlobals + "\n}\n" + roleInstance("primary", documentedVIP) + roleInstance("replica", readersVIP)
	for _, m := range f.machines {
		must(t, m.WriteFile(keepalivedFile, strings.ReplaceAll(file, "interface eth0\n", "interface eth0\nnotify /root/count\n"), 0o644))
	}
	f.run(lb1, "touch /run/primary")
	f.run(lb2, "touch /run/replica")
	f.startMasterFirst(documentedVIP)
	f.waitOwner(readersVIP, lb2)
	f.forgetHooks()
	f.thereAndBack(append(f.webClients(documentedVIP, lb1), f.webClients(readersVIP, lb2)...), "")
}

func TestMigrationCaseInPlaceOfAMasterOnEachMachine(t *testing.T) {
	f, lb1, lb2 := newCountedPair(t, "")
	for i, m := range f.machines {
		other := Instance{Name: "VI_2", VRID: 52, Priority: 100 + 50*i, AdvertInt: "1", VIPs: []netip.Addr{readersVIP}, More: countedHooks}
		must(t, m.WriteFile(keepalivedFile, f.run(m, "cat "+keepalivedFile)+other.Conf(), 0o644))
	}
	f.startMasterFirst(documentedVIP)
	f.waitOwner(readersVIP, lb2)
	f.forgetHooks()
	f.thereAndBack(append(f.webClients(documentedVIP, lb1), f.webClients(readersVIP, lb2)...), "")
}

func TestMigrationCaseInPlaceOfProgramsOfHooks(t *testing.T) {
	const pidOfApp = "pgrep -xf '(/usr)?(/bin/)?sleep 777'"
	t.Run("left behind", func(t *testing.T) {
		f, lb1, _ := newCountedPair(t, "", `notify_master "/usr/bin/sh -c 'setsid sleep 777 & sleep 778 &'"`)
		f.startMasterFirst(documentedVIP)
		before := f.run(lb1, pidOfApp+"; pgrep -xf 'sleep 778'")
		f.thereAndBack(f.webClients(documentedVIP, lb1), "")
		if after := f.run(lb1, pidOfApp+"; pgrep -xf 'sleep 778'"); after != before {
			t.Errorf("the programs are the processes %q, want %q as before", after, before)
		}
	})
	t.Run("a child of the hook", func(t *testing.T) {
		f, lb1, lb2 := newCountedPair(t, "", `notify_master "/usr/bin/sh -c 'sleep 777; true'"`)
		f.run(lb1, "sed -i '/^ *notify /d' "+keepalivedFile)
		f.startMasterFirst(documentedVIP)
		before := f.run(lb1, pidOfApp)
		f.says(lb1, f.migrateFirst(lb2), "raftvip runs it again")
		time.Sleep(2 * operatorsPause)
		if after := f.run(lb1, pidOfApp); after != before {
			t.Fatalf("the program is the processes %q, want only %q", after, before)
		}
		f.run(lb1, "kill "+before)
		f.prints(lb1, "test $("+pidOfApp+") != "+strings.TrimSpace(before)+" && echo again", "again")
	})
	for name, hook := range map[string]string{"the hook itself": "/usr/bin/sleep 777", "after an exec": "/usr/bin/sh -c 'exec sleep 777'"} {
		t.Run(name, func(t *testing.T) {
			f, lb1, lb2 := newCountedPair(t, "", `notify_master "`+hook+`"`)
			f.run(lb1, "sed -i '/^ *notify /d' "+keepalivedFile) // it would wait for the program
			f.startMasterFirst(documentedVIP)
			before := f.run(lb1, pidOfApp)
			f.inPlace("the migration", f.webClients(documentedVIP, lb1), func() { f.says(lb1, f.migrateFirst(lb2), "raftvip runs it again") })
			if after := f.run(lb1, pidOfApp); after == before || len(strings.Fields(after)) != 1 {
				t.Errorf("the program is the process %q, want one other than %q", after, before)
			}
			f.says(lb1, "raftvip migrate --undo --dry-run", "notify_master of VI_1 still runs")
		})
	}
}

// signalAt returns a line that sends a signal to a command as soon as that has printed a text.
func signalAt(line, text, signal string) string {
	input, command, piped := strings.Cut(line, "| ")
	if !piped {
		input, command = "true", line
	}
	return fmt.Sprintf(`rm -f /root/said; touch /root/said; %s | env --default-signal %s >/root/said 2>&1 &
		until grep -q %q /root/said || ! kill -0 $!; do sleep 0.005; done; kill -%s $!; [ %[4]s = STOP ] || wait $!; cat /root/said; grep -q %[3]q /root/said`, input, command, text, signal)
}

var migrationSteps = []string{
	"starting raftvip beside", "is a full member, and", "may serve what", "without its scripts", "has taken over from", "disabling keepalived", "watching for",
}

func TestMigrationCaseInPlaceOfAKilledCommand(t *testing.T) {
	for _, flags := range []string{"", "--keep-name"} {
		for _, signal := range []string{"KILL", "INT"} {
			t.Run(signal+flags, func(t *testing.T) {
				f, lb1, lb2 := newCountedPair(t, "")
				f.startMasterFirst(documentedVIP)
				clients := f.webClients(documentedVIP, lb1)
				f.inPlace("the migration", clients, func() {
					f.tells(lb2, signalAt("raftvip migrate "+flags, "is a full member, and", signal))
					line := nextLine(f.tells(lb2, "raftvip migrate "+flags))
					for _, step := range migrationSteps {
						f.tells(lb1, signalAt(line, step, signal)+" || true") // a repetition leaves out the finished steps
					}
					f.says(lb1, line, "The migration is complete")
					f.awaitHealthyPair()
				})
				f.wantNoTrace()
			})
		}
	}
}

// Nobody repeats the command, and keepalived fails later.
func TestMigrationCaseInPlaceOfAnAbandonedMigration(t *testing.T) {
	f, lb1, lb2 := newCountedPair(t, "")
	f.startMasterFirst(documentedVIP)
	var line string
	f.inPlace("half a migration", f.webClients(documentedVIP, lb1), func() {
		line = f.migrateFirst(lb2)
		f.tells(lb1, signalAt(line, "may serve what", "KILL"))
		time.Sleep(8 * time.Second)
		f.run(lb1, "kill -9 $(systemctl show --value --property MainPID raftvip) && sleep 5")
		f.says(lb1, "raftvip status || true", `repeat the "raftvip migrate" command`)
		f.tells(lb2, "raftvip status || true")
	})
	f.servesThrough("a stop of keepalived", 2*time.Second, func() { f.run(lb1, "systemctl stop keepalived"); f.awaitPageFrom(lb2) })
	f.says(lb1, line, "The migration is complete")
	f.awaitPageFrom(lb1)
}

func TestMigrationCaseInPlaceOfADaemonThatCannotStart(t *testing.T) {
	f, lb1, lb2 := newCountedPair(t, "")
	f.startMasterFirst(documentedVIP)
	must(t, lb1.WriteFile("/run/systemd/system/raftvip.service.d/broken.conf", "[Service]\nExecStartPre=/bin/false\n", 0o644))
	f.inPlace("a failed migration", f.webClients(documentedVIP, lb1), func() {
		f.run(lb1, "systemctl daemon-reload")
		f.refuses(lb1, f.migrateFirst(lb2), "has not been disturbed", "raftvip node remove")
		f.run(lb1, "rm /run/systemd/system/raftvip.service.d/broken.conf && systemctl daemon-reload")
		f.run(lb2, "raftvip node remove lb1")
		f.says(lb1, f.migrateFirst(lb2), "The migration is complete")
	})
}

func TestMigrationCaseInPlaceOfAKilledUndo(t *testing.T) {
	for _, step := range []string{"without its hooks", "has reached raftvip", "leaving the addresses", "leaving the cluster", "stopping raftvip"} {
		t.Run(step, func(t *testing.T) {
			f, lb1, _ := newCountedPair(t, "")
			f.startMasterFirst(documentedVIP)
			f.migrateBoth("")
			f.undisturbed("the way back", f.webClients(documentedVIP, lb1), func() {
				f.tells(lb1, signalAt("raftvip migrate --undo", step, "KILL"))
				time.Sleep(3 * time.Second)
				if step == "without its hooks" { // a slow keepalived has yet to delete the address
					f.run(lb1, "ip route show table all | grep '^local "+documentedVIP.String()+" dev lo'")
				}
				time.Sleep(3 * time.Second)
				f.run(lb1, "! grep keepalived.conf /proc/1/mountinfo")
				// Only its own file makes keepalived start a FIFO's script.
				f.run(lb1, "! systemctl is-active keepalived || grep -l keepalived.service $(pgrep -f '^/bin/sh /root/reader' | sed 's,.*,/proc/&/cgroup,')")
				f.says(lb1, "raftvip migrate --undo", "runs again")
				time.Sleep(5 * time.Second)
			})
			f.wantNoTrace()
			f.run(lb1, endKeepalived)
			f.prints(lb1, "cat /root/hooks", "ran stop")
		})
	}
}

// vrrpTakeover is the master-down interval of a backup with priority 100, with time for its hook.
const vrrpTakeover = 3610*time.Millisecond + time.Second

// stepOfPairing begins the moment in which a new pair has no third voter yet. docs/known-issues.md has that limit.
const stepOfPairing = "is a full member, and"

func TestMigrationCaseInPlaceOfAPowerLoss(t *testing.T) {
	for _, step := range migrationSteps {
		t.Run(step, func(t *testing.T) {
			f, lb1, lb2 := newCountedPair(t, "")
			f.startMasterFirst(documentedVIP)
			f.runAll("systemctl enable haproxy")
			line := f.migrateFirst(lb2)
			f.tells(lb1, signalAt(line, step, "STOP"))
			if step == stepOfPairing {
				must(t, lb1.LosePower())
			} else {
				f.servesThrough("the power loss", vrrpTakeover, func() {
					must(t, lb1.LosePower())
					f.awaitPageFrom(lb2)
				})
			}
			f.bootAgain(lb1)
			f.awaitPageFrom(lb1)
			f.says(lb1, line, "The migration is complete")
			f.awaitHealthyPair()
			f.awaitPageFrom(lb1)
		})
	}
}

func TestMigrationCaseInPlaceAtASlowProvider(t *testing.T) {
	for _, hasAddress := range []bool{true, false} {
		t.Run(fmt.Sprint("an address: ", hasAddress), func(t *testing.T) {
			s := newHostedSite(t, hostedIPv4, netlab.Options{})
			lines := masterHook + "notify /root/count\n" + s.addressOn("eth0")
			if !hasAddress {
				lines = masterHook + "notify /root/count\n"
				s.runAll(fmt.Sprintf("ip address add %v/32 dev lo", s.failover))
			}
			s.installCounters()
			s.startKeepalivedWith("eth0", s.servers, lines)
			s.forgetHooks()
			s.provider.slowDown(slowMode{takes: 20 * time.Second, moves: 1, reads: 100})
			page := pageClient(dialer{from: s.client, to: s.failover, port: web{}.port()}, s.lb1, 50*time.Millisecond)
			s.inPlace("the migration", []openClient{page}, s.migrateToRouted)
			s.inPlace("the way back", []openClient{page}, func() {
				s.tells(s.lb2, "raftvip migrate --undo")
				s.tells(s.lb1, "raftvip migrate --undo")
				time.Sleep(5 * time.Second)
			})
			if _, asked := s.provider.load(); asked > 0 {
				t.Errorf("the provider got %d requests for a move, want none", asked)
			}
		})
	}
}

func TestMigrationCaseInPlaceOfAPowerLossOnHostedServers(t *testing.T) {
	for _, step := range []string{"test their tie-breaker", "without its scripts", "watching for"} {
		t.Run(step, func(t *testing.T) {
			s := newHostedSite(t, hostedIPv4, netlab.Options{})
			s.startKeepalivedWith("eth0", s.servers, masterHook+s.addressOn("eth0"))
			s.tells(s.lb1, signalAt(s.migrateFirst(s.lb2), step, "STOP"))
			if step == "test their tie-breaker" {
				time.Sleep(5 * time.Second) // past stepOfPairing; the test takes 20 s
			}
			gap := s.gapDuring(func() {
				must(t, s.lb1.PowerOff())
				must(t, s.lab.LinkDown(s.lb1.Host))
				s.awaitServer(s.lb2)
			})
			if t.Log("gap:", gap); gap > vrrpTakeover+time.Duration(s.provider.takes.Load()) {
				t.Errorf("the power loss has cost %v, want no more than under VRRP", gap)
			}
		})
	}
}

// The script starts the service, and stops it when it is told to end.
func TestMigrationCaseInPlaceOfAReaderThatCleansUp(t *testing.T) {
	const reader = `#!/bin/bash
trap 'systemctl stop haproxy; exit' TERM
while read -r kind name state priority; do
	case $state in MASTER) systemctl start haproxy ;; BACKUP | FAULT | STOP) systemctl stop haproxy ;; esac
done <"$1"
`
	f, lb1, lb2 := newCountedPair(t, "")
	for _, m := range f.machines {
		must(t, m.WriteFile("/root/reader", reader, 0o755))
	}
	f.startMasterFirst(documentedVIP)
	f.awaitPageFrom(lb1)
	f.servesThrough("the migration", 2*time.Second, func() { f.says(lb1, f.migrateFirst(lb2), "handles SIGTERM") })
	f.keepsServing(lb1)
	for _, m := range []*netlab.Machine{lb2, lb1} {
		f.says(m, "raftvip migrate --undo --allow-move", "will move")
	}
	f.awaitPageFrom(lb1)
	f.keepsServing(lb1)
}

// wan0 has only the virtual address, and a hook adds the route through it.
func TestMigrationCaseInPlaceOfARouter(t *testing.T) {
	f, lb1, lb2 := newCountedPair(t, "", `notify_master "/usr/bin/ip route replace 198.18.2.0/24 via 198.18.1.9 dev wan0"`,
		"virtual_ipaddress_excluded {", "198.18.1.1/24 dev wan0", "}")
	f.runAll("ip link add wan0 link eth0 type macvlan mode bridge && ip link set wan0 up")
	f.startMasterFirst(documentedVIP)
	f.inPlace("the migration", f.webClients(documentedVIP, lb1), func() { f.migrateBoth("") })
	f.run(lb1, "ip route | grep 198.18.2.0/24")
	for _, m := range []*netlab.Machine{lb2, lb1} {
		f.says(m, "raftvip migrate --undo --allow-move", "removes the routes that a hook has added")
	}
	f.prints(lb1, "ip route", "198.18.2.0/24")
}

func TestMigrationCaseInPlaceOfAFileThatAStartOverwrites(t *testing.T) {
	f, lb1, _ := newCountedPair(t, "}\ntrack_file ready {\nfile /run/unready\ninit_file 1 overwrite", "track_file {", "ready weight 0", "}")
	for _, m := range f.machines {
		f.run(m, "systemctl enable --now keepalived")
		f.prints(m, "grep -q 1 /run/unready && echo 0 >/run/unready && echo cleared", "cleared")
		f.awaitPageFrom(lb1)
	}
	f.forgetHooks()
	f.thereAndBack(f.webClients(documentedVIP, lb1), "")
}

func TestMigrationCaseInPlaceOfAnUndoAfterATransfer(t *testing.T) {
	f, lb1, lb2 := newCountedPair(t, "")
	f.startMasterFirst(documentedVIP)
	f.migrateBoth("")
	f.run(lb1, "raftvip transfer lb2")
	f.awaitPageFrom(lb2)
	f.says(lb1, "raftvip migrate --undo --allow-move", "lb1 has a higher priority than lb2, and will preempt it")
	f.awaitPageFrom(lb1)
	f.forgetHooks()
	f.inPlace("the second undo", f.webClients(documentedVIP, lb1), func() { f.tells(lb2, "raftvip migrate --undo") })
}
