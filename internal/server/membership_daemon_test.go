package server_test

import (
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

func TestTokenAdmitsNodesUntilItIsUsedUpRevokedOrExpired(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		n1 := w.Start(dt.File(150))[0]
		refused(t, n1, api.PathToken, api.TokenRequest{Uses: 1}, state.CodeBadRequest, "--ttl")
		refused(t, n1, api.PathToken, api.TokenRequest{TTL: time.Hour}, state.CodeBadRequest, "--uses")
		create := func(ttl time.Duration) api.Token {
			return dt.Must[api.Token](n1, api.PathToken, api.TokenRequest{TTL: ttl, Uses: 1})
		}
		revoked, once, brief := create(2*time.Hour), create(time.Hour), create(time.Second)
		if !strings.Contains(once.Join, once.Text+" | raftvip join "+n1.Address()) {
			t.Errorf("the command is %q", once.Join)
		}
		if list := dt.Must[[]api.Token](n1, api.PathTokens, none); len(list) != 3 || list[0].ID != brief.ID || list[2].ID != revoked.ID || list[0].Text != "" {
			t.Errorf("the list must be sorted by expiry, and have no text: %+v", list)
		}
		dt.Must[api.Done](n1, api.PathRevoke, api.TokenRevoke{ID: revoked.ID})
		time.Sleep(2 * time.Second)

		n2, n3 := w.Add(dt.File(100)), w.Add(dt.File(50))
		if err := n2.Join(n1, dt.JoinOptions{Token: once.Text}); err != nil {
			t.Fatal(err)
		}
		for name, token := range map[string]api.Token{"used": once, "revoked": revoked, "expired": brief} {
			if n3.Join(n1, dt.JoinOptions{Token: token.Text}) == nil {
				t.Errorf("a token that is %s admitted a node", name)
			}
		}
		refused(t, n1, api.PathPromote, api.NodeRequest{Node: "n2"}, state.CodeNotReady, "start its daemon")
		n2.Start()
		w.AwaitVoters(n1, n2)
		answered(t, n2, api.PathPromote, api.NodeRequest{Node: "n2"}, "already a voter")
	})
}

func TestRemovalKeepsAMajority(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, n1, n2, n3 *dt.Machine) {
		refused(t, n2, api.PathRemove, api.NodeRequest{Node: "n9"}, state.CodeNotFound, "the nodes are: n1, n2, n3")
		refused(t, n2, api.PathRemove, api.NodeRequest{Node: "n1"}, state.CodeLastVoter, "raftvip transfer")
		n3.Kill()
		refused(t, n1, api.PathRemove, api.NodeRequest{Node: "n2"}, state.CodeLastVoter, "raftvip node remove n3")
		takeovers := w.Takeovers()
		answered(t, n2, api.PathRemove, api.NodeRequest{Node: "n3"}, "n3 is no longer a member")
		if got := memberNames(n2); got != "n1 n2" || w.Takeovers() != takeovers {
			t.Errorf("members %s, after %d moves", got, w.Takeovers()-takeovers)
		}
	})
}

func TestOwnerThatLeavesHandsOverAndStops(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, n1, n2, _ *dt.Machine) {
		answered(t, n1, api.PathLeave, api.LeaveRequest{}, "n1 is no longer a member")
		if err := n1.Wait(); err != nil {
			t.Error(err)
		}
		w.AwaitOwner(dt.VIP, n2)
		if got, move := memberNames(n2), lastMove(n2); got != "n2 n3" || !strings.Contains(move.Reason, "n1 leaves") {
			t.Errorf("members %s, last move %+v", got, move)
		}
	})
}

func TestLastEligibleNodeCannotLeave(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, n1, _, _ *dt.Machine) {
		for _, name := range []string{"n2", "n3"} {
			answered(t, n1, api.PathDrain, api.DrainRequest{Node: name, Drained: true}, "is drained")
		}
		refused(t, n1, api.PathLeave, api.LeaveRequest{}, state.CodeSilences, "--force")
		if !n1.Running() || w.Owner(dt.VIP) != n1 {
			t.Error("the refusal stopped the owner")
		}
	})
}

func TestDeadVoterIsRemovedWhileThreeRemain(t *testing.T) {
	testutil.Long(t)
	dt.Run(t, func(t *testing.T, w *dt.World) {
		const raft = "raft {\n remove_dead_after 1m\n heartbeat_timeout 2s\n}\n"
		all := w.Start(raft+dt.File(150), raft+dt.File(100), raft+dt.File(90), raft+dt.File(80))
		all[3].Kill()
		time.Sleep(50 * time.Second)
		if got := memberNames(all[0]); got != "n1 n2 n3 n4" {
			t.Errorf("before the time is up: %s", got)
		}
		w.Await(dt.Patience, func() error {
			if got := memberNames(all[0]); got != "n1 n2 n3" {
				return fmt.Errorf("the members are %s", got)
			}
			return nil
		})
		all[2].Kill()
		time.Sleep(100 * time.Second)
		if got := memberNames(all[0]); got != "n1 n2 n3" {
			t.Errorf("after the death of one of three: %s", got)
		}
	})
}

func TestRecoveryRestartsTheClusterOnTheSurvivor(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, n1, n2, n3 *dt.Machine) {
		refused(t, n3, api.PathPlan, none, state.CodeAlreadyExists, "needs no recovery")
		powerOn := n1.PowerOff()
		n2.PowerOff()
		awaitProblems(t, w, n3, "owner-unknown", "no-quorum")
		plan := dt.Must[api.RecoveryPlan](n3, api.PathPlan, none)
		if !slices.Equal(plan.Survivors, []string{"n3"}) || len(plan.Lost) != 2 || plan.Lost[0].Heard.IsZero() || len(plan.Addresses) != 1 {
			t.Errorf("plan: %+v", plan)
		}
		if b := dt.Must[api.Backup](n3, api.PathBackup, api.BackupRequest{}); !strings.Contains(b.Warning, "may lack the newest changes") {
			t.Errorf("a backup without a quorum has the warning %q", b.Warning)
		}
		refused(t, n3, api.PathRecover, api.RecoverRequest{Survivors: []string{"n3", "n2"}}, state.CodeNotReady, "n2 does not answer")
		dt.Must[api.Recovered](n3, api.PathRecover, api.RecoverRequest{Survivors: plan.Survivors})
		w.AwaitOwner(dt.VIP, n3)

		powerOn()
		awaitProblems(t, w, n3, "one-voter", "lost-node-back@n1")
		st := awaitProblems(t, w, n1, "owner-unknown", "left-out@n1", "no-leader")
		if n := strings.Count(strings.Join(st.Warnings, "\n"), "was recovered without"); n != 1 {
			t.Errorf("the recovery is named %d times: %q", n, st.Warnings)
		}
		refused(t, n1, api.PathPlan, none, state.CodeAlreadyExists, "recovered already")
	})
}

// The first leader has no lease for 10 s. It must not take that for a fault once it has a second voter.
func TestRecoveredClusterKeepsItsFirstLeader(t *testing.T) {
	testutil.Long(t)
	dt.Run(t, func(t *testing.T, w *dt.World) {
		all := w.Start(dt.File(100), dt.File(100), dt.File(100), dt.File(100))
		all[0].PowerOff()
		all[1].PowerOff()
		time.Sleep(10 * time.Second)
		dt.Must[api.Recovered](all[2], api.PathRecover, api.RecoverRequest{Survivors: []string{"n3", "n4"}})
		time.Sleep(2 * time.Second)
		first := all[2].Node().Group(state.DefaultGroup).Status()
		w.AwaitOwner(dt.VIP, all[2])
		time.Sleep(time.Second)
		if now := all[2].Node().Group(state.DefaultGroup).Status(); !now.Leading || now.Term != first.Term {
			t.Errorf("the leader of term %d is now %+v", first.Term, now)
		}
	})
}

func TestBackupHasTheSecretOnlyOnRequest(t *testing.T) {
	withThree(t, func(t *testing.T, _ *dt.World, _, n2, _ *dt.Machine) {
		for _, secret := range []bool{false, true} {
			got := dt.Must[api.Backup](n2, api.PathBackup, api.BackupRequest{Secret: secret})
			data, err := base64.StdEncoding.DecodeString(got.Data)
			if err != nil {
				t.Fatal(err)
			}
			b, err := backup.Decode(data)
			if err != nil {
				t.Fatal(err)
			}
			if got.Nodes != 3 || got.Warning != "" || (b.Secret != "") != secret || len(b.Files) != 1 || string(b.Files[0].Content) != dt.File(100) {
				t.Errorf("secret %v: %d nodes, warning %q, files %+v", secret, got.Nodes, got.Warning, b.Files)
			}
		}
	})
}

func TestSecretRotationWaitsForEveryMember(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, n1, n2, n3 *dt.Machine) {
		old, takeovers := n1.Node().Secret(), w.Takeovers()
		dt.Must[api.Rotated](n2, api.PathRotate, api.RotateRequest{})
		if now := n3.Node().Secret(); now == old || now != n1.Node().Secret() || w.Takeovers() != takeovers {
			t.Errorf("the secret is old or differs, or the address has moved %d times", w.Takeovers()-takeovers)
		}
		w.AwaitHealthy(n1, n2, n3)
		n3.Kill()
		time.Sleep(5 * time.Second)
		if _, err := dt.Call[api.Rotated](n1, api.PathRotate, api.RotateRequest{}); err == nil || !strings.Contains(err.Error(), "n3") {
			t.Errorf("rotation without n3: %v", err)
		}
		n3.Start()
		awaitProblems(t, w, n1)
	})
}

func TestPeersAcceptsOnlyAddresses(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		m := w.Start(dt.File(100))[0]
		refused(t, m, api.PathPeers, api.PeersRequest{Addresses: []string{"no port"}}, state.CodeBadRequest, "no port")
		refused(t, m, api.PathPeers, api.PeersRequest{Addresses: make([]string, state.MaxNodes+1)}, state.CodeBadRequest, "at most")
		refused(t, m, api.PathLeave, api.LeaveRequest{Force: true}, state.CodeLastVoter, "the only node")
	})
}

func TestLeaveRetriesARefusedHandOver(t *testing.T) {
	withThree(t, func(t *testing.T, w *dt.World, n1, n2, _ *dt.Machine) {
		slow := dt.Direction{From: n2.IP, To: n1.IP} // too slow to prepare a hand-over
		w.Net.Delay(slow, 150*time.Millisecond)
		time.AfterFunc(1500*time.Millisecond, func() { w.Net.Delay(slow, 0) })
		answered(t, n1, api.PathLeave, api.LeaveRequest{}, "n1 is no longer a member")
	})
}
