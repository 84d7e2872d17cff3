package witness

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// start runs a witness in this process.
func start(t testing.TB, s Settings) (*Witness, func()) {
	t.Helper()
	w, err := New(s, testutil.Logger(t, "witness"))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ready, done := make(chan struct{}), make(chan error, 1)
	go func() {
		if s.simulated == nil {
			done <- w.Run(ctx, func() { close(ready) })
			return
		}
		// Virtual time would stand still while the control socket waits.
		done <- w.run(ctx, nil, func(ctx context.Context) error { close(ready); <-ctx.Done(); return nil })
	}()
	stopped := false
	stop := func() {
		if stopped {
			return
		}
		stopped = true
		cancel()
		if err := <-done; err != nil {
			t.Errorf("witness: %v", err)
		}
	}
	t.Cleanup(stop)
	select {
	case <-ready:
	case err := <-done:
		t.Fatal(err)
	}
	return w, stop
}

// add has the witness join a pair, whose leader may change meanwhile: it refuses then, or has
// admitted the witness and cannot say so.
func add(t testing.TB, w *Witness, p *pair) {
	t.Helper()
	in := p.adds()
	eventually(t, "the witness is admitted", func() bool {
		_, err := w.Add(t.Context(), in)
		in.Replace = true
		return err == nil
	})
}

func settings(t testing.TB) Settings {
	dir := t.TempDir()
	return Settings{DataDir: filepath.Join(dir, "data"), Socket: filepath.Join(dir, "s"), Listen: freeAddress(t), Host: "w1", Program: "test"}
}

// simulate runs a test in virtual time, with the settings of a witness on a simulated network.
func simulate(t *testing.T, test func(*testing.T, *daemontest.Network, Settings)) {
	const address = "127.0.0.1:7355"
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		dir := filepath.Join(t.TempDir(), "data")
		test(t, w.Net, Settings{DataDir: dir, Listen: address, Host: "w1", Program: "test", simulated: networkAt(w.Net, address)})
	})
}

func refusedWith(t *testing.T, err error, code string) {
	t.Helper()
	var r *state.Refusal
	if !errors.As(err, &r) || r.Code != code {
		t.Fatalf("got error %v, want a refusal with code %s", err, code)
	}
}

func TestSeveralPairsFailOverWithOneWitness(t *testing.T) {
	simulate(t, func(t *testing.T, sim *daemontest.Network, s Settings) {
		w, stop := start(t, s)
		ctx := context.Background()
		var pairs []*pair
		for i := range 3 {
			p := newPair(t, sim, i, 300*time.Millisecond)
			pairs = append(pairs, p)
			add(t, w, p)
		}
		for _, p := range pairs {
			eventually(t, "three vote", func() bool { return p.voters() == 3 })
		}
		_, err := w.Add(ctx, pairs[1].adds())
		refusedWith(t, err, state.CodeNameTaken)

		// Each pair survives the loss of its leader.
		for _, p := range pairs[:2] {
			var lost *pairNode
			eventually(t, "a leader", func() bool { lost = p.leader(state.DefaultGroup); return lost != nil })
			for i, n := range p.nodes {
				if n == lost {
					p.stop(i)
				}
			}
			eventually(t, "the other one leads", func() bool { return p.leader(state.DefaultGroup) != nil })
		}

		// Also with a witness that was restarted.
		stop()
		w, _ = start(t, s)
		for _, p := range pairs {
			eventually(t, "a leader after a restart", func() bool { return p.leader(state.DefaultGroup) != nil })
		}
		eventually(t, "all are well", func() bool {
			st := w.Status()
			for _, c := range st.Clusters {
				if c.State != api.WitnessVotes || len(c.Faults) > 0 || c.Voters != 3 {
					return false
				}
			}
			return len(st.Clusters) == 3
		})

		// One that has removed it is forgotten when that is asked for; one that has not is not.
		gone := pairs[2].secret.ClusterID()
		if _, err := w.Remove(ctx, api.WitnessRemove{Cluster: pairs[0].secret.ClusterID()}); err == nil {
			t.Error("forgotten though nobody has confirmed it")
		}
		eventually(t, "removed", func() bool {
			leader := pairs[2].leader(state.DefaultGroup)
			if leader == nil {
				return false
			}
			for id, n := range leader.State().Nodes {
				if n.Witness {
					return leader.Apply(ctx, state.Command{RemoveNode: &id}) == nil
				}
			}
			return true
		})
		eventually(t, "two vote", func() bool { return pairs[2].voters() == 2 })
		eventually(t, "it knows", func() bool { return statusOf(w, gone).State == api.WitnessRemoved })
		if _, err := os.Stat(w.root.dir(gone)); err != nil {
			t.Errorf("forgotten before anybody has asked for it: %v", err)
		}
		if _, err := w.Remove(ctx, api.WitnessRemove{Cluster: gone[:8]}); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(w.root.dir(gone)); !os.IsNotExist(err) {
			t.Errorf("the directory is still there: %v", err)
		}
		_, err = w.Remove(ctx, api.WitnessRemove{Cluster: gone})
		refusedWith(t, err, state.CodeNotFound)
	})
}

func statusOf(w *Witness, cluster string) api.WitnessCluster {
	for _, c := range w.Status().Clusters {
		if c.Cluster == cluster {
			return c
		}
	}
	return api.WitnessCluster{}
}

// With "ownership separate" each group is a vote of its own.
func TestVotesInAllGroups(t *testing.T) {
	simulate(t, func(t *testing.T, sim *daemontest.Network, s Settings) {
		w, _ := start(t, s)
		p := newPair(t, sim, 0, 300*time.Millisecond, "web", "mail")
		add(t, w, p)
		eventually(t, "three vote", func() bool { return p.voters() == 3 })
		eventually(t, "it votes in three groups", func() bool { return statusOf(w, p.secret.ClusterID()).Groups == 3 })
		groups := p.nodes[0].Groups()
		voteIn := func(group string) int {
			voters := 0
			for _, s := range p.nodes[0].SuffragesIn(group) {
				if s == cluster.SuffrageVoter {
					voters++
				}
			}
			return voters
		}
		for _, g := range groups {
			eventually(t, "three vote in "+g, func() bool { return voteIn(g) == 3 })
		}
		p.stop(1)
		for _, g := range groups {
			eventually(t, "a leader of "+g, func() bool { return p.leader(g) == p.nodes[0] })
		}
	})
}

// Nobody owns while a witness leads, so it must not go on asking a best node that refuses, however
// many groups it leads.
func TestWitnessHandsOverToTheNextNode(t *testing.T) {
	simulate(t, func(t *testing.T, sim *daemontest.Network, s Settings) {
		w, _ := start(t, s)
		p := newPair(t, sim, 0, time.Second, "a", "b", "c", "d", "e", "f", "g")
		add(t, w, p)
		eventually(t, "it votes in all groups", func() bool { return statusOf(w, p.secret.ClusterID()).Groups == 8 && len(p.nodes[1].Groups()) == 8 })
		best, next := p.nodes[0], p.nodes[1]
		groups := next.Groups()
		fit := health.NodeReport{Groups: make(map[string]health.GroupReport)}
		fit.Check = check.Report{Ready: true, Priority: 100}
		for _, g := range groups {
			fit.Groups[g] = fit.GroupReport
		}
		said, err := json.Marshal(fit)
		if err != nil {
			t.Fatal(err)
		}
		best.SetHealth(said)
		next.SetHealth(said)
		handOver := func(group, name string) (term uint64) {
			eventually(t, "a hand-over of "+group+" to "+name, func() bool {
				from := p.leader(group)
				if from == nil {
					return false
				}
				g := from.Group(group)
				term = g.Status().Term
				to, _ := from.State().NodeByName(name)
				return from.Self().Name == name || g.Transfer(t.Context(), to.ID, "a test", false) == nil
			})
			return term
		}
		for _, g := range groups {
			handOver(g, next.Self().Name)
		}
		best.stalled.Store(true)
		for range 3 { // the best node is not asked if its report comes second
			terms := make(map[string]uint64)
			for _, g := range groups {
				terms[g] = handOver(g, "w")
			}
			for g, term := range terms {
				eventually(t, "the next node leads "+g+" again", func() bool {
					s := next.Group(g).Status()
					return s.Leading && s.Term > term
				})
			}
		}
	})
}

// What is wrong with one cluster's directory is that cluster's, and is told.
func TestDamagedDirectoryAffectsOnlyItsCluster(t *testing.T) {
	simulate(t, func(t *testing.T, sim *daemontest.Network, s Settings) {
		w, stop := start(t, s)
		var pairs []*pair
		for i := range 4 {
			p := newPair(t, sim, i, time.Second)
			add(t, w, p)
			eventually(t, "three vote", func() bool { return p.voters() == 3 })
			pairs = append(pairs, p)
		}
		dir := func(i int, name ...string) string {
			return filepath.Join(append([]string{w.root.dir(pairs[i].secret.ClusterID())}, name...)...)
		}
		stop()
		for _, err := range []error{
			os.Remove(dir(0, "raft", "default", "raft.db")),
			os.WriteFile(dir(1, "node.json"), []byte("{"), 0o600),
			os.Remove(dir(2, "secret")),
		} {
			if err != nil {
				t.Fatal(err)
			}
		}
		w, _ = start(t, s)
		eventually(t, "the whole one votes", func() bool {
			return statusOf(w, pairs[3].secret.ClusterID()).State == api.WitnessVotes && pairs[3].leader(state.DefaultGroup) != nil
		})
		for i := range 3 {
			id := pairs[i].secret.ClusterID()
			eventually(t, "it is told", func() bool { return statusOf(w, id).State == api.WitnessFault })
			if faults := statusOf(w, id).Faults; len(faults) != 1 || !strings.Contains(faults[0], dir(i)) {
				t.Errorf("%d: %q", i, faults)
			}
			if _, err := w.Remove(t.Context(), api.WitnessRemove{Cluster: id}); err == nil || !strings.Contains(api.HintOf(err), "--force") {
				t.Errorf("%d: removed without a word of the cluster: %v", i, err)
			}
			if _, err := w.Remove(t.Context(), api.WitnessRemove{Cluster: id, Force: true}); err != nil {
				t.Errorf("%d: %v", i, err)
			}
		}
		if left := w.Status().Clusters; len(left) != 1 {
			t.Errorf("left: %+v", left)
		}
	})
}
