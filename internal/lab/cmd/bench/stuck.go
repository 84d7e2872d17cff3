package main

import (
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
)

// This file has the faults in which HAProxy runs, and serves nobody.

const (
	hung    = "hangs (SIGSTOP)"
	rejects = "fails every request"
	byCurl  = ", checked by curl"
)

// slowClient is the interval of a client whose requests may hang, because each occupies a thread.
const slowClient = 10 * time.Millisecond

// stuckEvents last until the trial mends them. Those that the README quotes have all trials.
func stuckEvents(trials int, withTheirs bool, olderBuilds []trial.Raftvip) serviceResults {
	few := max(1, trials/4)
	hang := func(e serviceEvent) *serviceEvent {
		e.command, e.mend = "systemctl kill --signal STOP haproxy", "systemctl kill --signal CONT haproxy"
		e.lasts, e.every = 4500*time.Millisecond, slowClient
		return &e
	}
	reject := func(e serviceEvent) *serviceEvent {
		const reload = " /etc/haproxy/haproxy.cfg && systemctl reload haproxy"
		e.command, e.mend = "sed -i 's/http-request /&reject #/'"+reload, "sed -i 's/reject #//'"+reload
		e.lasts, e.every = 3500*time.Millisecond, slowClient
		return &e
	}
	events := serviceResults{
		hang(serviceEvent{Event: hung, trials: trials}),
		hang(serviceEvent{by: byRaftvip{three: true}, Event: hung, trials: trials}),
		reject(serviceEvent{Event: rejects + ", with --check", trials: few, by: byRaftvip{checksURL: true}}),
	}
	for _, p := range olderBuilds {
		events = append(events, hang(serviceEvent{by: byRaftvip{older: p.Older, binary: p.Binary}, Event: hung, trials: trials}))
	}
	if !withTheirs {
		return events
	}
	pgrep, curl := byKeepalived{sameDetection.Advert, pgrepCheck}, byKeepalived{sameDetection.Advert, curlCheck}
	return append(events,
		hang(serviceEvent{by: pgrep, Event: hung + ", checked by pgrep", trials: 1}), // the outcome does not vary
		hang(serviceEvent{by: curl, Event: hung + byCurl, trials: trials}),
		reject(serviceEvent{by: curl, Event: rejects + byCurl, trials: few}))
}
