package cli_test

import (
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestCommandsThatWouldCauseAnOutageNeedForce(t *testing.T) {
	testutil.Long(t)
	operate(t, func(o operator) {
		all := o.Start(slices.Repeat([]string{raftBlock(slowBeat)}, 3)...)
		n1, n2, n3 := all[0], all[1], all[2]
		o.run(n1, "vip add 192.0.2.100/24@simlan0")
		o.fails(n3, "vip del 192.0.2.100", 9, "would remove the only virtual address: 192.0.2.100")
		o.run(n1, "drain n3")
		o.run(n1, "drain n2")
		why := []string{"would silence all addresses: no other node can own them", "n2 is drained", "n3 is drained", "--force"}
		o.fails(n1, "drain", 9, why...)
		o.fails(n2, "drain n1", 9, why...)
		o.fails(n1, "leave", 9, why...)
		o.AwaitOwner(dt.VIP, n1)

		o.run(n1, "undrain n2")
		o.awaitMember(n2, func(n api.Node) bool { return n.Eligible })
		results := make(chan result)
		for _, m := range o.others(n3) {
			go func() { results <- try(m, "drain") }()
		}
		if a, b := <-results, <-results; a.code+b.code != 9 {
			o.t.Errorf("of two drains at once, one must be refused: %+v, %+v", a, b)
		}
		o.run(n1, "undrain n1")
		o.run(n1, "undrain n2")

		o.run(n1, "drain n2")
		o.AwaitOwner(dt.VIP, n1)
		o.run(n1, "drain --force")
		o.AwaitOwner(dt.VIP, nil)
		o.run(n1, "undrain")
		o.AwaitOwner(dt.VIP, n1)

		o.run(n1, "leave --force", "no longer a member", "the other two nodes form a pair")
		o.must(n1.Wait())
		o.run(n2, "undrain n3")
		o.AwaitOwner(dt.VIP, n3)
	})
}

func TestStatusNamesAnOwnerDuringTransfers(t *testing.T) {
	operate(t, func(o operator) {
		owner, _, _ := o.startThree(oneAddress)
		for i := range testutil.Size(10, 2) {
			var polls sync.WaitGroup
			for _, m := range o.Machines {
				polls.Go(func() {
					for range 10 {
						if st, err := dt.Call[api.Status](m, api.PathStatus, struct{}{}); err != nil || st.Groups[0].Unknown || st.Groups[0].Owner == "" {
							o.t.Errorf("%v says %+v, %v", m, st.Groups, err)
						}
						time.Sleep(time.Millisecond)
					}
				})
			}
			next := o.others(owner)[i%2]
			o.run(owner, "transfer "+next.Name)
			polls.Wait()
			owner = next
			time.Sleep(200 * time.Millisecond)
		}
	})
}

func TestCommandsExplainALostQuorum(t *testing.T) {
	testutil.Long(t)
	const noQuorum, logged, leaderAgain = "no quorum: 1 of 3 nodes answer", "no quorum: 1 of 3 voters answer", "there is a leader again"
	operate(t, func(o operator) {
		n1, n2, n3 := o.startThree(oneAddress)
		log := restartWithLog(n3)
		o.awaitFormed()
		o.run(n1, "transfer n3")
		time.Sleep(time.Second)
		before := strings.Count(log.String(), leaderAgain)
		o.crash(n1, n2)
		o.AwaitOwner(dt.VIP, nil)
		o.awaitStatus(func(st api.Status) bool { return strings.HasPrefix(st.Groups[0].Why, "no quorum") }, n3)
		o.must(try(n3, "status --verbose").is(4, noQuorum, "hint: to get the addresses back, start the missing nodes", "owner     unknown to this node"))
		o.fails(n3, "vip add 192.0.2.101/24@simlan0", 4, noQuorum)
		o.fails(n3, "transfer", 4, "no quorum")
		time.Sleep(5 * time.Second)
		if n := strings.Count(log.String(), `msg="`+logged+"; missing: n1 and n2"); n != 1 {
			o.t.Errorf("the log names the missing nodes %d times:\n%s", n, log)
		}

		start(n1, n2)
		owner := o.awaitFormed()
		time.Sleep(5 * time.Second)
		if n := strings.Count(log.String(), leaderAgain) - before; n != 1 {
			o.t.Errorf("the log has the end of the loss %d times:\n%s", n, log)
		}
		moves := runJSON[[]api.Move](o, owner, "history")
		i := slices.IndexFunc(moves, func(m api.Move) bool { return m.Loss })
		if i < 1 || i+1 >= len(moves) {
			o.t.Fatalf("the history lacks the loss or its end: %+v", moves)
		}
		loss, next := moves[i], moves[i+1]
		if loss.From != "n3" || loss.To != "" || !strings.Contains(loss.Reason, "n1 and n2 did not answer") {
			o.t.Errorf("the loss is %+v", loss)
		}
		if strings.Contains(next.Reason, "election: n3") || next.To != owner.Name {
			o.t.Errorf("the history blames the owner: %+v", next)
		}
		// Only the node that ran all the time knows why there was no owner.
		if owner == n3 && !strings.HasPrefix(next.Reason, "quorum is back after ") {
			o.t.Errorf("the end of the loss is %+v", next)
		}
	})
}

func TestFaultyInstanceIsLeftOutIfNoNodeIsHealthy(t *testing.T) {
	a, b := instance{name: "a", vips: []int{0}, best: []int{0}, tracks: "uplink"}, instance{name: "b", vips: []int{1}, best: []int{0}, tracks: "backend"}
	operate(t, func(o operator) {
		all := o.Start(instances(0, a, b), instances(1, a, b))
		n1, n2 := all[0], all[1]
		n1.Tracked.Set("backend", false)
		o.awaitOwners(2, owners{"default": n2})

		// Each node could own one instance, so the better node owns what it can.
		n2.Tracked.Set("uplink", false)
		o.AwaitOwner(vip(0), n1)
		o.AwaitOwner(vip(1), nil)
		o.repeat(n1, "status", 8, "n1 is the owner, but 1 of 2 addresses do not answer: instance b: interface backend is down")

		n1.Tracked.Set("backend", true)
		o.awaitOwners(2, owners{"default": n1})
	})
}
