package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

var serviceVIP = netip.MustParseAddr("10.99.0.100")

// keepalivedWithCheck has the most common check of public files.
const keepalivedWithCheck = `vrrp_script haproxy {
    script "/usr/bin/pgrep -x haproxy"
    interval 2
    weight 2
}
vrrp_instance WEB {
    interface %s
    virtual_router_id 51
    priority %d
    virtual_ipaddress {
        %v/24
    }
    track_script {
        haproxy
    }
}
`

// A serviceEvent sums up the trials of one thing that happens to HAProxy on the owner.
type serviceEvent struct {
	Product string `json:"product"`
	Event   string `json:"event"`
	// Gaps has the time of each trial in which new connections failed.
	Gaps    []time.Duration `json:"gaps_ns"`
	Refused int             `json:"refused"`
	Reset   int             `json:"reset"`
	Moves   int             `json:"moves"`
	// Requests and Errors are those of wrk.
	Requests int `json:"wrk_requests,omitempty"`
	Errors   int `json:"wrk_errors,omitempty"`

	command     string
	theirs, wrk bool
	trials      int
	// lasts is how long the client goes on after the command. final ends the machine.
	lasts time.Duration
	final bool
}

type serviceResults []*serviceEvent

func (b *bench) serviceSteps() (steps []step) {
	const (
		kill  = "systemctl kill --signal KILL haproxy"
		loop  = "for i in $(seq 30); do " + kill + "; sleep 2; done"
		brief = 300 * time.Millisecond
	)
	few := max(1, b.n/6)
	events := serviceResults{
		{Event: "is killed", command: kill, trials: b.n, lasts: brief},
		{Event: "is stopped", command: "systemctl stop haproxy", trials: b.n, lasts: brief},
		{Event: "is restarted", command: "systemctl restart haproxy", trials: b.n, lasts: brief},
		{Event: "is reloaded", command: "systemctl reload haproxy", trials: few, lasts: brief},
		{Event: "is restarted under wrk, with drain_connections", command: "sleep 1; systemctl restart haproxy", trials: few, lasts: time.Second, wrk: true},
		{Event: "its machine shuts down", command: "systemctl --no-block poweroff", trials: few, lasts: 2 * time.Second, final: true},
		{Event: "crashes every 2 s for a minute", command: loop, trials: 1},
	}
	if len(b.adverts) > 0 {
		// Debian's unit restarts HAProxy before keepalived's check notices, so this one stays down.
		events = append(events, &serviceEvent{Event: "is killed and stays down", command: kill + "; systemctl stop haproxy", trials: few, lasts: 7 * time.Second, theirs: true})
	}
	for _, e := range events {
		e.Product = map[bool]string{false: "raftvip", true: "keepalived"}[e.theirs]
		labs, each := 1, e.trials
		if e.final {
			labs, each = e.trials, 1
		}
		for range labs {
			steps = append(steps, step{
				section: "service", name: e.Product + ": HAProxy " + e.Event, theirs: e.theirs, takes: 2*opening + time.Duration(each)*(e.lasts+time.Second),
				run: func(ctx context.Context) error { return b.withServedPair(ctx, e, each) },
			})
		}
	}
	b.rep.Service = events
	return steps
}

// withServedPair runs trials on two machines with systemd and HAProxy.
func (b *bench) withServedPair(ctx context.Context, e *serviceEvent, trials int) (err error) {
	lab, err := netlab.New(ctx, netlab.Options{Nodes: 2})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lab.Close()) }()
	machines, err := e2e.Boot(ctx, lab, b.binary, "deploy/raftvip.service")
	if err == nil {
		err = errors.Join(lab.RouteVia(ctx, lab.Client(0)), e2e.StartHAProxy(ctx, machines[0]), e2e.StartHAProxy(ctx, machines[1]))
	}
	if err == nil {
		err = e.start(ctx, machines)
	}
	for i := 0; i < trials && err == nil; i++ {
		err = e.try(ctx, lab, machines)
	}
	return err
}

func (e *serviceEvent) start(ctx context.Context, machines []*netlab.Machine) error {
	if e.theirs {
		for i, m := range machines {
			file := fmt.Sprintf(keepalivedWithCheck, "eth0", 101-i, serviceVIP)
			if _, err := m.Must(ctx, "echo '"+file+"' >/etc/keepalived/keepalived.conf && systemctl restart keepalived"); err != nil {
				return err
			}
		}
		return nil
	}
	args := fmt.Sprintf("--vip %v/24", serviceVIP)
	if e.wrk {
		args = ""
		for _, m := range machines {
			file := fmt.Sprintf("vrrp_instance WEB {\n virtual_ipaddress { %v/24 }\n drain_connections 20\n}\n", serviceVIP)
			if err := m.WriteFile("/etc/raftvip/raftvip.conf", file, 0o640); err != nil {
				return err
			}
		}
	}
	printed, err := machines[0].Must(ctx, "raftvip init --service haproxy --now "+args)
	if err != nil {
		return err
	}
	ticket, err := e2e.TicketFrom(printed)
	if err == nil {
		_, err = machines[1].Must(ctx, "raftvip join lb1 --now --token "+ticket.Token)
	}
	return err
}

// settled returns the owner when the pair is ready for the next trial.
func (e *serviceEvent) settled(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) (*netlab.Machine, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	ready := "sleep 0.3; raftvip status --check"
	if e.theirs {
		ready = fmt.Sprintf("sleep 3.%d; ip address | grep -q %v", len(e.Gaps)*37%100, serviceVIP) // at another phase of its check
	}
	for _, m := range machines {
		if _, err := m.Must(ctx, "systemctl start haproxy"); err != nil {
			return nil, err
		}
	}
	if err := netlab.WaitFor(ctx, "a healthy pair", func() error { _, err := machines[0].Must(ctx, ready); return err }); err != nil {
		return nil, err
	}
	owner, err := lab.WaitOwner(ctx, serviceVIP, lab.Nodes()...)
	if owner == machines[1].Host {
		return machines[1], err
	}
	return machines[0], err
}

func (e *serviceEvent) try(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) error {
	owner, err := e.settled(ctx, lab, machines)
	if err != nil {
		return err
	}
	happen := func() error {
		_, err := owner.Must(ctx, e.command)
		return errors.Join(err, wait.Sleep(ctx, e.lasts))
	}
	if e.wrk {
		return e.underWrk(lab, happen)
	}
	var moves int
	other := machines[map[bool]int{false: 0, true: 1}[owner == machines[0]]]
	countMoves := func(sign int) error {
		if e.theirs {
			return nil
		}
		out, err := other.Must(ctx, "raftvip history | grep -c ' -> '")
		if err == nil {
			_, err = fmt.Sscan(out, &moves)
		}
		e.Moves += sign * moves
		return err
	}
	if err := countMoves(-1); err != nil {
		return err
	}
	got, err := e2e.RequestDuring(lab.Client(0), serviceVIP, time.Millisecond, happen)
	e.Gaps, e.Refused, e.Reset = append(e.Gaps, got.Gap), e.Refused+got.Refused, e.Reset+got.Reset
	return errors.Join(err, countMoves(1))
}

func (e *serviceEvent) underWrk(lab *netlab.Lab, happen func() error) error {
	wrk, err := lab.Client(0).Start(netlab.Cmd{Name: "wrk", Args: []string{"wrk", "-t1", "-c100", "-d10m", fmt.Sprintf("http://%v/", serviceVIP)}})
	if err != nil {
		return err
	}
	err = errors.Join(happen(), wrk.Signal(syscall.SIGINT))
	_, exitErr := wrk.Wait(10 * time.Second)
	requests, failed, parseErr := parseWrk(wrk.Output())
	e.Requests, e.Errors = e.Requests+requests, e.Errors+failed
	return errors.Join(err, exitErr, parseErr)
}

func (events serviceResults) write(out io.Writer) {
	if len(events) == 0 {
		return
	}
	fmt.Fprint(out, "## A tracked service\n\n")
	t := table("product", "HAProxy on the owner", "trials", "new connections fail for", "refused", "reset", "moves")
	for _, e := range events {
		switch moves := fmt.Sprint(e.Moves); {
		case e.wrk:
			t.add(e.Product, e.Event, fmt.Sprint(e.trials), fmt.Sprintf("%d errors in %d requests", e.Errors, e.Requests), "-", "-", "-")
		case e.theirs:
			moves = "-"
			fallthrough
		default:
			t.add(e.Product, e.Event, fmt.Sprint(len(e.Gaps)), pair(trial.Summarize(e.Gaps)), fmt.Sprint(e.Refused), fmt.Sprint(e.Reset), moves)
		}
	}
	t.write(out)
}
