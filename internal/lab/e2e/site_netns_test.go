package e2e

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The test of sites asks whether a plain failover still works after a harmless chore. README.md describes it.

const (
	// steadyFor is how long service must last. It is longer than the wait before a preemption.
	steadyFor = 5 * time.Second
	// lastingOutage is the time after which a site counts as not served.
	lastingOutage = 30 * time.Second
	// lateRequests is how long a cloud's owner takes a move for a late request of its peer, and undoes it. A fault
	// in that time would be a second event.
	lateRequests = 15 * time.Second
)

// TestSiteFailsOverAfterAChore is the case of CI.
func TestSiteFailsOverAfterAChore(t *testing.T) {
	runWeek(t, haproxyGuideSite, []siteCase{{restartJournald, theStandby, deadService}}, new(siteTally))
}

// runWeek runs the cases at one site for each manager, and judges those of this build.
func runWeek(t *testing.T, kind *siteKind, cases []siteCase, tally *siteTally, controls ...manager) {
	netlab.Require(t, netlab.Deploy)
	buildFor(t, controls...)
	stallsOtherLabs := kind.hasLargeTables // while a machine loads them
	if !stallsOtherLabs {
		t.Parallel()
	}
	managers := append([]manager{byRaftvip}, controls...)
	weeks := make([][]siteOutcome, len(managers))
	var sites sync.WaitGroup
	for i, by := range managers {
		sites.Go(func() {
			t.Run(string(by), func(t *testing.T) {
				w := &week{day: new(day), kind: kind}
				newSite(t, w.recipe(), by)
				for _, c := range cases {
					weeks[i] = append(weeks[i], w.live(c))
				}
			})
		})
		if stallsOtherLabs {
			sites.Wait()
		}
	}
	sites.Wait()
	for n, c := range cases {
		r := siteResult{kind: kind, siteCase: c, controls: len(controls), seen: make(map[manager]siteOutcome)}
		for i, by := range managers {
			if n < len(weeks[i]) { // -run can leave a site out, and one that has ended early has failed the test already
				r.seen[by] = weeks[i][n]
			}
		}
		if err := tally.judge(r); err != nil {
			t.Errorf("%v\n%v\n%s", r, err, r.seen[byRaftvip].journals)
		} else {
			t.Log(r)
		}
	}
}

// A week is a site that meets chores and faults.
type week struct {
	*day
	kind *siteKind
}

// live runs a case, and leaves the site whole.
func (w *week) live(c siteCase) (seen siteOutcome) {
	began := time.Now()
	var settled time.Duration
	if c.chore.isFree {
		settled = steadyFor // a preemption is no cost of the chore
	}
	if _, err := w.awaitSteady(settled); err != nil {
		return siteOutcome{unready: fmt.Errorf("before the chore: %w", err)}
	}
	worked := w.machine(c.on)
	seen.ofChore = w.costOf(c.chore.isFree, func() {
		w.judging(c, c.chore.isHarmless(), func() {
			c.chore.do(w, worked)
			if _, err := w.awaitSteady(statusLag + 2*statusEvery); err != nil { // long enough for a false alarm
				seen.unready = fmt.Errorf("after the chore: %w", err)
			}
		})
	})
	if w.kind.inCloud {
		time.Sleep(lateRequests)
	}
	if seen.unready == nil {
		seen.ofFault = w.costOf(c.fault.isCompared, func() {
			w.judging(c, false, func() { seen.siteFailover = w.suffer(c.fault) })
		})
	}
	for _, m := range w.pair {
		seen.journals += w.run(m, fmt.Sprintf("journalctl --no-pager -o short-precise -n 80 --since @%d -u 'raftvip*' -u keepalived", began.Unix()))
		if _, err := m.Must(w.ctx, "systemctl is-active "+w.unitOf(m)); err != nil && w.unitOf(m) == "raftvip" {
			w.complain("%v: the daemon of %s has ended", c, m.Name)
			w.run(m, "systemctl start raftvip")
		}
	}
	if c.chore.end != nil {
		c.chore.end(w, worked)
		time.Sleep(steadyFor) // the preferred node takes the address back
	}
	w.awaitWhole()
	return seen
}

// judging holds status and history to what a client sees during a step.
func (w *week) judging(c siteCase, harmless bool, step func()) {
	if w.manager != byRaftvip {
		step()
		return
	}
	truth := w.watchTruth(w.daemons(), w.destinations())
	defer truth.stop()
	truth.unwatched = w.kind.furtherAddresses()
	truth.harmless = harmless && w.kind.migrates == "" // a migration is half done, or the node may not have heard its peer
	if w.unitOf(w.first) == "keepalived" {
		truth.blindFor(untrackedFault, 0, steadyFor) // raftvip has no check on that machine
	}
	request := truth.recording(w.request)
	stopRequests := repeatUntil(2*requestEvery, func() { _ = request() }) // the watch has the result
	defer stopRequests()
	step()
	stopRequests()
	if err := truth.judge(); err != nil {
		w.t.Errorf("%v: %v", c, err)
	}
}

// costOf runs a step, and returns what a client lost meanwhile if that is wanted, or nil.
func (w *week) costOf(wanted bool, step func()) *siteCost {
	if !wanted {
		step()
		return nil
	}
	control := netlab.StartControl(0)
	defer control.Stop()
	var mu sync.Mutex
	answers := []siteAnswer{{by: w.first}} // the step can be faster than the first request
	began := time.Now()
	stop := repeatUntil(requestEvery, func() {
		at := time.Since(began)
		m, err := w.servedBy("/local")
		mu.Lock()
		defer mu.Unlock()
		answers = append(answers, siteAnswer{requestResult{at, err}, m})
	})
	defer stop() // if the step ends the test
	step()
	stop()
	return costOfAnswers(answers, control.Max())
}

// suffer applies a fault, and repairs it.
func (w *week) suffer(fault *siteFault) (seen siteFailover) {
	failed, lasts := w.machine(fault.of), steadyFor
	if fault.isCompared && w.kind.inCloud {
		lasts += cloudDelay // a needless move must have time to show
	}
	fault.begin(w, failed)
	if seen.gap, seen.unserved = w.awaitSteady(lasts); seen.unserved != nil {
		seen.alarmed = w.allRaiseAlarm()
	}
	fault.repair(w, failed)
	_, seen.unrepaired = w.awaitSteady(lasts)
	return seen
}

// allRaiseAlarm reports whether the status of every daemon shows a fault.
func (w *week) allRaiseAlarm() bool {
	for _, m := range w.daemons() {
		st, err := askDaemon[api.Status](w.ctx, m, api.PathStatus)
		if err != nil || !slices.Contains([]api.HealthState{api.Degraded, api.Outage}, st.Health.State) {
			return false
		}
	}
	return true
}

// awaitSteady waits until one machine has served all requests for a time, and makes it week.first.
// gap is the time until the last failed request.
func (w *week) awaitSteady(lasts time.Duration) (gap time.Duration, failure error) {
	began, failure := time.Now(), errors.New("the address keeps moving")
	for since := began; since.Sub(began) < lastingOutage; time.Sleep(shortEvery) {
		switch m, err := w.servedBy("/local"); {
		case err != nil:
			since, gap, failure = time.Now(), time.Since(began), err
		case m != w.first:
			since, w.first = time.Now(), m
		case time.Since(since) >= lasts:
			w.second = w.peerOf(m)
			return gap, nil
		}
	}
	return gap, failure
}

// awaitRest waits until the site could lose any machine.
func (w *week) awaitRest() {
	if w.kind.staysHybrid {
		w.awaitOwner(w.named(w.kind.migrates)) // it preempts only 10 s after a start of its service
	}
	if len(w.daemons()) < len(w.pair) {
		time.Sleep(steadyFor) // keepalived cannot be asked
		return
	}
	err := netlab.WaitFor(bounded(w.t, lastingOutage), "a healthy status", func() error {
		time.Sleep(statusEvery)
		for _, m := range w.pair {
			if st, err := askDaemon[api.Status](w.ctx, m, api.PathStatus); err != nil || st.Health.State != api.Healthy {
				return errors.Join(fmt.Errorf("%s says %v", m.Name, st.Health), err)
			}
		}
		return nil
	})
	if err != nil {
		w.complain("%v", err)
	}
}

// complain fails the test for this build, and only notes a fault of a control.
func (w *week) complain(format string, args ...any) {
	w.t.Helper()
	if w.t.Logf(format, args...); w.manager == byRaftvip {
		w.t.Fail()
	}
}

func (w *week) unitOf(m *netlab.Machine) string {
	if stayed := w.kind.migrates != "" && w.kind.migrates != m.Name; stayed || w.manager == byKeepalived {
		return "keepalived"
	}
	return "raftvip"
}

// daemons returns the machines that run raftvip.
func (w *week) daemons() []*netlab.Machine {
	return slices.DeleteFunc(slices.Clone(w.pair), func(m *netlab.Machine) bool { return w.unitOf(m) != "raftvip" })
}

// named returns a member, or nil.
func (w *week) named(name string) *netlab.Machine {
	if i := slices.IndexFunc(w.pair, func(m *netlab.Machine) bool { return m.Name == name }); i >= 0 {
		return w.pair[i]
	}
	return nil
}

// request asks for the page that the check requests, so status must agree with its result.
func (w *week) request() error {
	_, err := w.servedBy("/")
	return err
}

// servedBy requests a page from each address, and returns the machine behind the first.
func (w *week) servedBy(path string) (m *netlab.Machine, err error) {
	addresses := w.kind.addresses
	if addresses == nil {
		addresses = []netip.Addr{documentedVIP}
	}
	for _, address := range slices.Backward(addresses) {
		via := dialer{from: w.lab.Client(0), to: address, port: web{}.port()}
		if address == insideVIP {
			via.from = w.lab.Node(2)
		}
		page, err := getPage(via, path)
		if m = w.named(page); m == nil {
			return nil, cmp.Or(err, fmt.Errorf("%v answers %q", address, page))
		}
	}
	return m, nil
}

// getPage gives up before the kernel repeats a SYN.
func getPage(via dialer, path string) (string, error) {
	var body []byte
	err := via.once(900*time.Millisecond, func(c net.Conn) error {
		if _, err := io.WriteString(c, "GET "+path+webHeaders+"\r\n"); err != nil {
			return err
		}
		response, err := http.ReadResponse(bufio.NewReader(c), nil)
		if err == nil {
			body, err = io.ReadAll(response.Body)
		}
		return err
	})
	return string(body), err
}
