package server_test

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
)

func hasFinding(r doctor.Report, check doctor.Check, result doctor.Result, node, text string) bool {
	return slices.ContainsFunc(r.Findings, func(f doctor.Finding) bool {
		return f.Check == check && f.Result == result && f.Node == node && strings.Contains(f.Seen, text)
	})
}

func TestEveryNodeOfAHealthyClusterShowsTheSameStatus(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, n1, _, n3 *dt.Machine) {
		for _, m := range w.Machines {
			st := awaitProblems(t, w, m)
			g := st.Groups[0]
			if st.Health.String() != "healthy: n1 serves 192.0.2.100" || g.Owner != "n1" || *st.Cluster.Tolerates != 1 || st.Nodes[1].Priority != 100 {
				t.Errorf("status of %s: %+v", m, st)
			}
			if (g.Addresses[0].State == "present") != (m == n1) || (g.LeaseRemaining > 0) != (m == n1) {
				t.Errorf("group on %s: %+v", m, g)
			}
		}
		r := dt.Must[doctor.Report](n3, api.PathDoctor, none)
		if len(r.Members) != 3 || r.Count(doctor.Fail) > 0 || !hasFinding(r, doctor.CheckOwner, doctor.OK, "n3", "n1 owns") || !hasFinding(r, doctor.CheckTCP, doctor.OK, "n2", "connected") {
			t.Errorf("doctor: %+v", r)
		}
	})
}

func TestStatusFollowsTheLossOfVoters(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, n1, n2, n3 *dt.Machine) {
		n3.Kill()
		if st := awaitProblems(t, w, n2, "last-majority", "voter-silent@n3"); st.Health.State != api.Degraded || verdict.ExitCode(st.Problems) != 0 {
			t.Errorf("with two of three voters: %s", st.Health)
		}
		if r := dt.Must[doctor.Report](n1, api.PathDoctor, none); !slices.Equal(r.Silent, []string{"n3"}) || !hasFinding(r, doctor.CheckHealth, doctor.Warn, "n1", "no further loss") {
			t.Errorf("doctor with two of three voters: %+v", r)
		}

		n2.Kill()
		st := awaitProblems(t, w, n1, "owner-unknown", "no-quorum")
		if verdict.ExitCode(st.Problems) != 4 || !strings.Contains(st.Health.Reason, "missing: n2 and n3") || !strings.Contains(st.Problems[1].Fix.String(), "raftvip recover") {
			t.Errorf("with one of three voters: %+v", st.Problems)
		}
		refused(t, n1, api.PathDrain, api.DrainRequest{Node: "n1", Drained: true}, state.CodeNoLeader, "no quorum")

		n2.Start()
		n3.Start()
		w.AwaitHealthy(n1, n2, n3)
		if moves := dt.Must[[]api.Move](n3, api.PathHistory, none); !slices.ContainsFunc(moves, func(m api.Move) bool { return m.Loss }) {
			t.Errorf("the history lacks the loss of the quorum: %+v", moves)
		}
	})
}

func TestGuardOffAndARejectedFileDegradeEveryNode(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, n1, n2, _ *dt.Machine) {
		if _, err := n2.Reload("vrrp_instance {"); err == nil {
			t.Fatal("an invalid file was accepted")
		}
		for _, m := range w.Machines {
			if st := awaitProblems(t, w, m, "config-not-in-force@n2"); st.Health.State != api.Degraded {
				t.Errorf("%s: %s", m, st.Health)
			}
		}
		n2.Stop()
		n2.WriteConfig("raft {\n guard off\n}\n" + dt.File(100))
		n2.Start()
		for _, m := range w.Machines {
			awaitProblems(t, w, m, "guard-off@n2")
		}
		_, metrics := n1.Get("/metrics")
		for _, line := range []string{`raftvip_health{state="degraded"} 1`, `raftvip_problems{code="guard-off",severity="degraded"} 1`} {
			if !strings.Contains(metrics, line) {
				t.Errorf("the metrics lack %s", line)
			}
		}
	})
}

func TestAddressConflictIsAnOutageAndThenAWarning(t *testing.T) {
	testutil.Long(t)
	withThree(t, func(t *testing.T, w *dt.World, n1, n2, _ *dt.Machine) {
		other := net.HardwareAddr{2, 0, 0, 0, 9, 9}
		n1.HearClaim(vip.Conflict{Addr: dt.VIP, MAC: other, Link: 1})
		st := awaitProblems(t, w, n2, "address-conflict@n1")
		if p := st.Problems[0]; p.Exit != 7 || p.Address != dt.VIP || p.Interface != dt.Link || !strings.Contains(p.Text, other.String()) {
			t.Errorf("%#v", p)
		}
		if r := dt.Must[doctor.Report](n2, api.PathDoctor, none); r.Count(doctor.Fail) != 1 || !hasFinding(r, doctor.CheckAddress, doctor.Fail, "n1", other.String()) {
			t.Errorf("doctor must report the conflict once: %+v", r)
		}
		time.Sleep(10 * time.Second)
		if st := awaitProblems(t, w, n2, "past-conflict@n1"); st.Health.State != api.Healthy {
			t.Error(st.Health)
		}

		n2.HearClaim(vip.Conflict{Addr: n2.IP, MAC: other, Link: 1})
		awaitProblems(t, w, n1, "duplicate-node-ip@n2", "past-conflict@n1")
	})
}

func TestNodeThatWaitsForItsClusterSaysSo(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		m := w.Add("raft {\n peers 192.0.2.1 192.0.2.2 192.0.2.3\n}\n" + dt.File(100))
		m.InstallPeer(false)
		m.Start()
		if st := awaitProblems(t, w, m, "no-cluster"); st.Health.State != api.Unknown || verdict.ExitCode(st.Problems) != 4 {
			t.Error(st.Health)
		}
		if r := dt.Must[doctor.Report](m, api.PathDoctor, none); !hasFinding(r, doctor.CheckDaemon, doctor.Warn, "n1", "not in a cluster yet") || !hasFinding(r, doctor.CheckTCP, doctor.Fail, "n1", "") {
			t.Errorf("doctor: %+v", r)
		}
		refused(t, m, api.PathToken, api.TokenRequest{TTL: time.Hour, Uses: 1}, state.CodeNoLeader, "yet")
		refused(t, m, api.PathPlan, none, state.CodeNotReady, "no cluster state")
	})
}

func TestNodeWithoutAnIdentityAsksForInitOrJoin(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		m := w.Add(dt.File(100))
		m.Start()
		if st := awaitProblems(t, w, m, "no-identity"); verdict.ExitCode(st.Problems) != 4 || !strings.Contains(st.Warnings[0], "raftvip init --now, or paste") {
			t.Errorf("%q", st.Warnings)
		}
	})
}

func TestNodeWithoutAnIdentityBesideKeepalivedAsksForMigrate(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		m := w.Add("raft {\n}\n")
		m.Keepalived = []keepalived.Process{{VRRP: true}}
		m.Start()
		if said := awaitProblems(t, w, m, "no-identity").Warnings[0]; !strings.Contains(said, "raftvip migrate") || strings.Contains(said, "raftvip init") {
			t.Error(said)
		}
	})
}

func TestDoctorTestsTheTieBreakerOfAPair(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		all := w.Start(dt.File(150), dt.File(100))
		w.AwaitHealthy(all...)
		if r := dt.Must[doctor.Report](all[1], api.PathDoctor, none); !hasFinding(r, doctor.CheckTiebreak, doctor.OK, "n2", "survives the loss of either node") {
			t.Errorf("healthy pair: %+v", r)
		}
		all[0].PowerOff()
		w.AwaitOwner(dt.VIP, all[1])
		r := dt.Must[doctor.Report](all[1], api.PathDoctor, none)
		if !hasFinding(r, doctor.CheckTiebreak, doctor.Warn, "n2", "n1") || hasFinding(r, doctor.CheckOwner, doctor.Fail, "n2", "") || !strings.HasPrefix(r.Health, "degraded") {
			t.Errorf("stand-in: %+v", r)
		}
		if st := all[1].Status(); verdict.ExitCode(st.Problems) != 0 {
			t.Errorf("status of a stand-in: %+v", st.Problems)
		}
	})
}

func TestDebugStateHasNoTokens(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		m := w.Start(dt.File(100))[0]
		dt.Must[api.Token](m, api.PathToken, api.TokenRequest{TTL: time.Hour, Uses: 1})
		if s := dt.Must[state.State](m, api.PathDebugState, none); len(s.Nodes) != 1 || len(s.Instances) != 1 || len(s.Tokens) > 0 {
			t.Errorf("%+v", s)
		}
		if status, body := m.Get(api.PathLease + "?group=nope"); status != http.StatusConflict || !strings.Contains(body, state.CodeNotFound) {
			t.Errorf("lease of an unknown group: %d %s", status, body)
		}
	})
}
