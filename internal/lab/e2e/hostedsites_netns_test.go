//go:build nightly

package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A hostedRun plays the events with one program, and records what the client saw.
type hostedRun struct {
	*hostedSite
	unit    string
	hooked  bool
	results []hostedResult
}

type hostedResult struct {
	event          string
	gap            time.Duration
	server, wanted string
	// excuse is what raftvip may cost beyond keepalived's gap and a second; docs/known-issues.md has those cases.
	excuse time.Duration
}

func (r hostedResult) String() string {
	if r.server != r.wanted {
		return fmt.Sprintf("%.1f s, then %s serves", r.gap.Seconds(), r.server)
	}
	return fmt.Sprintf("%.1f s", r.gap.Seconds())
}

// measure watches the steps, and so many seconds after them.
func (r *hostedRun) measure(event string, wanted *netlab.Machine, seconds time.Duration, steps func()) {
	gap := r.gapDuring(func() { steps(); time.Sleep(seconds * time.Second) })
	r.results = append(r.results, hostedResult{event: event, gap: gap, server: r.servedBy(), wanted: wanted.Name})
}

func (r *hostedRun) excuse(d time.Duration) { r.results[len(r.results)-1].excuse = d }

// settle brings the site back to lb1. Only keepalived needs an operator at the provider for that.
func (r *hostedRun) settle() {
	if r.unit == "raftvip" {
		r.awaitServer(r.lb1)
		r.awaitHealthyPair()
	} else if time.Sleep(6 * time.Second); r.hooked {
		must(r.t, r.provider.deliver(r.lb1.Name))
	}
	r.awaitServer(r.lb1)
	time.Sleep(2 * time.Second)
	if !r.hooked {
		time.Sleep(4 * time.Second) // OSPF originates a route at most every 5 s
	}
}

func (r *hostedRun) machinesFail() {
	r.measure("the owner loses power", r.lb2, 8, func() { must(r.t, r.lb1.LosePower()) })
	r.measure("the survivor reboots", r.lb2, 10, func() { must(r.t, r.lb2.Shutdown(r.ctx)); r.boot(1) })
	r.excuse(3 * time.Second)
	r.boot(0)
	r.settle()
	r.measure("the standby loses power", r.lb1, 6, func() { must(r.t, r.lb2.LosePower()) })
	r.boot(1)
	r.settle()
	r.measure("the owner reboots", r.lb1, 3, func() {
		must(r.t, r.lb1.Shutdown(r.ctx))
		time.Sleep(3 * time.Second)
		r.boot(0)
		r.awaitServer(r.lb1)
	})
	r.settle()
}

func (r *hostedRun) programsFail() {
	r.measure("the service dies", r.lb2, 5, func() { r.run(r.lb1, "systemctl stop haproxy") })
	r.run(r.lb1, "systemctl start haproxy")
	r.settle()
	r.measure("the daemon stops", r.lb2, 5, func() { r.run(r.lb1, "systemctl stop "+r.unit) })
	r.run(r.lb1, "systemctl start "+r.unit)
	r.settle()
}

func (r *hostedRun) networkFails() {
	var repair func()
	r.measure("a split", r.lb2, 7, func() { repair = r.split() })
	if !r.hooked { // the router has a route to each owner
		r.results = r.results[:len(r.results)-1]
	}
	r.measure("the split heals", r.lb1, 7, repair)
	r.settle()
	r.measure("the owner's uplink fails", r.lb2, 9, func() { repair = r.cutUplink(r.lb1) })
	r.measure("that uplink returns", r.lb1, 9, repair)
	r.settle()
	cutStandby := func() { repair := r.cutUplink(r.lb2); time.Sleep(7 * time.Second); repair() }
	r.run(r.lb2, "touch /run/once")
	r.measure("the standby's uplink fails, and returns", r.lb1, 6, cutStandby)
	r.run(r.lb2, "rm /run/once")
	r.settle()
	if r.hooked {
		r.measure("the same, and its hook retries", r.lb1, 8, cutStandby)
		r.settle()
	}
}

func (r *hostedRun) providerFails() {
	r.provider.takes.Store(int64(6 * time.Second))
	r.measure("the service dies, and the API needs 6 s", r.lb2, 10, func() { r.run(r.lb1, "systemctl stop haproxy") })
	r.provider.takes.Store(int64(time.Second))
	r.run(r.lb1, "systemctl start haproxy")
	r.settle()
	r.measure("the service dies, and the API fails for 4 s", r.lb2, 5, func() {
		r.provider.fails.Store(true)
		defer r.provider.fails.Store(false)
		r.run(r.lb1, "systemctl stop haproxy; sleep 4")
	})
	r.excuse(2 * time.Second) // chance decides which of the hook's retries is the first to succeed
	r.run(r.lb1, "systemctl start haproxy")
}

func (r *hostedRun) play() []hostedResult {
	for _, events := range []func(){r.settle, r.networkFails, r.machinesFail, r.programsFail} {
		events()
	}
	if r.hooked {
		r.providerFails()
		r.settle()
	}
	return r.results
}

const ospfProtocol = `protocol device { scan time 1; }
protocol ospf v2 {
    ipv4 { import all; export where source = RTS_DEVICE; };
    area 0 { interface "eth0" { type ptp; hello 1; dead 3; retransmit 2; }; };
}
`

// startOSPF has each server export the failover address wherever it appears.
func (s *hostedSite) startOSPF() {
	for i, m := range s.machines {
		direct := fmt.Sprintf("router id %v;\nprotocol direct { ipv4 { import where net = %v/32; }; }\n", s.servers[i], s.failover)
		must(s.t, m.WriteFile("/etc/bird/bird.conf", direct+ospfProtocol, 0o644))
		s.run(m, "systemctl enable bird; systemctl restart bird")
	}
	kernel := fmt.Sprintf("router id %v;\nprotocol kernel { ipv4 { export where net = %v/32; }; }\n", s.gateways[0], s.failover)
	get[*netlab.Proc](s.t)(s.lab.StartBIRD(s.router, kernel+ospfProtocol))
}

// TestHostedSites plays the same events under keepalived and after the migration. Run it with -v for the table.
func TestHostedSites(t *testing.T) {
	t.Parallel()
	withHook := func(s *hostedSite) { s.startKeepalivedWith("eth0", s.servers, s.addressOn("eth0")+masterHook) }
	for _, site := range []struct {
		name    string
		network hostedNetwork
		hooked  bool
		start   func(*hostedSite)
	}{
		{"no address", hostedIPv4, true, func(s *hostedSite) {
			s.alsoAtBoot = func(server int) { must(s.t, s.machines[server].Host.AddAddr(s.failover)) }
			s.alsoAtBoot(0)
			s.alsoAtBoot(1)
			s.startKeepalivedWith("eth0", s.servers, masterHook)
		}},
		{"failover address", hostedIPv4, true, withHook},
		{"IPv6", hostedIPv6, true, withHook},
		{"OSPF", hostedIPv4, false, func(s *hostedSite) {
			s.startOSPF()
			s.startKeepalivedWith("eth0", s.servers, s.addressOn("eth0"))
		}},
		{"tunnel", hostedIPv4, true, func(s *hostedSite) {
			stops := [2]func(){s.startTunnel(0), s.startTunnel(1)}
			s.alsoAtBoot = func(server int) { stops[server](); stops[server] = s.startTunnel(server) }
			s.startKeepalivedWith("tun0", tunnelEnds, s.addressOn("eth0")+masterHook)
		}},
	} {
		t.Run(site.name, func(t *testing.T) {
			s := newHostedSite(t, site.network, netlab.Options{})
			site.start(s)
			theirs := (&hostedRun{hostedSite: s, unit: "keepalived", hooked: site.hooked}).play()
			s.migrateToRouted()
			ours := (&hostedRun{hostedSite: s, unit: "raftvip", hooked: site.hooked}).play()
			table := []string{"event | keepalived | raftvip"}
			for i, got := range ours {
				table = append(table, fmt.Sprintf("%s | %v | %v", got.event, theirs[i], got))
				if got.server != got.wanted || got.gap > theirs[i].gap+time.Second+got.excuse {
					t.Errorf("%s: raftvip costs %v, and keepalived %v", got.event, got, theirs[i])
				}
			}
			t.Log("\n" + strings.Join(table, "\n"))
		})
	}
}
