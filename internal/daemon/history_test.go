package daemon_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
)

// historySince returns a node's moves and outages since a time, without the numbers that a commit changes.
func historySince(m *daemontest.Machine, since time.Time) (moves, outages []api.Move) {
	for _, e := range daemontest.Must[[]api.Move](m, api.PathHistory, struct{}{}) {
		e.Seq, e.Term, e.At = 0, 0, e.At.UTC()
		switch {
		case e.At.Before(since):
		case e.Outage:
			outages = append(outages, e)
		case !e.Loss:
			moves = append(moves, e)
		}
	}
	return moves, outages
}

func route(moves []api.Move) (text string) {
	for _, m := range moves {
		text += fmt.Sprintf("%s>%s ", m.From, m.To)
	}
	return strings.TrimSpace(text)
}

func TestSurvivorKeepsTheHistoryOfAnIncident(t *testing.T) {
	for name, interrupt := range map[string]func(*daemontest.Machine) (end func()){
		"lost carrier": func(m *daemontest.Machine) func() {
			plug := func(in bool) { m.Host().ChangeLink(daemontest.Link, func(l *vip.Link) { l.Running = in }) }
			plug(false)
			return func() { plug(true) }
		},
		"power loss": (*daemontest.Machine).PowerOff,
		"restart":    func(m *daemontest.Machine) func() { m.Stop(); return m.Start },
	} {
		t.Run(name, func(t *testing.T) {
			withServedPair(t, nil, func(t *testing.T, p servedPair) {
				began, powerOn := time.Now(), p.first.PowerOff()
				time.Sleep(5 * time.Second)
				p.second.Units.Set(haproxy, false)
				time.Sleep(4 * time.Second)
				p.second.Units.Set(haproxy, true)
				time.Sleep(5 * time.Second)
				failover, outage := historySince(p.second, began)
				if route(failover) != "n1>n2" || len(outage) != 1 {
					t.Fatalf("the history has %+v and %+v, want the failover and one outage", failover, outage)
				}
				check := func(m *daemontest.Machine, want string) {
					t.Helper()
					moves, outages := historySince(m, began)
					if route(moves) != want || moves[0] != failover[0] || !slices.Contains(outages, outage[0]) {
						t.Fatalf("%v has %+v and %+v, want %s with %+v and %+v", m, moves, outages, want, failover, outage)
					}
					if strings.Contains(moves[1].Reason, "n1 stopped responding") {
						t.Errorf("%v blames n1 for the second interruption: %+v", m, moves[1])
					}
				}

				end := interrupt(p.second)
				time.Sleep(3 * time.Second)
				end()
				p.second.Units.Set(haproxy, true)
				p.AwaitOwner(daemontest.VIP, p.second)
				time.Sleep(2 * time.Second)
				check(p.second, "n1>n2 n2>n2")

				powerOn()
				p.AwaitOwner(daemontest.VIP, p.first)
				time.Sleep(20 * time.Second)
				check(p.first, "n1>n2 n2>n2 n2>n1")
				check(p.second, "n1>n2 n2>n2 n2>n1")
			})
		})
	}
}

func TestHistoryHasAStandInThatHandsBackAtOnce(t *testing.T) {
	for _, pause := range []time.Duration{600 * time.Millisecond, time.Second, 4 * time.Second} {
		t.Run(pause.String(), func(t *testing.T) {
			withServedPair(t, nil, func(t *testing.T, p servedPair) {
				p.second.Units.Set(haproxy, false)
				time.Sleep(3 * time.Second)
				began, resume := time.Now(), p.first.Pause()
				p.AwaitOwner(daemontest.VIP, p.second)
				time.Sleep(pause - time.Since(began))
				resume()
				p.AwaitOwner(daemontest.VIP, p.first)
				lost := time.Since(began).Seconds()
				time.Sleep(20 * time.Second)
				for _, m := range p.Machines {
					moves, outages := historySince(m, began)
					if route(moves) != "n1>n2 n2>n1" || strings.Contains(moves[1].Reason, "without owning") {
						t.Fatalf("%v has %+v, want a move to n2 and back", m, moves)
					}
					stated := 0.0
					for _, e := range slices.Concat(moves, outages) {
						stated += e.Gap + e.Failing
					}
					if stated < lost-0.2 || stated > lost+0.3 {
						t.Errorf("clients lost %.2f s, and %v states %.2f s: %+v, %+v", lost, m, stated, moves, outages)
					}
				}
			})
		})
	}
}

// A standby gets the owner's report once a second.
func TestOutageInTheHistoryHasTheOwnersTimes(t *testing.T) {
	for _, phase := range testutil.Sample(100*time.Millisecond, 400*time.Millisecond, 800*time.Millisecond) {
		withServedPair(t, nil, func(t *testing.T, p servedPair) {
			p.second.Units.Set(haproxy, false)
			time.Sleep(4*time.Second + phase)
			failed := time.Now()
			p.first.Units.Set(haproxy, false)
			time.Sleep(3300 * time.Millisecond)
			p.first.Units.Set(haproxy, true)
			time.Sleep(3 * time.Second)
			for _, m := range p.Machines {
				_, outages := historySince(m, failed.Add(-time.Second))
				if len(outages) != 1 || outages[0].At.Sub(failed).Abs() > 50*time.Millisecond || outages[0].Gap < 3.25 || outages[0].Gap > 3.35 {
					t.Errorf("phase %v: %v has %+v, want 3.3 s from %v", phase, m, outages, failed)
				}
			}
		})
	}
}
