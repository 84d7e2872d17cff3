//go:build nightly

package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/testutil/slips"
)

// A slipSite is a slips.Site with the real keepalived.
type slipSite struct {
	*fleet
	vip netip.Addr
}

// newSlipSite writes keepalived's files, and starts nothing. more are further lines of the instance.
func newSlipSite(t *testing.T, layout slips.Layout, six bool, more ...string) slipSite {
	s := slipSite{newFleet(t, layout.Machines), documentedVIP}
	must(t, s.lab.RouteVia(s.ctx, s.lab.Client(0)))
	// Generators and SysV scripts would take most of the processor time of each "systemctl enable".
	s.runAll("rm -f /etc/init.d/keepalived /usr/lib/systemd/system-generators/*")
	s.installPatient()
	if six {
		s.vip = s.lab.VIP6(100)
	}
	for i, m := range s.machines {
		in := Instance{Name: "VI_1", VRID: 51, Priority: 150 - 10*i, AdvertInt: "0.5", Version: 3, VIPs: []netip.Addr{s.vip}, More: slices.Clone(more)}
		if layout.Unicast {
			in.More = append(in.More, "unicast_peer {")
			for _, peer := range slices.Delete(slices.Clone(s.machines), i, i+1) {
				in.More = append(in.More, peer.Host.Addr4(netlab.Front).String())
			}
			in.More = append(in.More, "}")
		}
		must(t, m.WriteFile(keepalivedFile, in.Conf(), 0o644))
	}
	return s
}

// reset returns to a site that only keepalived has served.
func (s slipSite) reset() {
	s.runAll("systemctl stop --no-block raftvip")
	s.runAll(`systemctl stop raftvip && rm -rf /var/lib/raftvip* /etc/raftvip/migrated.conf /etc/systemd/system/keepalived.service.d &&
		systemctl disable --no-reload raftvip && systemctl enable keepalived && systemctl reset-failed && systemctl start keepalived`)
	s.waitOwner(s.vip, s.machines[slips.Master])
}

func (s slipSite) Run(machine int, line string) slips.Result {
	o := get[netlab.Output](s.t)(s.machines[machine].Run(s.ctx, "{ "+line+"; } 2>&1"))
	return slips.Result{Text: o.Stdout, Failed: o.Code != 0}
}

func (s slipSite) Interrupt(machine int, line, text string) slips.Result {
	const script = `rm -f /run/said && mkfifo /run/said && { %s >/run/said 2>&1 & }; pid=$!; sent=
		while IFS= read -r said; do echo "$said"; case $sent$said in sent*) ;; *"%s"*) kill -INT $pid; sent=sent;; esac; done </run/said; wait $pid`
	return s.Run(machine, fmt.Sprintf(script, line, text))
}

func (s slipSite) Expired(machine int, line string) string {
	brief := get[Ticket](s.t)(TicketFrom(s.run(s.machines[machine], "raftvip token create --ttl 1s")))
	time.Sleep(2 * time.Second)
	token, _, _ := strings.Cut(get[Ticket](s.t)(TicketFrom(line)).Token, "+")
	return strings.Replace(line, token, brief.Token, 1)
}

func (s slipSite) MachineAt(address string) int {
	return slices.IndexFunc(s.machines, func(m *netlab.Machine) bool { return m.Host.Addr4(netlab.Front).String() == address })
}

func (s slipSite) Answering() (all []int) {
	for _, name := range get[[]string](s.t)(s.lab.Owners(s.vip)) {
		all = append(all, slices.IndexFunc(s.machines, func(m *netlab.Machine) bool { return m.Host.Name() == name }))
	}
	return all
}

func (s slipSite) Keepaliveds() (all []int) {
	for i := range s.machines {
		if !s.Run(i, "systemctl is-active keepalived || systemctl is-enabled keepalived").Failed {
			all = append(all, i)
		}
	}
	return all
}

func (s slipSite) Voters(machine int) int {
	return strings.Count(s.Run(machine, "raftvip status --json").Text, `"role": "voter"`)
}

// served fails the test if a client is without service for longer than the table allows.
func (s slipSite) served(steps func()) { s.costsAtMost(15*time.Second, "the migration", s.vip, steps) }

func TestMigrationSlips(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	for _, layout := range slips.Layouts {
		t.Run(layout.String(), func(t *testing.T) {
			site := newSlipSite(t, layout, false)
			for _, slip := range slips.All(layout) {
				t.Run(slip.Name, func(t *testing.T) {
					cell := *site.fleet
					cell.t, cell.ctx = t, bounded(t, 5*time.Minute)
					s := slipSite{&cell, site.vip}
					s.reset()
					s.served(func() { slip.Play(t, s, layout) })
				})
			}
		})
	}
}

// The watch hears a third machine where no address conflict would name it.
func TestMigrationCaseOfASilentBackup(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	for name, more := range map[string]string{"IPv6": "nopreempt", "a virtual MAC": "use_vmac"} {
		t.Run(name, func(t *testing.T) {
			s := newSlipSite(t, slips.Layout{Machines: 3}, name == "IPv6", more)
			s.startKeepalived(s.vip)
			s.served(func() {
				line := joinCommand.FindString(s.run(s.machines[slips.Backup], "raftvip migrate"))
				line = joinCommand.FindString(s.says(s.machines[slips.Master], line, "has become a second VRRP master"))
				s.says(s.machines[slips.Third], line, "The migration is complete")
			})
			if got := s.Voters(slips.Third); got != 3 {
				t.Errorf("the cluster has %d voters; want 3", got)
			}
		})
	}
}

// The third machine is off during the migration, and then becomes a second master.
func TestMigrationCaseOfAMachineLeftBehind(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	for name, printsLine := range map[string]string{"the line of migrate": "raftvip migrate", "a plain token": "raftvip token create | sed s/join/migrate/"} {
		t.Run(name, func(t *testing.T) {
			s := newSlipSite(t, slips.Layout{Machines: 3}, false)
			backup, third := s.machines[slips.Backup], s.machines[slips.Third]
			s.startKeepalived(s.vip)
			s.run(third, "systemctl stop keepalived")
			s.says(s.machines[slips.Master], joinCommand.FindString(s.run(backup, "raftvip migrate")), "The migration is complete")
			s.run(third, "systemctl start keepalived")
			s.eventually("two machines to answer", func() error {
				if len(s.Answering()) < 2 {
					return errors.New("one answers")
				}
				return nil
			})
			s.served(func() {
				s.says(third, joinCommand.FindString(s.says(backup, printsLine, "echo ")), "The migration is complete")
			})
			s.waitOwner(s.vip, s.machines...)
		})
	}
}
