package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This file measures a pair whose machines have one processor each, with empty and with large kernel tables.

const (
	tablesSection = "tables"
	requestEvery  = 10 * time.Millisecond

	// The targets for large tables.
	maxIdleRatio   = 1.5
	maxDoctorDelay = 3 * time.Second
	maxClientWait  = 100 * time.Millisecond
)

// A tablesRun has the figures of one build on one kind of host.
type tablesRun struct {
	Product string        `json:"product"`
	Tables  netlab.Tables `json:"tables"`
	// IdleCPU is the owner's, in percent.
	IdleCPU float64 `json:"idle_cpu_percent"`
	Idle    phase   `json:"idle"`
	Doctor  phase   `json:"doctor"`
	Bundle  phase   `json:"bundle"`
	// Lapses and Moves count over those phases.
	Lapses int `json:"lapses"`
	Moves  int `json:"moves"`

	Restart tablesRestart `json:"restart"`
}

// A phase has the worst of its trials.
type phase struct {
	Took time.Duration `json:"took_ns"`
	// Wait is the longest time for which a client waited or was not served.
	Wait   time.Duration `json:"wait_ns"`
	Failed int           `json:"failed"`
}

type tablesResults []tablesRun

func (b *bench) tablesSteps() (out []step) {
	share := func(n int) int { return n * b.tablesPercent / 100 }
	all := netlab.LargeTables
	large := netlab.Tables{Rules: share(all.Rules), Blocked: share(all.Blocked), Connections: share(all.Connections)}
	// By default the rest lasts 30 s, the period in which 0.7.0 reads the rules.
	rest, trials := 3*b.idleFor, (b.n+3)/4
	for _, p := range b.builds(0) {
		for _, tables := range []netlab.Tables{{}, large} {
			r := tablesRun{Product: cmp.Or(p.Older, servedPair), Tables: tables}
			if older(p) && r.isEmpty() {
				continue // only this build's targets need an empty host
			}
			restart := time.Duration(tables.Connections) * time.Millisecond
			out = append(out, step{
				section: tablesSection, name: r.title(), theirs: older(p), takes: 5*opening + calm + rest + restart + time.Duration(trials+1)*5*time.Second,
				run: func(ctx context.Context) error {
					host, err := newSmallHost(tables)
					if err != nil {
						return err
					}
					err = withServedMachines(ctx, p.Binary, host, func(lab *netlab.Lab, machines []*netlab.Machine) error {
						return r.measure(ctx, lab, machines, host, rest, trials)
					})
					if err == nil {
						b.rep.Tables = append(b.rep.Tables, r)
					}
					return err
				},
			})
		}
	}
	return out
}

// A smallHost is the quick start on machines with one processor each.
type smallHost struct {
	byRaftvip
	tables     netlab.Tables
	processors []int // by machine
}

func newSmallHost(tables netlab.Tables) (smallHost, error) {
	processors, err := twoProcessors()
	return smallHost{tables: tables, processors: processors}, err
}

// behindProxy moves the tracked HAProxy to the node's own address, and starts an untracked one for the clients.
// A service that listens on no virtual address gives the daemon a reason to read the NAT rules.
const behindProxy = `cd /etc/haproxy && cp haproxy.cfg proxy.cfg && sed -i 's/bind :80/bind %v:443/' haproxy.cfg &&
	systemctl restart haproxy && systemd-run --quiet --unit proxy haproxy -f /etc/haproxy/proxy.cfg`

func (h smallHost) start(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) error {
	var all errgroup.Group
	for i, m := range machines {
		all.Go(func() error {
			if err := errors.Join(m.UseProcessor(h.processors[i]), m.Host.FillTables(ctx, h.tables)); err != nil {
				return err
			}
			_, err := m.Must(ctx, fmt.Sprintf(behindProxy, m.Host.Addr4(netlab.Front)))
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return err
	}
	return h.byRaftvip.start(ctx, lab, machines)
}

func (r *tablesRun) measure(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine, host smallHost, rest time.Duration, trials int) error {
	owner, err := (&serviceEvent{by: host}).settled(ctx, lab, machines)
	if err = errors.Join(err, pause(ctx, calm)); err != nil {
		return err
	}
	lapses, moves, err := countUpsets(ctx, machines)
	if err != nil {
		return err
	}
	err = r.Idle.watch(lab, func() (err error) { r.IdleCPU, err = idleCPU(ctx, owner, rest); return err })
	command := func(p *phase, line string) error {
		return p.watch(lab, func() error {
			o, err := owner.Run(ctx, fmt.Sprintf("taskset -c %d %s >/dev/null", host.processors[slices.Index(machines, owner)], line))
			if o.Code != 0 {
				p.Failed++
			}
			return err
		})
	}
	for i := 0; i < trials && err == nil; i++ {
		err = command(&r.Doctor, "raftvip doctor")
	}
	if err == nil {
		err = command(&r.Bundle, "raftvip debug bundle -")
	}
	if err == nil {
		r.Lapses, r.Moves, err = countUpsets(ctx, machines)
		r.Lapses, r.Moves = r.Lapses-lapses, r.Moves-moves
	}
	if err == nil {
		err = r.Restart.measure(ctx, lab, machines, host)
	}
	return err
}

// watch runs f while a client makes requests.
func (p *phase) watch(lab *netlab.Lab, f func() error) error {
	got, err := requestDuring(lab.Client(0), serviceVIP, requestEvery, func() error {
		began := time.Now()
		err := f()
		p.Took = max(p.Took, time.Since(began))
		return err
	})
	p.Wait = max(p.Wait, got.Gap, got.Slowest)
	return err
}

func idleCPU(ctx context.Context, m *netlab.Machine, rest time.Duration) (percent float64, _ error) {
	pids, err := m.UnitPids("raftvip")
	if err != nil {
		return 0, err
	}
	before, _, beforeErr := usage(pids)
	began := time.Now()
	err = pause(ctx, rest)
	after, _, afterErr := usage(pids)
	return 100 * float64(after-before) / float64(time.Since(began)), errors.Join(beforeErr, err, afterErr)
}

// countUpsets returns how often a lease has lapsed and returned to the same node, and how often an owner was chosen.
func countUpsets(ctx context.Context, machines []*netlab.Machine) (lapses, moves int, _ error) {
	count := func(m *netlab.Machine, command, pattern string) (n int, _ error) {
		out, err := m.Must(ctx, fmt.Sprintf(`text=$(%s) && { echo "$text" | grep -c '%s' || true; }`, command, pattern))
		if err == nil {
			_, err = fmt.Sscan(out, &n)
		}
		return n, err
	}
	moves, err := count(machines[0], "raftvip history --json", `"to": *"lb`)
	for _, m := range machines {
		n, failed := count(m, "journalctl -u raftvip", "the lease has returned")
		lapses, err = lapses+n, errors.Join(err, failed)
	}
	return lapses, moves, err
}

func (r tablesRun) isEmpty() bool { return r.Tables == netlab.Tables{} }

func (r tablesRun) title() string {
	if r.isEmpty() {
		return r.Product + ", empty"
	}
	return r.Product + ", large"
}

// A tablesRow is one figure. meets is nil if it has no target.
type tablesRow struct {
	title  string
	figure func(tablesRun) string
	target string
	meets  func(empty, large tablesRun) bool
}

func waitRow(title string, limit time.Duration, of func(tablesRun) phase) tablesRow {
	return tablesRow{
		title, func(r tablesRun) string { return fmt.Sprint(of(r).Wait.Milliseconds()) },
		fmt.Sprint("below ", limit.Milliseconds()), func(_, large tablesRun) bool { return of(large).Wait < limit },
	}
}

func (p phase) seconds() string {
	return cell{text: fmt.Sprintf("%.1f", p.Took.Seconds()), failed: p.Failed}.short()
}

var tablesRows = []tablesRow{
	{
		"CPU at rest, %", func(r tablesRun) string { return fmt.Sprintf("%.2f", r.IdleCPU) },
		fmt.Sprintf("at most %v times empty", maxIdleRatio), func(empty, large tablesRun) bool { return large.IdleCPU <= maxIdleRatio*empty.IdleCPU },
	},
	{
		"`doctor`, s", func(r tablesRun) string { return r.Doctor.seconds() },
		fmt.Sprintf("at most %v more than empty", maxDoctorDelay.Seconds()),
		func(empty, large tablesRun) bool {
			return large.Doctor.Failed == 0 && large.Doctor.Took <= empty.Doctor.Took+maxDoctorDelay
		},
	},
	{title: "`debug bundle`, s", figure: func(r tablesRun) string { return r.Bundle.seconds() }},
	waitRow("a client's longest wait at rest, ms", maxClientWait, func(r tablesRun) phase { return r.Idle }),
	waitRow("the same during `doctor`", maxClientWait, func(r tablesRun) phase { return r.Doctor }),
	waitRow("the same during `debug bundle`", maxClientWait, func(r tablesRun) phase { return r.Bundle }),
	{
		"lapses of the lease, and moves", func(r tablesRun) string { return fmt.Sprint(r.Lapses, " and ", r.Moves) },
		"none", func(_, large tablesRun) bool { return large.Lapses+large.Moves == 0 },
	},
	waitRow("restart of HAProxy: a new client's longest wait, ms", maxRestartWait, func(r tablesRun) phase { return r.Restart.phase }),
	{
		"restart: lapses, and connections left open", func(r tablesRun) string { return fmt.Sprint(r.Restart.Lapses, " and ", r.Restart.LeftOpen) },
		"none", func(_, large tablesRun) bool { return large.Restart.Lapses+large.Restart.LeftOpen == 0 },
	},
	{
		"restart: the timeout afterwards, ms", func(r tablesRun) string { return fmt.Sprint(r.Restart.Timeout.Milliseconds()) },
		"not raised", func(_, large tablesRun) bool { return large.Restart.Timeout == defaultHeartbeat },
	},
}

// verdict judges this build, if both of its runs have finished.
func (all tablesResults) verdict(row tablesRow) string {
	own := slices.DeleteFunc(slices.Clone(all), func(r tablesRun) bool { return r.Product != servedPair })
	switch {
	case row.meets == nil:
		return ""
	case len(own) != 2:
		return row.target + ": " + notMeasured
	case row.meets(own[0], own[1]):
		return row.target + ": met"
	}
	return row.target + ": **missed**"
}

func (all tablesResults) writeTable(w io.Writer) {
	if len(all) == 0 {
		return
	}
	head := []string{"Figure"}
	for _, r := range all {
		head = append(head, r.title())
	}
	t := table(append(head, "Target")...)
	for _, row := range tablesRows {
		cells := []string{row.title}
		for _, r := range all {
			cells = append(cells, row.figure(r))
		}
		t.add(append(cells, all.verdict(row))...)
	}
	t.write(w)
	if i := slices.IndexFunc(all, func(r tablesRun) bool { return !r.isEmpty() }); i >= 0 {
		size := all[i].Tables
		fmt.Fprintf(w, "A large host has %d NAT rules, a block list of %d entries, and %d connections. For the restart, HAProxy has as many idle clients besides.\n\n", size.Rules, size.Blocked, size.Connections)
	}
}

func (all tablesResults) write(w io.Writer) {
	if len(all) > 0 {
		fmt.Fprint(w, "## Large tables on one processor\n\n")
		all.writeTable(w)
	}
}
