package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This file measures a node with many interfaces that carry no virtual address.

const (
	interfacesSection = "interfaces"
	cpuPercent        = "CPU at rest, %"
	// startWithin is long because Linux 6.18 needs 30 ms to attach the guard to each interface.
	startWithin = 5 * time.Minute
)

// An interfaceFigure is one cell of the section's table.
type interfaceFigure struct {
	Interfaces string  `json:"interfaces"`
	What       string  `json:"what"`
	Product    string  `json:"product"`
	Value      float64 `json:"value"`
}

type interfaceResults []interfaceFigure

// A crowdedNode is the first owner of a pair without observers.
type crowdedNode struct {
	*trial.Rig
	host    *netlab.Host
	title   string
	results *interfaceResults
}

func (b *bench) interfaceSteps() []step {
	columns := b.pairColumns()
	out := []step{{
		section: interfacesSection, name: "bridge ports", takes: 10*opening + 3*b.idleFor,
		run: func(ctx context.Context) error { return b.withCrowdedNodes(ctx, columns, b.bridgePorts) },
	}}
	// This build comes last, because the removal of its guard takes long and needs no quiet machine.
	for _, c := range slices.Backward(columns) {
		s := step{
			section: interfacesSection, name: c.title + ": start and stop", theirs: !ours(c.Product), takes: 8 * opening,
			run: func(ctx context.Context) error { return b.withCrowdedNodes(ctx, []column{c}, b.plainInterfaces) },
		}
		if !s.theirs {
			s.takes += time.Duration(b.interfaces) * 90 * time.Millisecond
		}
		out = append(out, s)
	}
	return out
}

func (b *bench) withCrowdedNodes(ctx context.Context, columns []column, f func(context.Context, []crowdedNode) error) (err error) {
	var nodes []crowdedNode
	for _, c := range columns {
		r, failed := trial.Open(ctx, c.Product, trial.Setup{V4: 1})
		if failed != nil {
			return failed
		}
		defer func() { err = errors.Join(err, r.Close()) }()
		owner, failed := r.Settle(ctx)
		if failed != nil {
			return failed
		}
		r.Client.Stop()
		r.Prober.Stop()
		r.Capture.Stop()
		nodes = append(nodes, crowdedNode{r, owner, c.title, &b.rep.Interfaces})
	}
	return f(ctx, nodes)
}

// bridgePorts measures hosts of containers, all in the same windows.
func (b *bench) bridgePorts(ctx context.Context, nodes []crowdedNode) error {
	rest := func() error { return pause(ctx, b.idleFor) }
	if err := errors.Join(pause(ctx, calm), measureCPU(nodes, "none", cpuPercent, rest)); err != nil {
		return err
	}
	for _, n := range nodes {
		if _, err := n.host.Exec(ctx, "ip", "link", "add", "br0", "up", "type", "bridge"); err != nil {
			return err
		}
		if err := n.addPorts(ctx, 1, b.interfaces+1); err != nil {
			return err
		}
	}
	ports := fmt.Sprint(b.interfaces, " bridge ports")
	// The bridge sends one more event for each port when its forward delay ends. That is no rest.
	const forwardDelay = 15 * time.Second
	if err := errors.Join(pause(ctx, forwardDelay+calm), measureCPU(nodes, ports, cpuPercent, rest)); err != nil {
		return err
	}
	err := measureCPU(nodes, ports, "CPU while one comes or goes each second, %", func() error { return churn(ctx, nodes, b.idleFor) })
	for _, n := range nodes { // the end of the namespace would hold the kernel's lock into the next step
		err = errors.Join(err, n.System.Term(n.host), n.batch(ctx, n.host, 1, b.interfaces+1, "link set v# nomaster"))
	}
	return err
}

func churn(ctx context.Context, nodes []crowdedNode, lasts time.Duration) (err error) {
	began := time.Now()
	for second := range lasts / time.Second {
		for _, n := range nodes {
			if second%2 == 0 {
				err = errors.Join(err, n.addPorts(ctx, 0, 1))
			} else {
				err = errors.Join(err, n.batch(ctx, n.host, 0, 1, "link delete v#"))
			}
		}
		if err = errors.Join(err, pause(ctx, (second+1)*time.Second-time.Since(began))); err != nil {
			return err
		}
	}
	return nil
}

// addPorts adds running veth interfaces to the bridge. Their far ends have no address, and so flood nothing.
func (n crowdedNode) addPorts(ctx context.Context, from, to int) error {
	far := n.Lab.Client(0)
	return errors.Join(
		n.batch(ctx, n.host, from, to, "link add v# up master br0 type veth peer name v# netns "+far.Namespace()),
		n.batch(ctx, far, from, to, "link set v# addrgenmode none\nlink set v# up"))
}

// batch runs a command of ip(8) once for each number, which stands in place of #.
func (n crowdedNode) batch(ctx context.Context, on *netlab.Host, from, to int, command string) error {
	var lines []byte
	for i := from; i < to; i++ {
		lines = fmt.Appendln(lines, strings.ReplaceAll(command, "#", fmt.Sprint(i)))
	}
	file := filepath.Join(n.Lab.Dir(), "ip-batch")
	if err := os.WriteFile(file, lines, 0o600); err != nil {
		return err
	}
	_, err := on.Exec(ctx, "ip", "-batch", file)
	return err
}

// plainInterfaces measures a router, whose every interface needs the guard.
func (b *bench) plainInterfaces(ctx context.Context, nodes []crowdedNode) (err error) {
	n, sizes := nodes[0], []int{0, b.interfaces * 3 / 10, b.interfaces * 3}
	if older(n.Product) {
		sizes = sizes[:2] // its stop may take minutes
	}
	defer func() { err = errors.Join(err, n.removeGuard(context.WithoutCancel(ctx))) }()
	err = n.stop(ctx)
	for i := 0; i < len(sizes) && err == nil; i++ {
		name := "none"
		if i > 0 {
			name = fmt.Sprint(sizes[i], " in no bridge")
			err = n.batch(ctx, n.host, sizes[i-1]/2, sizes[i]/2, "link add a# type veth peer name b#")
		}
		if err == nil {
			err = n.measureTime(ctx, name, "start, s", n.start)
		}
		if err == nil && i == 1 {
			err = errors.Join(pause(ctx, calm), measureCPU(nodes, name, cpuPercent, func() error { return pause(ctx, b.idleFor) }))
		}
		if err == nil {
			err = n.measureTime(ctx, name, "stop, s", n.stop)
		}
	}
	return err
}

// removeGuard detaches the idle links in turn. The end of the namespace would not release the kernel's lock between them.
func (n crowdedNode) removeGuard(ctx context.Context) error {
	if cli, has := n.System.(trial.Commander); has {
		return cli.LongCommand(ctx, n.host, "cleanup", "--all")
	}
	return nil
}

// start returns when either raftvip node could take over, or when keepalived has the address again.
func (n crowdedNode) start(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, startWithin)
	defer cancel()
	if err := n.System.Start(n.host); err != nil {
		return err
	}
	return netlab.WaitFor(ctx, "the pair to settle", func() error {
		owner, err := n.System.Settled(ctx)
		if err != nil {
			return err
		}
		if has, err := owner.Has(n.VIPs[0]); !has {
			return errors.Join(err, fmt.Errorf("%v lacks the address", owner))
		}
		return nil
	})
}

// stop does what the systemd unit does.
func (n crowdedNode) stop(ctx context.Context) error {
	err := n.System.Term(n.host)
	if cli, has := n.System.(trial.Commander); has && err == nil {
		return cli.Command(ctx, n.host, "cleanup")
	}
	return err
}

func (n crowdedNode) measureTime(ctx context.Context, interfaces, what string, f func(context.Context) error) error {
	began := time.Now()
	if err := f(ctx); err != nil {
		return err
	}
	*n.results = append(*n.results, interfaceFigure{interfaces, what, n.title, time.Since(began).Seconds()})
	return nil
}

func measureCPU(nodes []crowdedNode, interfaces, what string, during func() error) (err error) {
	read := func() (all []time.Duration) {
		for _, n := range nodes {
			cpu, _, failed := usage(n.System.Pids(n.host))
			all, err = append(all, cpu), errors.Join(err, failed)
		}
		return all
	}
	before, began := read(), time.Now()
	if err := during(); err != nil {
		return err
	}
	after, window := read(), time.Since(began)
	if err != nil {
		return err
	}
	for i, n := range nodes {
		*n.results = append(*n.results, interfaceFigure{interfaces, what, n.title, 100 * float64(after[i]-before[i]) / float64(window)})
	}
	return nil
}

func (all interfaceResults) table() *grid {
	head := []string{"Further interfaces", "Figure"}
	for _, f := range all {
		if !slices.Contains(head, f.Product) {
			head = append(head, f.Product)
		}
	}
	t := table(head...)
	for _, f := range all {
		at := slices.IndexFunc(t.rows, func(row []string) bool { return row[0] == f.Interfaces && row[1] == f.What })
		if at < 0 {
			at = len(t.rows)
			t.add(append([]string{f.Interfaces, f.What}, slices.Repeat([]string{notMeasured}, len(head)-2)...)...)
		}
		t.rows[at][slices.Index(head, f.Product)] = fmt.Sprintf("%.2f", f.Value)
	}
	return t
}

func (all interfaceResults) write(w io.Writer) {
	if len(all) > 0 {
		fmt.Fprint(w, "## Many interfaces\n\n")
		all.table().write(w)
	}
}
