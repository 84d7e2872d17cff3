package main

import (
	"fmt"
	"io"
	"time"
)

// This file measures a restart of HAProxy while it has many idle connections.

const (
	restartSection = "restart"
	restartHAProxy = "systemctl restart haproxy"
	// The README quotes someConnections.
	someConnections, manyConnections = 5000, 50_000
	// shortDrain replaces the default of 25 s, which idle connections use up. The section tables has that default.
	shortDrain = time.Second
	// tickleTime is how long the new owner takes for one round of tickles, per connection.
	tickleTime = 40 * time.Microsecond
)

type restartResults serviceResults

func restartedWith(open int) string {
	return fmt.Sprintf("is restarted with %d open connections", open)
}

func (b *bench) restartSteps() []step {
	var events serviceResults
	add := func(by manager, open int) {
		events = append(events, &serviceEvent{
			by: by, Event: restartedWith(open), Open: open, command: restartHAProxy, trials: b.n, lasts: max(200*time.Millisecond, time.Duration(open)*tickleTime),
		})
	}
	for _, open := range []int{someConnections, manyConnections} {
		add(byRaftvip{drainFor: shortDrain}, open)
		if open == someConnections {
			add(byRaftvip{drainFor: shortDrain, three: true}, open)
			for _, p := range b.builds(0)[1:] {
				add(byRaftvip{drainFor: shortDrain, older: p.Older, binary: p.Binary}, open)
			}
		}
		if len(b.adverts) > 0 {
			add(byKeepalived{sameDetection.Advert, processEvents}, open)
		}
	}
	for _, open := range []int{0, someConnections} {
		add(byRaftvip{drainFor: shortDrain, apart: true}, open)
		if len(b.adverts) > 0 {
			add(keepalivedApart{byKeepalived{sameDetection.Advert, processEvents}}, open)
		}
	}
	b.rep.Restart = restartResults(events)
	return b.eventSteps(restartSection, events)
}

// headline is the README's row.
func (r restartResults) headline() []string {
	event := restartedWith(someConnections)
	return serviceResults(r).row("busy service: HAProxy "+event, event, event)
}

func (r restartResults) table() *grid {
	t := table("open connections", "product", "new connections fail for", "slowest request", "refused", "reset", "left open")
	for _, e := range r {
		t.add(fmt.Sprint(e.Open), e.Product, cellOf(e.Gaps).withN(), cellOf(e.Slowest).short(), fmt.Sprint(e.Refused), fmt.Sprint(e.Reset), fmt.Sprint(e.LeftOpen))
	}
	return t
}

func (r restartResults) write(w io.Writer) {
	if len(r) > 0 {
		fmt.Fprint(w, "## A restart with many connections\n\n")
		r.table().write(w)
	}
}
