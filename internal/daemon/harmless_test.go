package daemon_test

import (
	"context"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check/urlcheck"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// The tests in this file hold the defaults to one rule: only a fact or the operator's check moves an address or
// ends a connection.

const unavailable = urlcheck.StatusError(503)

func TestStopWaitsOnlyWhileAnotherNodeServes(t *testing.T) {
	for name, tt := range testutil.SampleNamed(map[string]struct {
		fail   func(*daemontest.Machine)
		within time.Duration // the stopping service serves from the takeover on
	}{
		"its service stops": {func(m *daemontest.Machine) { m.Units.Set(haproxy, false) }, 300 * time.Millisecond},
		"its daemon stops":  {func(m *daemontest.Machine) { m.Stop() }, 500 * time.Millisecond},
		"it loses power":    {func(m *daemontest.Machine) { m.PowerOff() }, 1600 * time.Millisecond},
	}) {
		t.Run(name, func(t *testing.T) {
			withServedPair(t, nil, func(t *testing.T, p servedPair) {
				p.first.Connect(daemontest.VIP)
				p.first.Units.BeginStop(haproxy)
				time.Sleep(5 * time.Second)
				if stop := stopWaitsFor(p.first); !stop.Draining {
					t.Fatalf("beside a healthy peer the stop waits for %+v", stop)
				}
				tt.fail(p.second)
				time.Sleep(tt.within)
				if stop := stopWaitsFor(p.first); stop != (api.ServiceStop{}) {
					t.Errorf("the stop still waits for %+v", stop)
				}
			})
		})
	}
}

func TestClientsDoNotStayOnANodeWhoseCheckFails(t *testing.T) {
	for _, drainsAlready := range testutil.Sample(false, true) {
		withServedPair(t, nil, func(t *testing.T, p servedPair) {
			p.set(state.SetCommand{Check: new(healthz)})
			p.staysHealthy(3 * time.Second)
			p.first.Connect(daemontest.VIP)
			if drainsAlready {
				daemontest.Must[api.TransferResult](p.first, api.PathTransfer, api.TransferRequest{})
			}
			p.first.Units.Respond(unavailable)
			p.after(2*time.Second, p.second, "degraded")
			if events := p.first.Events(); !mentions(events, "reset") {
				t.Errorf("drains already: %t; the events are %q", drainsAlready, events)
			}
		})
	}
}

func TestBusyServiceIsOnlyReportedUntilTheCheckFails(t *testing.T) {
	withServedPair(t, nil, func(t *testing.T, p servedPair) {
		p.first.Units.Occupy(haproxy, true)
		p.after(5*time.Second, p.first, "degraded: new clients wait")
		p.after(20*time.Second, p.first, "degraded: new clients wait")
		if fix := p.first.Status().Problems[0].Fix.String(); !strings.Contains(fix, "--check") {
			t.Errorf("the hint is %q", fix)
		}
		p.set(state.SetCommand{Check: new(healthz)})
		p.after(3*time.Second, p.first, "degraded")
		p.first.Units.Respond(context.DeadlineExceeded)
		p.after(2*time.Second, p.second, "degraded: check "+healthz+" fails on n1 (timed out)")
	})
}

func TestAlternatingFailuresOfTheCheckAreEachLeftAtOnce(t *testing.T) {
	testutil.Long(t)
	withServedPair(t, nil, func(_ *testing.T, p servedPair) {
		p.set(state.SetCommand{Check: new(healthz)})
		p.staysHealthy(3 * time.Second)
		owner, standby := p.first, p.second
		for range 8 {
			owner.Units.Respond(unavailable)
			p.after(2*time.Second, standby, "degraded")
			owner.Units.Respond(nil)
			time.Sleep(time.Second)
			owner, standby = standby, owner
		}
	})
}

func TestPortThatIsClosedOnPurposeCanBeAccepted(t *testing.T) {
	const stats = 8404
	withServedPair(t, nil, func(t *testing.T, p servedPair) {
		transfer := func() { daemontest.Must[api.TransferResult](p.first, api.PathTransfer, api.TransferRequest{}) }
		for _, m := range p.Machines {
			m.Units.Listen(haproxy, 80, stats)
		}
		for range 2 { // each node sees the port of the other in both roles
			time.Sleep(5 * time.Second)
			transfer()
		}
		p.staysHealthy(3 * time.Second)
		for _, m := range p.Machines {
			m.Units.Filter(func(to netip.AddrPort) bool { return to.Port() != stats })
		}
		p.after(5*time.Second, p.first, "degraded: port 8404")
		if fix := p.first.Status().Problems[0].Fix.String(); !strings.HasSuffix(fix, "raftvip service accept-closed 8404") {
			t.Errorf("the hint is %q", fix)
		}
		if _, err := daemontest.Call[api.Done](p.first, api.PathAcceptClosed, api.AcceptClosedRequest{Port: stats + 1}); err == nil {
			t.Error("a mistyped port is accepted")
		}
		daemontest.Must[api.Done](p.first, api.PathAcceptClosed, api.AcceptClosedRequest{Port: stats})
		p.staysHealthy(15 * time.Second)
		transfer()
		p.after(15*time.Second, p.second, "healthy")
		p.second.Units.Filter(dropAll)
		p.after(5*time.Second, p.second, "outage: port 80")
	})
}

func TestStoppingDaemonDrainsOnlyWhileThatIsHarmless(t *testing.T) {
	for name, tt := range testutil.SampleNamed(map[string]struct {
		drain       time.Duration
		after2s     func(servedPair)
		least, most time.Duration // in seconds
	}{
		"by default":           {0, func(servedPair) {}, 3, 5},
		"on request":           {time.Minute, func(servedPair) {}, 24, 27},
		"its check fails":      {time.Minute, func(p servedPair) { p.first.Units.Respond(unavailable) }, 2, 4},
		"its peer loses power": {time.Minute, func(p servedPair) { p.second.PowerOff() }, 2, 5},
	}) {
		t.Run(name, func(t *testing.T) {
			withServedPair(t, nil, func(t *testing.T, p servedPair) {
				p.set(state.SetCommand{Check: new(healthz), Drain: &tt.drain})
				p.staysHealthy(3 * time.Second)
				p.first.Connect(daemontest.VIP)
				var event sync.WaitGroup
				defer event.Wait()
				event.Go(func() { time.Sleep(2 * time.Second); tt.after2s(p) })
				began := time.Now()
				p.first.Stop()
				if took := time.Since(began); took < tt.least*time.Second || took > tt.most*time.Second {
					t.Errorf("the daemon stopped after %v, want %d to %d s", took, tt.least, tt.most)
				}
			})
		})
	}
}
