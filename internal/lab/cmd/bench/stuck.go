package main

import "time"

// This file has the faults in which HAProxy runs, and serves nobody.

const (
	hung    = "hangs (SIGSTOP)"
	rejects = "fails every request"
	byCurl  = ", checked by curl"

	checkedURL = "http://127.0.0.1/"
	// pgrepCheck is the most common check of public files. curlCheck has the timing of "raftvip init --check".
	pgrepCheck = `script "/usr/bin/pgrep -x haproxy"
    interval 2`
	curlCheck = `script "/usr/bin/curl -fsm1 -o /dev/null ` + checkedURL + `"
    interval 1
    fall 2`
)

// stuckEvents last until the trial mends them.
func stuckEvents(trials int, withTheirs bool) serviceResults {
	hang := func(e serviceEvent) *serviceEvent {
		e.command, e.mend = "systemctl kill --signal STOP haproxy", "systemctl kill --signal CONT haproxy"
		e.lasts = 4500 * time.Millisecond
		return &e
	}
	reject := func(e serviceEvent) *serviceEvent {
		const reload = " /etc/haproxy/haproxy.cfg && systemctl reload haproxy"
		e.command, e.mend = "sed -i 's/http-request /&reject #/'"+reload, "sed -i 's/reject #//'"+reload
		e.lasts = 3500 * time.Millisecond
		return &e
	}
	events := serviceResults{
		hang(serviceEvent{Event: hung, trials: trials}),
		hang(serviceEvent{Product: servedThree, Event: hung, trials: trials}),
		reject(serviceEvent{Event: rejects + ", with --check", trials: trials, url: true}),
	}
	if !withTheirs {
		return events
	}
	return append(events,
		hang(serviceEvent{Product: servedTheirs, Event: hung + ", checked by pgrep", trials: 1, theirs: true}), // the outcome does not vary
		hang(serviceEvent{Product: servedTheirs, Event: hung + byCurl, trials: trials, theirs: true, url: true}),
		reject(serviceEvent{Product: servedTheirs, Event: rejects + byCurl, trials: trials, theirs: true, url: true}))
}
