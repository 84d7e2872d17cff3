package e2e

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// An appClient is a real client of a recipe's application.
type appClient interface {
	// request makes one short request on a new connection, and gives up within a second. Calls overlap.
	request() error
	// hold begins what has to outlast a step, such as downloads or stored keys. finish returns what was lost,
	// with errCut if that is only connections to a machine or process that may have ended.
	hold() (finish func() error)
}

var errCut = errors.New("a connection was cut")

const (
	requestEvery = 50 * time.Millisecond
	statusEvery  = time.Second
)

// repeatUntil calls f now and at every interval, each time in a new goroutine. stop waits for them.
func repeatUntil(interval time.Duration, f func()) (stop func()) {
	var all sync.WaitGroup
	done := make(chan struct{})
	all.Go(func() {
		ticks := time.NewTicker(interval)
		defer ticks.Stop()
		for {
			all.Go(f)
			select {
			case <-ticks.C:
			case <-done:
				return
			}
		}
	})
	return sync.OnceFunc(func() { close(done); all.Wait() })
}

// runEvent observes and judges each step. Steps under keepalived alone only add to the baseline.
func (s *site) runEvent(e recipeEvent, baseline map[string]observation) {
	s.first, s.second = s.pair[0], s.pair[1]
	if s.waitOwner(documentedVIP, s.pair...) == s.second {
		s.first, s.second = s.second, s.first
	}
	for i, step := range e.steps {
		before := s.manager
		seen := s.observe(step, func() {
			step.do(s)
			if i == len(e.steps)-1 {
				s.awaitWhole()
			}
			s.awaitServed()
		})
		s.t.Logf("result under %s: %s: %v", before, step.name, seen)
		if before == byKeepalived && s.manager == byKeepalived {
			baseline[step.name] = seen
			continue
		}
		if os.Getenv(envRecipeEvents) == "" {
			step.outage = busyOutage
		}
		if theirs, ran := baseline[step.name]; ran {
			step = step.noWorseThan(theirs)
		}
		if err := seen.judge(step); err != nil {
			s.t.Errorf("%s: %v; the machine's longest stall was %v", step.name, err, seen.stall)
			s.logJournals() // a later reboot would lose them
		}
		if s.recipe.pastesHints {
			s.pasteHints()
		}
	}
}

// observe records what the client and status see while f runs, and for a second afterwards.
func (s *site) observe(step eventStep, f func()) (seen observation) {
	var mu sync.Mutex
	control := netlab.StartControl(0)
	defer control.Stop()
	finish := sync.OnceValue(s.client.hold())
	defer finish() // if f ends the test
	truth := s.watchTruth(s.pair, s.inNeighbourCache)
	defer truth.stop()
	truth.servesLate, truth.harmless = s.recipe.servesLate, step.quiet || step.harmless
	if step.blind != "" {
		truth.blindFor(step.blind, 0, step.blindFor)
	}
	request := truth.recording(s.client.request)
	stopRequests := repeatUntil(requestEvery, func() { _ = request() }) // the watch has the result
	defer stopRequests()
	asked := s.pair
	if s.manager == byKeepalived || !step.quiet {
		asked = nil
	}
	stopStatus := repeatUntil(statusEvery, func() {
		results := s.status.poll(s.ctx, asked, truth.began)
		mu.Lock()
		defer mu.Unlock()
		seen.statuses = append(seen.statuses, results...)
	})
	defer stopStatus()
	f()
	time.Sleep(time.Second)
	stopRequests()
	stopStatus()
	truth.stop()
	seen.lost, seen.stall = finish(), control.Max()
	seen.untrue, seen.requests = s.judgeTruth(truth), truth.requests
	return seen
}

// A statusPoller runs "status --check" on the running machines.
type statusPoller struct {
	mu  sync.Mutex
	off *netlab.Machine
}

// leaveOut names the machine that is off, or nil. It waits for the commands that are running.
func (p *statusPoller) leaveOut(m *netlab.Machine) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.off = m
}

func (p *statusPoller) isLeftOut(m *netlab.Machine) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.off == m
}

func (p *statusPoller) poll(ctx context.Context, machines []*netlab.Machine, began time.Time) (results []statusResult) {
	if !p.mu.TryLock() {
		return nil // on a busy machine, overlapping polls would starve the client
	}
	defer p.mu.Unlock()
	for _, m := range machines {
		if m == p.off {
			continue
		}
		at := time.Since(began)
		o, err := m.Run(ctx, "raftvip status --check")
		if err != nil {
			o.Stdout = err.Error()
		}
		results = append(results, statusResult{at: at, node: m.Name, code: o.Code, text: strings.TrimSpace(o.Stdout)})
	}
	return results
}
