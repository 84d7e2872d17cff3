package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const (
	siteSection = "site"
	// The large site has serviceVIP among its addresses.
	siteInstances, sitePerInstance = 250, 4
	// siteWindows is the measured rest, in multiples of -idle. With -manual it spans Go's periodic collection, which comes every 2 min.
	siteWindows = 6
)

// A siteCost is what one machine of the large site spends at rest.
type siteCost struct {
	Product string `json:"product"`
	Role    string `json:"role"`
	// CPU is in percent of one processor, and Own is the mean RssAnon. Both are sums over the product's units.
	CPU float64 `json:"cpu_percent"`
	Own int64   `json:"rss_anon_bytes"`
}

type siteCosts []siteCost

// largeKeepalived is a pair with many instances and keepalived's default timing.
type largeKeepalived struct {
	byKeepalived
	instances, perInstance int
	// further is a line for each instance.
	further string
}

func (k largeKeepalived) start(ctx context.Context, _ *netlab.Lab, machines []*netlab.Machine) error {
	for i, m := range machines {
		file := k.fileOf(150-50*i, machines[1-i].Host.Addr4(netlab.Front).String())
		err := errors.Join(m.WriteFile(countHook, countScript, 0o755), m.WriteFile("/etc/keepalived/keepalived.conf", file, 0o644))
		if err != nil {
			return err
		}
		if _, err := m.Must(ctx, "systemctl enable keepalived && systemctl restart keepalived"); err != nil {
			return err
		}
	}
	return nil
}

func (k largeKeepalived) fileOf(priority int, peer string) string {
	var b strings.Builder
	for i := range k.instances {
		fmt.Fprintf(&b, "vrrp_instance V%d {\n interface eth0\n virtual_router_id %[1]d\n priority %d\n advert_int 1\n unicast_peer {\n  %s\n }\n virtual_ipaddress {\n", i+1, priority, peer)
		for j := range k.perInstance {
			address := fmt.Sprintf("100.64.%d.%d/32", i, j+1)
			if i+j == 0 {
				address = serviceVIP.String() + "/24"
			}
			fmt.Fprintf(&b, "  %s\n", address)
		}
		fmt.Fprintf(&b, " }\n %s\n}\n", k.further)
	}
	return b.String()
}

// siteSteps measure one site under keepalived, after migrate, and after a restart. Until that at least, each instance keeps the gate that VRRP has needed.
func (b *bench) siteSteps() []step {
	rest := siteWindows * b.idleFor
	run := func(ctx context.Context) error {
		return withServedMachines(ctx, b.binary, largeKeepalived{hostedFile, siteInstances, sitePerInstance, ""}, func(lab *netlab.Lab, machines []*netlab.Machine) error {
			measure := func(product string, units ...string) error {
				if _, err := lab.WaitOwner(ctx, serviceVIP, machines[0].Host); err != nil {
					return err
				}
				costs, err := costsAtRest(ctx, machines, rest, product, units)
				b.rep.Site = append(b.rep.Site, costs...)
				return err
			}
			if err := measure("keepalived", "keepalived"); err != nil {
				return err
			}
			if err := migrateBoth(ctx, machines[0], machines[1]); err != nil {
				return err
			}
			if err := measure("raftvip after `migrate`", "raftvip", "raftvip-scripts"); err != nil {
				return err
			}
			for _, m := range slices.Backward(machines) {
				if _, err := m.Must(ctx, "systemctl restart raftvip && raftvip status --wait 1m"); err != nil {
					return err
				}
			}
			return measure("raftvip after a restart", "raftvip", "raftvip-scripts")
		})
	}
	return []step{{section: siteSection, name: "a large site at rest", takes: 5*rest + time.Minute, run: run}}
}

// costsAtRest measures the units of the owner and of the standby. It first lets them settle for half of the rest.
func costsAtRest(ctx context.Context, machines []*netlab.Machine, rest time.Duration, product string, units []string) (siteCosts, error) {
	if err := pause(ctx, rest/2); err != nil {
		return nil, err
	}
	costs := siteCosts{{Product: product, Role: "owner"}, {Product: product, Role: "standby"}}
	first, began := make([]time.Duration, len(costs)), boottime.Now()
	for sample := 0; sample <= siteWindows; sample++ {
		if err := pause(ctx, began+time.Duration(sample)*rest/siteWindows-boottime.Now()); err != nil {
			return nil, err
		}
		for i := range costs {
			cpu, rss, err := unitUsage(machines[i], units)
			if err != nil {
				return nil, err
			}
			if sample == 0 {
				first[i] = cpu
				continue
			}
			costs[i].CPU = 100 * float64(cpu-first[i]) / float64(boottime.Now()-began)
			costs[i].Own += rss.own / siteWindows
		}
	}
	return costs, nil
}

func unitUsage(m *netlab.Machine, units []string) (time.Duration, memory, error) {
	var all []int
	for _, unit := range units {
		pids, err := m.UnitPids(unit)
		if err != nil {
			return 0, memory{}, err
		}
		all = append(all, pids...)
	}
	if len(all) == 0 {
		return 0, memory{}, errors.New(units[0] + " has no process")
	}
	return usage(all)
}

func (costs siteCosts) write(out io.Writer) {
	if len(costs) > 0 {
		fmt.Fprint(out, "## A large site at rest\n\n")
		costs.table().write(out)
	}
}

func (costs siteCosts) table() *grid {
	t := table(fmt.Sprintf("%d addresses in %d instances", siteInstances*sitePerInstance, siteInstances), "Role", "CPU, % of one processor", "Own memory, MiB")
	for _, c := range costs {
		t.add(c.Product, c.Role, fmt.Sprintf("%.2f", c.CPU), fmt.Sprintf("%.1f", mib(c.Own)))
	}
	return t
}
