package cli_test

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/cli"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// awaitLostQuorum waits until status names the missing nodes and advises a recovery.
func (o operator) awaitLostQuorum(m *dt.Machine) {
	o.t.Helper()
	o.repeat(m, "status", 4, "missing: ", "raftvip recover")
}

func TestRecoverOnTheLastOfThree(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		n1, n2, n3 := o.startThree(oneAddress)
		o.fails(n3, "recover --i-know n3", 1, "the cluster needs no recovery")
		o.run(n3, "vip add 192.0.2.101/24@simlan0")
		token := runJSON[api.Token](o, n3, "token create --uses 3")
		time.Sleep(time.Second)
		moves := len(runJSON[[]api.Move](o, n3, "history"))
		o.crash(n1, n2)
		o.awaitLostQuorum(n3)
		o.fails(n3, "recover", 2, "--i-know n3", "n1", "last heard", "THIS IS WRONG")
		o.fails(n3, "recover --i-know n3,n1", 1, "n1 does not answer")
		// After a restart, no leader tells the node what is committed.
		n3.Kill()
		n3.Start()
		o.awaitLostQuorum(n3)

		began := time.Now()
		o.run(n3, "recover --i-know n3", "recovered after", "(2 addresses): n3")
		o.AwaitOwner(dt.VIP, n3)
		if took := time.Since(began); took > time.Minute {
			o.t.Errorf("the recovery took %v", took)
		}
		if now := len(runJSON[[]api.Move](o, n3, "history")); now <= moves {
			o.t.Errorf("the history has %d entries, and had %d", now, moves)
		}
		o.run(n3, "history", "too many nodes were lost for good:", "recovered on n3 without n1")
		if st := n3.Status(); st.Cluster.Epoch != 1 || len(st.Nodes) != 1 || len(st.Groups[0].Addresses) != 2 {
			o.t.Errorf("after the recovery: %+v", st)
		}
		if kept, err := filepath.Glob(filepath.Join(n3.Dir, "before-*", "node.json")); len(kept) != 1 {
			o.t.Errorf("the saved states are %q: %v", kept, err)
		}

		// The lost nodes are a majority of the old cluster.
		start(n1, n2)
		o.awaitFinding(identity.FindingSuperseded, n1, n2)
		for _, m := range o.others(n3) {
			o.must(containsAll(try(m, "status").stdout, "token create --replace"))
			o.must(try(m, "doctor").is(1, "was recovered without"))
			o.fails(m, "recover --i-know "+m.Name, 1, "recovered already", "n3")
		}
		o.awaitStatus(warns("n1", "is back", "raftvip token create --replace"), n3)
		time.Sleep(3 * time.Second)
		o.AwaitOwner(dt.VIP, n3)

		for _, m := range o.others(n3) {
			m.Stop()
			o.join(m, n3, dt.JoinOptions{Token: token.Text, Replace: true})
		}
		o.awaitFormed()
	})
}

func TestRecoverWithTwoOfFive(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		all := o.Start(slices.Repeat([]string{oneAddress}, 5)...)
		lost, left := all[:3], all[3:]
		o.crash(lost...)
		o.awaitLostQuorum(left[0])
		o.fails(left[0], "recover --i-know n4", 1, "n5 answers, but is not named as a survivor")
		o.run(left[0], "recover --i-know n4,n5")
		for _, m := range left {
			if st := m.Status(); st.Cluster.Voters != 2 || st.Cluster.Epoch != 1 || len(st.Findings) > 0 {
				o.t.Errorf("%v has %+v and the findings %+v", m, st.Cluster, st.Findings)
			}
		}
		start(lost...)
		o.awaitFinding(identity.FindingSuperseded, lost...)
		time.Sleep(2 * time.Second)
		o.awaitAnswer(dt.VIP, left...)
	})
}

func TestRecoverKeepsTheTermAndHistoryOfEachGroup(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		n1, n2, n3 := o.startGroups(spread(3)...)
		before := n3.Status().Groups
		o.crash(n1, n2)
		o.awaitLostQuorum(n3)
		takeovers, early := o.Takeovers(), make(chan int, 1)
		time.AfterFunc(10*time.Second, func() { early <- o.Takeovers() - takeovers })
		o.run(n3, "recover --i-know n3")
		if n := <-early; n > 0 {
			o.t.Errorf("%d addresses answered while the lost nodes could have a lease", n)
		}
		o.awaitOwners(1, owners{"a": n3, "b": n3, "c": n3})
		for i, g := range n3.Status().Groups {
			if g.Term <= before[i].Term {
				o.t.Errorf("the term of %s is %d, and was %d", g.Name, g.Term, before[i].Term)
			}
			if out := o.run(n3, "history -g "+g.Name); strings.Count(out, "\n") < 3 {
				o.t.Errorf("the history of %s:\n%s", g.Name, out)
			}
		}
		start(n1, n2)
		o.awaitFinding(identity.FindingSuperseded, n1, n2)
		time.Sleep(5 * time.Second)
	})
}

func TestRecoverOnAStandIn(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		all := o.Start(dt.File(150), dt.File(100))
		n1, n2 := all[0], all[1]
		o.AwaitHealthy(all...)
		n1.Kill()
		o.AwaitOwner(dt.VIP, n2)
		o.awaitStatus(warns("raftvip token create --replace n1"), n2)
		o.run(n2, "backup -")
		o.run(n2, "recover --i-know n2")
		o.AwaitOwner(dt.VIP, n2)
		o.join(n1, n2, dt.JoinOptions{})
		o.AwaitOwner(dt.VIP, n1)
		o.AwaitHealthy(all...)
		o.awaitStatus(func(st api.Status) bool {
			return st.Tiebreak != nil && st.Tiebreak.Mode == "lan" && st.Tiebreak.Holder == "n1"
		}, all...)
	})
}

// A recovered cluster begins with a snapshot of one member. Later members are only in the log.
func TestRecoverPlansFromTheWholeLog(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2, n3 := o.startThree(oneAddress)
		o.crash(n1, n2)
		o.awaitLostQuorum(n3)
		o.run(n3, "recover --i-know n3")
		o.join(n1, n3, dt.JoinOptions{})
		o.join(n2, n3, dt.JoinOptions{})
		o.awaitFormed()
		o.run(n3, "vip add 192.0.2.101/24@simlan0")
		o.crash(n1, n2, n3)
		n3.Start()
		time.Sleep(5 * time.Second)
		o.fails(n3, "recover", 2, "gone:  n1", "gone:  n2", "2 addresses", "THIS IS WRONG")
		o.must(containsAll(try(n3, "status --json").stdout, "192.0.2.101"))
	})
}

func TestRecoverRemovesNoMemberThatItsPlanLacks(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		all := o.Start(slices.Repeat([]string{oneAddress}, 5)...)
		n4, n5, n6 := all[3], all[4], o.Add(oneAddress)
		o.crash(n4)
		o.join(n6, n5, dt.JoinOptions{})
		time.Sleep(2 * time.Second)
		o.crash(all[0], all[1], all[2], n6)
		n4.Start()
		o.awaitLostQuorum(n4)
		o.fails(n4, "recover --i-know n4,n5", 1, "member n6", "on n5")
	})
}

// A typist returns the answer to a prompt, and can do something else first.
type typist func() string

func (answer typist) Read(p []byte) (int, error) { return copy(p, answer()+"\n"), nil }

func TestRecoverRefusesAPlanThatChangedAtThePrompt(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2, n3 := o.startThree(oneAddress)
		confirmAfter := func(meanwhile func()) result {
			var out strings.Builder
			code := cli.RunWithInput(n3, []string{"recover"}, typist(func() string { meanwhile(); return "n3" }), &out, &out)
			return result{code: code, stdout: out.String()}
		}
		loseQuorum := func() {
			o.crash(n1, n2)
			o.awaitLostQuorum(n3)
		}
		loseQuorum()
		o.must(confirmAfter(func() {
			start(n1, n2)
			o.awaitFormed()
			o.run(n3, "vip add 192.0.2.101/24@simlan0")
			loseQuorum()
		}).is(1, "has changed since the plan"))
		o.must(confirmAfter(func() { time.Sleep(5 * time.Second) }).is(0, "recovered after"))
		o.AwaitOwner(dt.VIP, n3)
	})
}
