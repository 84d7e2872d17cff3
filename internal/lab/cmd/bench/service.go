package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
)

var serviceVIP = netip.MustParseAddr("10.99.0.100")

// The products and events that the README's table quotes.
const (
	servedPair      = "default pair"
	servedThree     = "three voters"
	servedTheirs    = "keepalived, 100 ms"
	killed          = "is killed"
	byProcessEvents = ", tracked by vrrp_track_process"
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
	// Slowest has the longest time of each trial that a successful request took.
	Slowest []time.Duration `json:"slowest_ns"`
	// Open is the number of idle connections before each trial. LeftOpen counts those of all trials whose client was not told.
	Open     int `json:"open,omitempty"`
	LeftOpen int `json:"left_open,omitempty"`
	// Stayed counts the trials in which the client failed until the end.
	Stayed int `json:"stayed,omitempty"`
	// Requests and Errors are those of wrk in the Loaded trials.
	Loaded   int `json:"wrk_trials,omitempty"`
	Requests int `json:"wrk_requests,omitempty"`
	Errors   int `json:"wrk_errors,omitempty"`

	// Cutting counts those of the Paused that cut open connections.
	Paused  int `json:"pauses,omitempty"`
	Cutting int `json:"pauses_that_cut,omitempty"`

	// by is the default pair if it is nil.
	by                      manager
	command                 string
	wrk, pauses, losesPower bool
	trials                  int
	// mend ends a fault that "systemctl start" does not.
	mend string
	// every is the time between two requests; 0 is a millisecond.
	every time.Duration
	// lasts is how long the client goes on after the command. final ends the machine.
	lasts time.Duration
	final bool
	// standby moves the event to the other machine. That shows what its work alone costs on shared processors.
	standby bool
}

type serviceResults []*serviceEvent

const kill = "systemctl kill --signal KILL haproxy"

func (b *bench) serviceSteps() []step {
	const (
		loop  = "for i in $(seq 30); do " + kill + "; sleep 2; done"
		brief = 200 * time.Millisecond
		// What dpkg runs when it replaces the package. Debian reloads HAProxy, which an image may forbid.
		// The reload returns before the new worker exists.
		upgrade = "rm -f /usr/sbin/policy-rc.d; was=$(pgrep -n haproxy); export DPKG_MAINTSCRIPT_PACKAGE=haproxy; " +
			"DPKG_MAINTSCRIPT_NAME=prerm /var/lib/dpkg/info/haproxy.prerm upgrade 99 && DPKG_MAINTSCRIPT_NAME=postinst /var/lib/dpkg/info/haproxy.postinst configure 2.0 && " +
			`timeout 5 sh -c "while [ \$(pgrep -n haproxy) = $was ]; do sleep 0.1; done"`
		upgraded = "its package is upgraded"
		paused   = "its machine pauses ten times for 1.5 s"
	)
	few := max(1, b.n/6)
	events := serviceResults{
		{Event: "is stopped", command: "systemctl stop haproxy", trials: b.n, lasts: brief},
		{Event: "is restarted", command: restartHAProxy, trials: b.n, lasts: brief},
		{Event: upgraded, command: upgrade, trials: few, lasts: brief},
		{Event: "is reloaded", command: "systemctl reload haproxy", trials: few, lasts: brief},
		{Event: "is restarted under wrk, with drain_connections", command: "sleep 1; systemctl restart haproxy", trials: few, lasts: time.Second, wrk: true, by: byRaftvip{drains: true}},
		{Event: "its machine shuts down", command: "systemctl --no-block poweroff", trials: few, lasts: 2 * time.Second, final: true},
		{Event: "keeps running, and the standby shuts down", command: "systemctl --no-block poweroff", trials: few, lasts: 2 * time.Second, final: true, standby: true},
	}
	events = append(events, stuckEvents(b.n, len(b.adverts) > 0, b.builds(0)[1:])...)
	events = append(events, serviceResults{
		{Event: "crashes every 2 s for a minute", command: loop, trials: 1},
		{Event: paused, trials: 10, lasts: 3 * time.Second, pauses: true},
	}...)
	if len(b.adverts) > 0 {
		fast, usual := sameDetection.Advert, byKeepalived{time.Second, pgrepCheck}
		events = append(events, serviceResults{
			{by: byKeepalived{fast, processEvents}, Event: "is stopped" + byProcessEvents, command: "systemctl stop haproxy", trials: b.n, lasts: brief},
			// Debian's unit would restart HAProxy before this check notices.
			{by: byKeepalived{fast, pgrepCheck}, Event: "is killed and stays down, checked by pgrep", command: kill + "; systemctl stop haproxy", trials: few, lasts: 3500 * time.Millisecond},
			{by: usual, Event: upgraded, command: upgrade, trials: few, lasts: brief},
			{by: usual, Event: paused, trials: 10, lasts: 3 * time.Second, pauses: true},
		}...)
	}
	b.rep.Service = append(b.rep.Service, events...)
	return b.eventSteps("service", events)
}

// eventSteps returns the steps that measure the events.
func (b *bench) eventSteps(section string, events serviceResults) (steps []step) {
	// Events share a pair of machines, unless they need another file or end a machine. The pauses come
	// last, because they raise the timeout.
	var shared []serviceResults
	add := func(name string, trials func(*serviceEvent) int, all ...*serviceEvent) {
		takes := 2 * opening
		for _, e := range all {
			takes += time.Duration(trials(e)) * e.takes()
		}
		steps = append(steps, step{
			section: section, name: all[0].Product + ": " + name, theirs: !all[0].ours(), takes: takes,
			run: func(ctx context.Context) error { return b.tryEvents(ctx, all, trials) },
		})
	}
	planned := func(e *serviceEvent) int { return e.trials }
	for _, e := range events {
		e.by = cmp.Or[manager](e.by, byRaftvip{})
		e.Product = e.by.name()
		switch at := slices.IndexFunc(shared, func(all serviceResults) bool { return all[0].by == e.by }); {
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
	return steps
}

// takes is about how long a trial takes.
func (e *serviceEvent) takes() time.Duration {
	return e.lasts + time.Second + time.Duration(e.Open)*150*time.Microsecond
}

func (e *serviceEvent) ours() bool {
	return strings.HasPrefix(e.Product, servedPair) || e.Product == servedThree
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

func (events serviceResults) write(out io.Writer) {
	if len(events) == 0 {
		return
	}
	fmt.Fprint(out, "## A tracked service\n\n")
	events.table().write(out)
}

func (events serviceResults) without(product string) serviceResults {
	return slices.DeleteFunc(slices.Clone(events), func(e *serviceEvent) bool { return e.Product == product })
}

// table leaves out the events that the run did not reach.
func (events serviceResults) table() *grid {
	t := table("product", "HAProxy on the owner", "trials", "new connections fail for", "slowest request", "refused", "reset", "moves")
	for _, e := range events {
		switch moves := fmt.Sprint(e.Moves); {
		case e.Requests > 0:
			t.add(e.Product, e.Event, fmt.Sprint(e.Loaded), fmt.Sprintf("%d errors in %d requests", e.Errors, e.Requests), "-", "-", "-", "-")
		case e.Paused > 0:
			t.add(e.Product, e.Event, "1", fmt.Sprintf("%d of %d pauses cut open connections", e.Cutting, e.Paused), "-", "-", "-", "-")
		case len(e.Gaps) == 0:
		case !e.ours():
			moves = "-"
			fallthrough
		default:
			t.add(e.Product, e.Event, fmt.Sprint(len(e.Gaps)), e.gapText(), cellOf(e.Slowest).short(), fmt.Sprint(e.Refused), fmt.Sprint(e.Reset), moves)
		}
	}
	return t
}
