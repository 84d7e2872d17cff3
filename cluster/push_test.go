package cluster

import (
	"context"
	"encoding/json"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

// Each new leader of a group hears from the other nodes directly after its election, and again when
// their health changes.
func TestGroupLeaderGetsReportsDirectly(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all := patientNodes(t)
		configure(t, all, instancesIn("a"))
		testutil.Eventually(t, "the group has its list", func() bool { return listed(all, map[string]string{"a": "192.0.2.1 "}) })
		id, _ := all[0].State().GroupByName("a")
		from := leading(all...)
		from.SetHealth(json.RawMessage(`"well"`))
		for _, to := range all {
			if to == from {
				continue
			}
			testutil.Eventually(t, "the group has moved", func() bool {
				for _, m := range all {
					if m != to && m.Group(id).Status().Leading {
						t.Logf("transfer: %v", m.Group(id).Transfer(t.Context(), to.Self().NodeID, "test", false))
					}
				}
				return to.Group(id).Status().Leading
			})
			for _, hint := range []string{`"well"`, `"failing"`, `"well"`} {
				from.SetHealth(json.RawMessage(hint))
				testutil.Eventually(t, "a push of "+hint, func() bool {
					elected := to.Group(id).Status().Since
					to.reports.mu.Lock()
					defer to.reports.mu.Unlock()
					p := to.reports.pushed[from.Self().NodeID]
					return string(p.Health) == hint && p.at >= elected
				})
			}
		}
	})
}

func TestNewerOfPushedAndRegularReportWins(t *testing.T) {
	for _, tt := range []struct {
		ahead, age time.Duration // of the push
		want       string
	}{{time.Millisecond, 0, "pushed"}, {-time.Millisecond, 0, "relayed"}, {time.Hour, reportFresh + 1, "relayed"}} {
		clock, table := time.Now(), newReportTable(func() time.Duration { return time.Minute })
		table.put(SeenReport{Report: Report{NodeID: "a", Health: json.RawMessage("relayed"), Clock: clock}, Age: time.Second})
		table.pushed["a"] = pushedAt{push{Health: json.RawMessage("pushed"), Clock: clock.Add(tt.ahead)}, time.Minute - tt.age}
		if got := table.withPushes(table.all())[0]; string(got.Health) != tt.want || (got.Age == 0) != (tt.want == "pushed") {
			t.Errorf("%+v: %s of age %v", tt, got.Health, got.Age)
		}
	}
}

// The leader would otherwise decide by the old report until the next second.
func TestReportThatDoesNotArriveIsDueAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		all := patientNodes(t)
		leader := leading(all...)
		from := all[(slices.Index(all, leader)+1)%len(all)]
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		if from.sendReport(ended, Report{}, leader.Self().NodeID, leader.Advertise()) {
			t.Error("a report counts as heard although its call has failed")
		}
	})
}
