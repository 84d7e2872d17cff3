package e2e

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestDrillMovesAddressesAndMeasuresTheGap: the addresses go there and back, a third node measures, the history
// has what it saw; whichever node is asked.
func TestDrillMovesAddressesAndMeasuresTheGap(t *testing.T) {
	c := newCluster(t, setup{nodes: 3})
	home := foundWith(t, c, "") // a lease that lapses would have an entry of its own
	control := netlab.StartControl(0)
	defer control.Stop()
	drilled := func(r api.DrillResult) {
		t.Helper()
		if r.Address != vip4 || len(r.Moves) != 2 {
			t.Fatalf("drill: %+v", r)
		}
		there, back := r.Moves[0], r.Moves[1]
		if there.From != home.Name || there.To == home.Name || back.From != there.To || back.To != home.Name ||
			r.Observer == home.Name || r.Observer == there.To || c.Node(r.Observer) == nil {
			t.Errorf("drill: %+v", r)
		}
		for _, m := range r.Moves {
			if m.Gap <= 0 || m.Gap > 1+control.Max().Seconds() || m.Holders != 2 {
				t.Errorf("%s -> %s: gap %v s, %d answered one after the other", m.From, m.To, m.Gap, m.Holders)
			}
		}
		owner(t, c, home)
		moves, err := home.History(t.Context())
		must(t, err)
		for i, m := range moves[len(moves)-2:] {
			if m.From != r.Moves[i].From || m.To != r.Moves[i].To || !strings.Contains(m.Reason, "drill; "+r.Observer+" saw a gap of ") {
				t.Errorf("history: %+v", m)
			}
		}
	}
	var r api.DrillResult
	must(t, home.JSON(t.Context(), &r, "drill"))
	drilled(r)
	asked := c.Node(r.Observer) // has to ask the leader, and watches itself
	must(t, asked.JSON(t.Context(), &r, "drill"))
	drilled(r)
	out := run(t, c.Node(r.Moves[0].To), "drill")
	for _, want := range []string{vip4.String() + ", watched from ", home.Name + " -> ", " -> " + home.Name + ": gap "} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is not in what drill printed:\n%s", want, out)
		}
	}
}

// TestDrillOnAPair: without a third node that could watch, the old owner of each move measures.
func TestDrillOnAPair(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, spare: 1})
	p.form("lan")
	drill := func() {
		t.Helper()
		control := netlab.StartControl(0)
		defer control.Stop()
		var r api.DrillResult
		must(t, p.b.JSON(t.Context(), &r, "drill"))
		if len(r.Moves) != 2 {
			t.Fatalf("%+v", r)
		}
		for _, m := range r.Moves {
			// The observer owns for the first 300 ms, which must not count as a gap.
			if m.Observer != m.From || m.Holders != 2 || m.Gap <= 0 || m.Gap >= 0.29+control.Max().Seconds() {
				t.Errorf("%+v", m)
			}
		}
		p.serves(p.a)
	}
	drill()
	p.joinNew(p.spare[0], p.a, "--witness")
	p.await(p.b, "three voters", func(st api.Status) bool { return st.Cluster.Voters == 3 })
	drill()
}
