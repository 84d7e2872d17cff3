package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/lab/e2e"
	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

var serviceVIP = netip.MustParseAddr("10.99.0.100")

const keepalivedWithCheck = `global_defs {
    vrrp_version 3
}
vrrp_script haproxy {
    %s
    weight 2
}
vrrp_instance WEB {
    interface %s
    virtual_router_id 51
    priority %d
    advert_int %v
    virtual_ipaddress {
        %v/24
    }
    track_script {
        haproxy
    }
}
`

// The products and events that the README's table quotes.
const (
	servedPair    = "default pair"
	servedThree   = "three voters"
	servedTheirs  = "keepalived, 100 ms"
	killed        = "is killed"
	killedForGood = "is killed and stays down"
)

// A serviceEvent sums up the trials of one thing that happens to HAProxy on the owner.
type serviceEvent struct {
	Product string `json:"product"`
	Event   string `json:"event"`
	// Gaps has the time of each trial in which new connections failed.
	Gaps    []time.Duration `json:"gaps_ns"`
	Refused int             `json:"refused"`
	Reset   int             `json:"reset"`
	Moves   int             `json:"moves"`
	// Stayed counts the trials in which the client failed until the end.
	Stayed int `json:"stayed,omitempty"`
	// Requests and Errors are those of wrk in the Loaded trials.
	Loaded   int `json:"wrk_trials,omitempty"`
	Requests int `json:"wrk_requests,omitempty"`
	Errors   int `json:"wrk_errors,omitempty"`

	// Cutting counts those of the Paused that cut open connections.
	Paused  int `json:"pauses,omitempty"`
	Cutting int `json:"pauses_that_cut,omitempty"`

	command             string
	theirs, wrk, pauses bool
	trials              int
	// mend ends a fault that "systemctl start" does not. url makes the product request checkedURL.
	mend string
	url  bool
	// lasts is how long the client goes on after the command. final ends the machine.
	lasts time.Duration
	final bool
	// standby moves the event to the other machine. That shows what its work alone costs on shared processors.
	standby bool
}

type serviceResults []*serviceEvent

func (b *bench) serviceSteps() (steps []step) {
	const (
		kill  = "systemctl kill --signal KILL haproxy"
		loop  = "for i in $(seq 30); do " + kill + "; sleep 2; done"
		brief = 200 * time.Millisecond
		// What dpkg runs when it replaces the package. Debian reloads HAProxy, which an image may forbid.
		upgrade = "rm -f /usr/sbin/policy-rc.d; was=$(pgrep -n haproxy); export DPKG_MAINTSCRIPT_PACKAGE=haproxy; " +
			"DPKG_MAINTSCRIPT_NAME=prerm /var/lib/dpkg/info/haproxy.prerm upgrade 99 && DPKG_MAINTSCRIPT_NAME=postinst /var/lib/dpkg/info/haproxy.postinst configure 2.0 && sleep 0.1 && " +
			`test "$was" != "$(pgrep -n haproxy)"`
		upgraded = "its package is upgraded"
		paused   = "its machine pauses ten times for 1.5 s"
	)
	few := max(1, b.n/6)
	events := serviceResults{
		{Event: killed, command: kill, trials: b.n, lasts: brief},
		{Product: servedThree, Event: killed, command: kill, trials: max(1, b.n/3), lasts: brief},
		{Event: "is stopped", command: "systemctl stop haproxy", trials: b.n, lasts: brief},
		{Event: "is restarted", command: "systemctl restart haproxy", trials: b.n, lasts: brief},
		{Event: upgraded, command: upgrade, trials: few, lasts: brief},
		{Event: "is reloaded", command: "systemctl reload haproxy", trials: few, lasts: brief},
		{Event: "is restarted under wrk, with drain_connections", command: "sleep 1; systemctl restart haproxy", trials: few, lasts: time.Second, wrk: true},
		{Event: "its machine shuts down", command: "systemctl --no-block poweroff", trials: few, lasts: 2 * time.Second, final: true},
		{Event: "keeps running, and the standby shuts down", command: "systemctl --no-block poweroff", trials: few, lasts: 2 * time.Second, final: true, standby: true},
	}
	events = append(events, stuckEvents(max(1, b.n/4), len(b.adverts) > 0)...)
	events = append(events, serviceResults{
		{Event: "crashes every 2 s for a minute", command: loop, trials: 1},
		{Event: paused, trials: 10, lasts: 3 * time.Second, pauses: true},
	}...)
	if len(b.adverts) > 0 {
		// Debian's unit restarts HAProxy before keepalived's check notices, so this one stays down.
		events = append(events, &serviceEvent{Product: servedTheirs, Event: killedForGood, command: kill + "; systemctl stop haproxy", trials: few, lasts: 3500 * time.Millisecond, theirs: true},
			&serviceEvent{Event: upgraded, command: upgrade, trials: few, lasts: brief, theirs: true},
			&serviceEvent{Event: paused, trials: 10, lasts: 3 * time.Second, pauses: true, theirs: true})
	}
	// Events share a pair of machines, unless they need another file or end a machine. The pauses come
	// last, because they raise the timeout.
	var shared []serviceResults
	add := func(name string, trials func(*serviceEvent) int, all ...*serviceEvent) {
		takes := 2 * opening
		for _, e := range all {
			takes += time.Duration(trials(e)) * (e.lasts + time.Second)
		}
		steps = append(steps, step{
			section: "service", name: all[0].Product + ": " + name, theirs: all[0].theirs, takes: takes,
			run: func(ctx context.Context) error { return b.withServedPair(ctx, all, trials) },
		})
	}
	planned := func(e *serviceEvent) int { return e.trials }
	for _, e := range events {
		e.Product = cmp.Or(e.Product, map[bool]string{false: servedPair, true: "keepalived, 1 s"}[e.theirs])
		switch at := slices.IndexFunc(shared, e.canShare); {
		case e.final:
			for range e.trials {
				add(e.Event, func(*serviceEvent) int { return 1 }, e)
			}
		case at >= 0:
			shared[at] = append(shared[at], e)
		default:
			shared = append(shared, serviceResults{e})
		}
	}
	for _, all := range shared {
		add("faults of HAProxy", planned, all...)
	}
	b.rep.Service = events
	return steps
}

// canShare reports whether the machines of some events suit this one too.
func (e *serviceEvent) canShare(with serviceResults) bool {
	return e.Product == with[0].Product && e.wrk == with[0].wrk && e.url == with[0].url
}

// withServedPair runs trials on two or three machines with systemd and HAProxy.
func (b *bench) withServedPair(ctx context.Context, events serviceResults, trials func(*serviceEvent) int) (err error) {
	nodes := 2
	if events[0].Product == servedThree {
		nodes = 3
	}
	lab, err := netlab.New(ctx, netlab.Options{Nodes: nodes})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lab.Close()) }()
	machines, err := e2e.Boot(ctx, lab, b.binary, "deploy/raftvip.service")
	if err == nil {
		err = lab.RouteVia(ctx, lab.Client(0))
		for _, m := range machines {
			err = errors.Join(err, e2e.StartHAProxy(ctx, m))
		}
	}
	if err == nil {
		err = events[0].start(ctx, machines)
	}
	if err != nil {
		return err
	}
	for _, e := range events {
		b.plan.note("%s: %s", e.Product, e.Event)
		for range trials(e) {
			if err := e.try(ctx, lab, machines); err != nil {
				return fmt.Errorf("%s: %w", e.Event, err)
			}
			b.plan.advance(e.lasts + time.Second)
		}
	}
	return nil
}

func (e *serviceEvent) start(ctx context.Context, machines []*netlab.Machine) error {
	if e.theirs {
		advert := 1.0
		if e.Product == servedTheirs {
			advert = 0.1
		}
		check := pgrepCheck
		if e.url {
			check = curlCheck
		}
		for i, m := range machines {
			file := fmt.Sprintf(keepalivedWithCheck, check, "eth0", 101-i, advert, serviceVIP)
			if _, err := m.Must(ctx, "echo '"+file+"' >/etc/keepalived/keepalived.conf && systemctl restart keepalived"); err != nil {
				return err
			}
		}
		return nil
	}
	args := fmt.Sprintf("--vip %v/24", serviceVIP)
	if e.url {
		args += " --check " + checkedURL
	}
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
	for _, m := range machines[1:] {
		if err == nil {
			_, err = m.Must(ctx, "raftvip join lb1 --now --token "+ticket.Token)
		}
	}
	return err
}

// settled returns the owner when the pair is ready for the next trial.
func (e *serviceEvent) settled(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) (*netlab.Machine, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	ready := "sleep 0.3; raftvip status --check"
	otherPhase := fmt.Sprintf(" && sleep 0.%02d", len(e.Gaps)*37%100) // of a periodic check
	switch back := fmt.Sprintf("ip address | grep -q %v", serviceVIP); {
	case e.theirs && e.pauses:
		ready = back
	case e.theirs:
		ready = back + otherPhase
	case e.mend != "":
		ready += otherPhase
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
	if err != nil {
		return nil, err
	}
	return machines[slices.Index(lab.Nodes(), owner)], nil
}

func (e *serviceEvent) try(ctx context.Context, lab *netlab.Lab, machines []*netlab.Machine) error {
	owner, err := e.settled(ctx, lab, machines)
	if err != nil {
		return err
	}
	other := machines[map[bool]int{false: 0, true: 1}[owner == machines[0]]]
	if e.standby {
		owner, other = other, owner
	}
	happen := func() error {
		_, err := owner.Must(ctx, e.command)
		return errors.Join(err, wait.Sleep(ctx, e.lasts))
	}
	if e.wrk {
		return e.underWrk(lab, happen)
	}
	if e.pauses {
		return e.pause(ctx, lab, owner)
	}
	var moves int
	countMoves := func(sign int) error {
		if e.theirs {
			return nil
		}
		out, err := other.Must(ctx, `raftvip history --json | grep -c '"to": *"lb' || true`)
		if err == nil {
			_, err = fmt.Sscan(out, &moves)
		}
		e.Moves += sign * moves
		return err
	}
	if err := countMoves(-1); err != nil {
		return err
	}
	interval := time.Millisecond
	if e.mend != "" {
		interval *= 10 // each request that hangs occupies a thread
	}
	got, err := e2e.RequestDuring(lab.Client(0), serviceVIP, interval, happen)
	e.Gaps, e.Refused, e.Reset = append(e.Gaps, got.Gap), e.Refused+got.Refused, e.Reset+got.Reset
	err = errors.Join(err, countMoves(1))
	if err != nil || e.mend == "" {
		return err
	}
	if got.Gap > e.lasts*95/100 {
		e.Stayed++
	}
	_, err = owner.Must(ctx, e.mend)
	return err
}

func (e *serviceEvent) gapText() string {
	switch text := pair(trial.Summarize(e.Gaps)); e.Stayed {
	case 0:
		return text
	case len(e.Gaps):
		return "no failover"
	default:
		return fmt.Sprintf("%s; %d without a failover", text, e.Stayed)
	}
}

func (e *serviceEvent) underWrk(lab *netlab.Lab, happen func() error) error {
	wrk, err := lab.Client(0).Start(netlab.Cmd{Name: "wrk", Args: []string{"wrk", "-t1", "-c100", "-d10m", fmt.Sprintf("http://%v/", serviceVIP)}})
	if err != nil {
		return err
	}
	err = errors.Join(happen(), wrk.Signal(syscall.SIGINT))
	_, exitErr := wrk.Wait(10 * time.Second)
	requests, failed, parseErr := parseWrk(wrk.Output())
	e.Loaded, e.Requests, e.Errors = e.Loaded+1, e.Requests+requests, e.Errors+failed
	return errors.Join(err, exitErr, parseErr)
}

func (events serviceResults) write(out io.Writer) {
	if len(events) == 0 {
		return
	}
	fmt.Fprint(out, "## A tracked service\n\n")
	events.table().write(out)
}

// table leaves out the events that the run did not reach.
func (events serviceResults) table() *grid {
	t := table("product", "HAProxy on the owner", "trials", "new connections fail for", "refused", "reset", "moves")
	for _, e := range events {
		switch moves := fmt.Sprint(e.Moves); {
		case e.Requests > 0:
			t.add(e.Product, e.Event, fmt.Sprint(e.Loaded), fmt.Sprintf("%d errors in %d requests", e.Errors, e.Requests), "-", "-", "-")
		case e.Paused > 0:
			t.add(e.Product, e.Event, "1", fmt.Sprintf("%d of %d pauses cut open connections", e.Cutting, e.Paused), "-", "-", "-")
		case len(e.Gaps) == 0:
		case strings.HasPrefix(e.Product, "keepalived"):
			moves = "-"
			fallthrough
		default:
			t.add(e.Product, e.Event, fmt.Sprint(len(e.Gaps)), e.gapText(), fmt.Sprint(e.Refused), fmt.Sprint(e.Reset), moves)
		}
	}
	return t
}
