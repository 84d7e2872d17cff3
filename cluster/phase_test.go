package cluster

import (
	"log/slog"
	"net/netip"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A reason to wait that comes and goes is logged once in a while, not each time.
func TestWaitingIsLoggedOnce(t *testing.T) {
	var out strings.Builder
	n := &Node{log: slog.New(slog.NewTextHandler(&out, nil)), changed: group.NewBroadcast()}
	for range 10 {
		for _, why := range []string{"no answer", "no route to host"} {
			n.setPhase("waiting for all peers; missing: 192.0.2.7:7355 (%s)", why)
			if got := n.Phase(); !strings.Contains(got, why) {
				t.Fatalf("phase %q, want %q", got, why)
			}
		}
	}
	if got := strings.Count(out.String(), "msg=waiting"); got != 2 {
		t.Errorf("logged %d times, want 2:\n%s", got, out.String())
	}
}

// A cluster that cannot be founded says why, instead of trying again and again in silence.
func TestFailedBootstrapIsReported(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		secret, dir := pki.NewSecret(), t.TempDir()
		twice := []state.Address{{Prefix: netip.MustParsePrefix("192.0.2.10/24")}, {Prefix: netip.MustParsePrefix("192.0.2.10/24")}}
		prepare(t, dir, store.Identity{ClusterID: secret.ClusterID(), NodeID: store.NewNodeID("lb1"), Name: "lb1", Origin: store.OriginInit}, secret, store.Cache{},
			&store.InitialState{Instances: []state.Instance{{Name: "default", Addresses: twice}}})
		m, err := openMember(t, dir, freeAddress(t))
		if err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "the reason", func() bool { return strings.Contains(m.Phase(), "192.0.2.10 is in instance default") })
		m.reports.ReportOnce(t.Context())
		if m.Phase() == "" {
			t.Error("the reason is gone at the next report")
		}
	})
}
