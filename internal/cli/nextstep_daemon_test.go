package cli_test

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func (o operator) lacks(output string, parts ...string) {
	o.t.Helper()
	for _, part := range parts {
		if strings.Contains(output, part) {
			o.t.Errorf("%q is in:\n%s", part, output)
		}
	}
}

func TestDrainOfBothStandbysLeadsToAPair(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2, n3 := o.startThree(oneAddress)
		o.AwaitHealthy(n1, n2, n3)
		before := o.Takeovers()
		o.lacks(try(n1, "drain n2").stderr, "warning")
		var r result
		for _, line := range []string{"drain n3", "drain n3 --wait"} {
			r = try(n2, line)
			o.must(r.is(0))
			o.must(containsAll(r.stderr, "warning: the addresses fall silent if you stop n2 and n3"))
		}
		o.paste(n3, r.stderr, "leave")
		o.must(n3.Wait())
		o.awaitStatus(func(st api.Status) bool { return st.Tiebreak != nil && st.Tiebreak.Mode == "lan" }, n1)
		o.lacks(try(n1, "drain n2").stderr, "warning")
		n2.Stop()
		time.Sleep(10 * time.Second)
		if o.Owner(dt.VIP) != n1 || o.Takeovers() != before {
			o.t.Errorf("%v owns after %d takeovers", o.Owner(dt.VIP), o.Takeovers()-before)
		}

		n2.Start()
		o.repeat(n1, "undrain n2", 0)
		o.join(n3, n1, dt.JoinOptions{})
		o.awaitFormed()
	})
}

func TestMoveThatResetsConnectionsNamesTheSetting(t *testing.T) {
	operate(t, func(o operator) {
		all := o.Start(oneAddress, oneAddress)
		// move runs a command on the standby while the owner has connections, and returns its warnings.
		move := func(line string, connections int) string {
			o.AwaitHealthy(all...)
			owner, standby := all[0], all[1]
			if o.Owner(dt.VIP) == standby {
				owner, standby = standby, owner
			}
			for range connections {
				defer owner.Connect(dt.VIP)()
			}
			r := try(standby, strings.ReplaceAll(line, "OWNER", owner.Name))
			o.must(r.is(0))
			o.run(standby, "undrain "+owner.Name)
			return r.stderr
		}
		var said string
		for _, line := range []string{"transfer", "drain OWNER", "drain OWNER --wait"} {
			said = move(line, 2)
			o.must(containsAll(said, "draining is off", "connections (2)"))
			o.lacks(move(line, 0)+move(line+" --drain-connections 0", 2), "draining is off")
		}
		o.paste(all[0], said, "set --drain")
		o.lacks(move("transfer", 2)+move("drain OWNER --wait", 2), "draining is off")
	})
}

func TestNodeThatHasLeftIsToldToReset(t *testing.T) {
	operate(t, func(o operator) {
		_, _, n3 := o.startThree(oneAddress)
		o.run(n3, "leave")
		o.must(n3.Wait())
		o.fails(n3, "status --data-dir "+n3.Dir, 3, "has left", "raftvip reset")
		o.fails(n3, "init --name n3 --data-dir "+n3.Dir, 1, "has left", "raftvip reset")
		n3.Start()
		o.repeat(n3, "status", 4, "was removed")
		if out := try(n3, "status").stdout; strings.Count(out, "raftvip reset") != 1 || !strings.Contains(out, "\nhint: ") {
			o.t.Errorf("status does not hint once at reset:\n%s", out)
		}
	})
}

func TestAdmittedNodeIsToBeStarted(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2 := o.Start(oneAddress)[0], o.Add(oneAddress)
		o.await(func() error { return n2.Join(n1, dt.JoinOptions{}) })
		o.lacks(o.run(n1, "status", "start its daemon", "n2"), "token create")
		o.fails(n2, "init --name n2 --data-dir "+n2.Dir, 1, "systemctl enable --now raftvip")
		n2.Start()
		o.AwaitHealthy(n1, n2)
	})
}

func TestEachStepOfARecoveryNamesTheNext(t *testing.T) {
	operate(t, func(o operator) {
		n1, n2, n3 := o.startThree(oneAddress)
		o.crash(n1, n2)
		o.awaitLostQuorum(n3)
		o.lacks(try(n3, "status").stdout, "hint: run raftvip status on another node")

		time.Sleep(time.Minute) // the daemon is no longer new
		var recovery sync.WaitGroup
		defer recovery.Wait()
		recovery.Go(func() { try(n3, "recover --i-know n3") })
		o.repeat(n3, "status", 5, "planned wait", "ends within")
		o.AwaitOwner(dt.VIP, n3)

		n2.Start()
		o.awaitStatus(warns("recovered without", "raftvip reset"), n2, n3)
		out := try(n2, "status").stdout
		o.lacks(strings.ToLower(out), "identity problem", "on another node")
		o.lacks(o.paste(n3, out, "token create"), "off for good")
	})
}

func TestFailingCheckOfTheStandbyHasOneAnswer(t *testing.T) {
	operate(t, func(o operator) {
		const tracks = "track_interface {\n backend weight -10\n}"
		all := o.Start(dt.File(150, tracks), dt.File(100, tracks))
		o.AwaitHealthy(all...)
		all[1].Tracked.Set("backend", false)
		o.repeat(all[0], "status", 0, "no healthy node can take over")
		o.lacks(o.run(all[0], "status")+o.run(all[0], "status --verbose"), "survives the loss of 1")
	})
}

func TestGuessedCommandsNameTheRealOnes(t *testing.T) {
	operate(t, func(o operator) {
		m := o.Start(oneAddress)[0]
		for guess, real := range map[string]string{
			"restore lb.backup": "recover --from-backup", "recover lb.backup": "recover --from-backup", "failover": "transfer", "node add lb2": "token create",
		} {
			o.fails(m, guess, 2, "raftvip "+real)
		}
		o.lacks(try(m, "vip add 198.51.100.7/24").stderr, "with dev")
	})
}
