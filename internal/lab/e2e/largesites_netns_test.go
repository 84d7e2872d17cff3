//go:build nightly

package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This file restarts and migrates the largest sites that a cluster can have.

// A largeSite has many instances on one interface.
type largeSite struct {
	instances, addresses int
	// split means that lb2 has the higher priority in every second instance, and that each instance is an ownership group.
	split bool
	// hookless leaves out the hooks, for which migrate would keep keepalived's long timeout.
	hookless bool
}

var largeSites = map[string]largeSite{
	"4000 addresses": {instances: 250, addresses: 16},
	"64 groups":      {instances: state.MaxGroups, addresses: 2, split: true},
}

func (largeSite) address(instance, n int) netip.Addr {
	return netip.AddrFrom4([4]byte{198, 18, byte(instance), byte(n + 1)})
}

// owner returns the index of the machine that is preferred for an instance.
func (s largeSite) owner(instance int) int {
	if s.split {
		return instance % 2
	}
	return 0
}

// conf returns the instances of the machine with an index.
func (s largeSite) conf(machine int) string {
	var b strings.Builder
	b.WriteString("global_defs {\nscript_user root\n}\n")
	for i := range s.instances {
		priority := 100
		if s.owner(i) == machine {
			priority = 150
		}
		fmt.Fprintf(&b, "vrrp_instance VI_%d {\ninterface eth0\nvirtual_router_id %[1]d\npriority %d\nadvert_int 1\n", i+1, priority)
		if !s.hookless {
			b.WriteString("notify /root/count\n")
		}
		b.WriteString("virtual_ipaddress {\n")
		for n := range s.addresses {
			fmt.Fprintln(&b, s.address(i, n))
		}
		b.WriteString("}\n}\n")
	}
	return b.String()
}

// boot returns a pair with HAProxy and the default timeout, on which neither program runs yet.
// The test is not parallel: at real-time priority, the start of such a site takes both processors from another test's daemons.
func (s largeSite) boot(t *testing.T) (f *fleet, lb1, lb2 *netlab.Machine) {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	f = bootFleet(t, netlab.Options{Nodes: 2})
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.install()
	f.runAll("sed -i '/^raft {/a guard_pin_dir /sys/fs/bpf/raftvip' " + ownFile)
	f.installCounters()
	f.startBalancers()
	_, err := f.lab.Client(0).Exec(f.ctx, "ip", "route", "add", "198.18.0.0/16", "dev", "eth0")
	must(t, err)
	t.Cleanup(func() {
		for _, m := range f.machines {
			if t.Failed() {
				journal, err := m.Must(context.WithoutCancel(f.ctx), "journalctl --no-pager -o short-precise -u raftvip | grep -v -e hook= -e Entering -e 'addresses added' | cut -c 8-300 | tail -n 100")
				t.Log(m.Name, err, journal)
			}
		}
	})
	return f, f.machines[0], f.machines[1]
}

// awaitAddresses waits until each machine has as many addresses as it is preferred for, and has run its hooks.
func (s largeSite) awaitAddresses(f *fleet) {
	f.t.Helper()
	want := make([]int, len(f.machines))
	for i := range s.instances {
		want[s.owner(i)] += s.addresses
	}
	for i, m := range f.machines {
		f.prints(m, "echo has $(ip -o -4 address | grep -c ' 198.18.') addresses", fmt.Sprintf("has %d addresses", want[i]))
		f.prints(m, "sleep 1; test -e /root/hooks || echo quiet; rm -f /root/hooks", "quiet")
	}
}

// clients use the first and the last address of the site.
func (s largeSite) clients(f *fleet) []openClient {
	last := s.instances - 1
	return append(f.webClients(s.address(0, 0), f.machines[s.owner(0)]), f.webClients(s.address(last, s.addresses-1), f.machines[s.owner(last)])...)
}

func (s largeSite) startRaftvip(f *fleet) {
	for i, m := range f.machines {
		must(f.t, m.WriteFile(ownFile, f.run(m, "cat "+ownFile)+s.conf(i), 0o640))
	}
	if s.split {
		f.runAll("sed -i '/^raft {/a ownership separate' " + ownFile)
	}
	f.run(f.machines[1], joinCommand.FindString(f.run(f.machines[0], "raftvip init --now"))+" --now")
	f.awaitHealthyPair()
	s.awaitAddresses(f)
}

func (s largeSite) startKeepalived(f *fleet) {
	for i, m := range f.machines {
		must(f.t, m.WriteFile(keepalivedFile, s.conf(i), 0o644))
	}
	f.runAll("systemctl enable --now keepalived")
	s.awaitAddresses(f)
}

func TestRestartCaseOfALargeSite(t *testing.T) {
	for name, s := range largeSites {
		t.Run(name, func(t *testing.T) {
			f, lb1, _ := s.boot(t)
			s.startRaftvip(f)
			// Both daemons take the processors from HAProxy for about a second. undisturbed measures that stall, and judges the wait by it.
			f.slowAnswer = 5 * time.Second
			began := time.Now()
			f.inPlace("the restart", s.clients(f), func() {
				f.run(lb1, restartRaftvip)
				time.Sleep(2 * inplace.Timeout)
			})
			f.wantRestart(lb1, wasContinued)
			f.wantNoUpset(fmt.Sprintf("--since @%d", began.Unix()))
			f.tells(lb1, "journalctl --no-pager -o short-precise -u raftvip | grep -e 'in place' -e 'last process' -e 'next process' -e Started | cut -c 1-200")
			f.awaitHealthyPair()
			s.awaitAddresses(f)
		})
	}
}

func TestMigrationCaseInPlaceOfALargeSite(t *testing.T) {
	for name, s := range largeSites {
		t.Run(name, func(t *testing.T) {
			f, _, _ := s.boot(t)
			s.startKeepalived(f)
			// Requests can wait for a second at these sizes, so the clients only show that their connections last.
			clients := s.clients(f)
			for i := range clients {
				clients[i].every = 0
			}
			f.there(clients, "")
			if s.split {
				f.andBack(clients)
			} else {
				for _, m := range slices.Backward(f.machines) {
					f.says(m, "raftvip migrate --undo --allow-move", "because with more than 1000 addresses")
				}
			}
			s.awaitAddresses(f)
		})
	}
}

func TestMigrationCaseInPlaceOfALargeSiteOnOneProcessor(t *testing.T) {
	s := largeSite{instances: 250, addresses: 16, hookless: true}
	f, _, _ := s.boot(t)
	for i, m := range f.machines {
		must(t, m.UseProcessor(i%runtime.NumCPU()))
	}
	s.startKeepalived(f)
	clients := s.clients(f)
	for i := range clients {
		clients[i].every = 0
	}
	f.there(clients, "")
	s.awaitAddresses(f)
	f.wantNoUpset("")
}

// wantNoUpset fails if a daemon has logged that it fell behind. filter has options of journalctl.
func (f *fleet) wantNoUpset(filter string) {
	f.t.Helper()
	const upsets = "the lease has (returned|expired)|raising heartbeat_timeout|cannot speak VRRP"
	for _, m := range f.machines {
		if lines := f.run(m, "journalctl -u raftvip "+filter+" | grep -E -m 3 '"+upsets+"' | cut -c 1-300"); lines != "" {
			f.t.Errorf("%s has fallen behind:\n%s", m.Name, lines)
		}
	}
}
