package cluster

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/internal/reports"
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
			for _, health := range []string{`"well"`, `"failing"`, `"well"`} {
				from.SetHealth(json.RawMessage(health))
				testutil.Eventually(t, "a push of "+health, func() bool {
					elected := to.Group(id).Status().Since
					p := to.reports.Pushes()[from.Self().NodeID]
					return string(p.Health) == health && p.At >= elected
				})
			}
		}
	})
}

// Idle nodes stop sending their reports, which stay fresh on all nodes. A change still arrives.
func TestIdleReportsTravelAsStamps(t *testing.T) {
	inRealTime(t)
	nodes, _ := threeNodes(t)
	all := nodes[:]
	lengthen(t, all, reports.StampsUpTo)
	everywhere := func(ok func(SeenReport) bool) func() bool {
		return func() bool {
			for _, m := range all {
				for _, r := range m.Reports() {
					if r.NodeID != m.Self().NodeID && !ok(r) {
						return false
					}
				}
			}
			return len(all[0].Reports()) == len(all)
		}
	}
	testutil.Eventually(t, "old reports are fresh", everywhere(func(r SeenReport) bool { return time.Since(r.Clock) > reportFresh && r.Age < reportFresh }))
	all[1].SetHealth(json.RawMessage(`"failing"`))
	testutil.Eventually(t, "the change has arrived", everywhere(func(r SeenReport) bool { return r.NodeID != all[1].Self().NodeID || string(r.Health) == `"failing"` }))
}
