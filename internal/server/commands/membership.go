package commands

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/datafiles"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
)

// Members removes and promotes nodes, and lets this one leave.
type Members struct {
	Node     *cluster.Node
	View     *view.View
	Forward  *forward.Forwarder
	Changing *wait.Mutex
	Data     *store.DataDir
	Movers   Movers
	Cloud    *Cloud
	Daemon   interface{ Leave() }
	// Connections is nil on a witness.
	Connections *connections.Service
	Tiebreaker  Tiebreaker
	Log         *slog.Logger
}

// SetPeers accepts the addresses of other members from an operator. They are used while this node
// knows no leader.
func (mem *Members) SetPeers(_ context.Context, in api.PeersRequest) (api.Done, error) {
	if len(in.Addresses) > state.MaxNodes {
		return api.Done{}, state.Refuse(state.CodeBadRequest, "", "%d addresses: at most %d are allowed", len(in.Addresses), state.MaxNodes)
	}
	for _, a := range in.Addresses {
		if err := state.CheckAddress(a); err != nil {
			return api.Done{}, state.Refuse(state.CodeBadRequest, "", "%s", err)
		}
	}
	return api.Done{}, mem.Node.SetPeerAddresses(in.Addresses)
}

// ofGroups names groups in a sentence, where there are others than the default one.
func ofGroups(names []string) string {
	if slices.Equal(names, []string{state.DefaultGroup}) {
		return ""
	}
	return " in group " + strings.Join(names, ", ")
}

// Remove is the leader's side of a removal.
func (mem *Members) Remove(ctx context.Context, in api.NodeRequest) (api.Done, error) {
	n, left, err := mem.removeNode(ctx, in)
	if err != nil {
		return api.Done{}, err
	}
	var votes []string
	// A node that leaves sends this request itself and is about to be disconnected, so do not wait.
	if port.PeerFromContext(ctx) != n.ID {
		votes = mem.awaitVoteless(ctx, n.ID)
	}
	return removalDone(n.Name, votes, mem.outlookWithout(n.ID, left)), nil
}

// removalDone describes a removal. The node still votes in the groups that votes names. outlook says
// what the rest survives, or is "".
func removalDone(name string, votes []string, outlook string) api.Done {
	done := api.Done{Message: name + " is no longer a member"}
	if len(votes) > 0 {
		done.Message += fmt.Sprintf(", but still counts as a voter%s until a majority commits the change; see raftvip status", ofGroups(votes))
	}
	if outlook != "" {
		done.Message += "\n" + outlook
	}
	return done
}

// outlookWithout says what the left voters survive without a node, if that is less than usual.
func (mem *Members) outlookWithout(id string, left int) string {
	witness := slices.ContainsFunc(mem.Node.State().SortedNodes(), func(n state.NodeRecord) bool { return n.Witness && n.ID != id })
	if left == 2 && !witness && mem.Tiebreaker != nil {
		return mem.Tiebreaker.Outlook()
	}
	return SurvivalWarning(left)
}

// votersWithout counts the voters of the default group other than one node.
func (mem *Members) votersWithout(id string) int {
	return len(slices.DeleteFunc(view.VoterIDs(mem.Node.Suffrages()), func(voter string) bool { return voter == id }))
}

// votelessWithin bounds how long a removal waits for the vote to be gone.
const votelessWithin = 10 * time.Second

// awaitVoteless waits until a node that was removed votes in no group, and returns the names
// of those in which it still does.
func (mem *Members) awaitVoteless(ctx context.Context, id string) (votes []string) {
	ctx, cancel := context.WithTimeout(ctx, votelessWithin)
	defer cancel()
	for {
		votes = nil
		for _, group := range mem.Node.Groups() {
			if _, in := mem.Node.SuffragesIn(group)[id]; in {
				votes = append(votes, mem.Node.State().GroupName(group))
			}
		}
		if len(votes) == 0 {
			return nil
		}
		if wait.Sleep(ctx, view.SettlePoll) != nil { // Raft does not signal configuration changes
			return votes
		}
	}
}

// removeNode takes a node from the members, and returns how many voters are left.
func (mem *Members) removeNode(ctx context.Context, in api.NodeRequest) (n state.NodeRecord, left int, err error) {
	mem.Changing.Lock()
	defer mem.Changing.Unlock()
	s := mem.Node.State()
	n, ok := s.NodeByName(in.Node)
	if !ok {
		return n, 0, view.NoNode(s, in.Node)
	}
	if n.ID == mem.Node.Self().NodeID {
		if len(s.Nodes) == 1 {
			return n, 0, state.Refuse(state.CodeLastVoter, "to keep the addresses, first add a node with raftvip token create; to end the cluster and its addresses, run: raftvip reset --force",
				"%s is the only node of the cluster", n.Name)
		}
		return n, 0, state.Refuse(state.CodeLastVoter, `move the leadership to another node first: raftvip transfer`, "%s is the leader of the cluster", n.Name)
	}
	if err := mem.awaitQuorumWithout(ctx, s, n); err != nil {
		return n, 0, err
	}
	if err := refuseSilences(mem.View, mem.View.Groups(), n.ID, "removing "+n.Name, in.Force); err != nil {
		return n, 0, err
	}
	if mem.Tiebreaker != nil {
		if err := mem.Tiebreaker.RefuseRemoval(n); err != nil {
			return n, 0, err
		}
	}
	left = mem.votersWithout(n.ID)
	stopped := mem.Tiebreaker != nil && mem.Tiebreaker.HasRelieved(n.ID) // its last reply may still be recent
	if !stopped && slices.ContainsFunc(mem.Node.Groups(), func(id string) bool {
		return neededForMajority(view.Answering(s, mem.Node.Self().NodeID, mem.Node.SuffragesIn(id), mem.View.DefaultRaft().LastAck), n.Name)
	}) {
		api.Progress(ctx, "removing %s from the voters of every group", n.Name)
		err = mem.Node.WithdrawAndRemove(ctx, n.ID)
	} else {
		err = mem.Node.Apply(ctx, state.Command{RemoveNode: &n.ID})
	}
	// The removal disconnects a node that asked for it, which can end ctx before Apply returns.
	if _, member := mem.Node.State().Nodes[n.ID]; !member {
		err = nil
	}
	return n, left, err
}

// neededForMajority reports whether the answering voters are a majority only with the named one.
func neededForMajority(voters map[string]bool, name string) bool {
	silent, _ := quorumWithout(voters, name)
	return voters[name] && 2*(len(voters)-1-len(silent)) <= len(voters)
}

// newLeader is the time that a leader gets to hear from its voters. A leader that has just been
// elected or handed the group has heard from none of them.
const newLeader = time.Second

// awaitQuorumWithout refuses a removal that would leave any group without a reachable majority, or
// that would remove a group's leader. It retries for a short time, to allow for a new leader, for
// an earlier removal that a group is still applying, and for an election.
func (mem *Members) awaitQuorumWithout(ctx context.Context, s *state.State, removed state.NodeRecord) error {
	began, heartbeat := time.Now(), s.Heartbeat.Current
	for {
		err := mem.refuseWithout(s, removed, mem.View.DefaultRaft().LastAck)
		if err == nil {
			err = mem.refuseWithout(s, removed, mem.contactNow(ctx, s, removed.ID))
		}
		if err == nil {
			return nil
		}
		within := newLeader
		if slices.ContainsFunc(mem.View.Groups(), func(t view.Group) bool { return electing(t.Raft.Status(), heartbeat) }) {
			within += electionsWithin * heartbeat
		}
		if time.Since(began) > within || wait.Sleep(ctx, 20*time.Millisecond) != nil {
			return err
		}
	}
}

// electionsWithin is how many heartbeat timeouts a group is given to have a leader again.
const electionsWithin = 3

// electing reports whether a group has no leader. Raft keeps naming the previous leader for a
// heartbeat timeout, while a live leader is heard every third of that timeout.
func electing(g group.Status, heartbeat time.Duration) bool {
	return !g.Leading && (g.LeaderID == "" || g.Heard > heartbeat/2)
}

// contactNow checks that the members that answered recently, except one, still answer. Otherwise a
// voter that has just died would count towards the majority that a removal must leave.
func (mem *Members) contactNow(ctx context.Context, s *state.State, but string) view.Contact {
	there := mem.Node.Probe(ctx, func(id string) bool { return id != but && view.Contact(mem.View.DefaultRaft().LastAck).Recent(s, id) })
	return func(id string) (time.Duration, bool) { return 0, there[id] }
}

func (mem *Members) refuseWithout(s *state.State, removed state.NodeRecord, heard view.Contact) error {
	if err := mem.refuseLeader(s, removed); err != nil {
		return err
	}
	for _, id := range mem.Node.Groups() {
		voters := view.Answering(s, mem.Node.Self().NodeID, mem.Node.SuffragesIn(id), heard)
		if len(voters) == 0 {
			continue // this node has none of the group's log yet
		}
		if silent, ok := quorumWithout(voters, removed.Name); !ok {
			return noMajorityWithout(s, removed.Name, id, silent)
		}
	}
	return nil
}

// refuseLeader refuses to remove a group's leader. With two voters the group would also lose the
// vote that the next leader needs. A node that does not answer no longer counts as a leader. The
// default group is skipped, because its leader executes the removal.
func (mem *Members) refuseLeader(s *state.State, removed state.NodeRecord) error {
	if !view.Contact(mem.View.DefaultRaft().LastAck).Recent(s, removed.ID) {
		return nil
	}
	for _, t := range mem.View.Groups() {
		if t.ID != state.DefaultGroup && t.Raft.Status().LeaderID == removed.ID {
			return state.Refuse(state.CodeLastVoter, "move the group to another node first: raftvip transfer -g "+t.Name, "%s is the leader of group %s", removed.Name, t.Name)
		}
	}
	return nil
}

func noMajorityWithout(s *state.State, name, group string, silent []string) error {
	where, hint := "", "start the silent nodes again, or remove them first: raftvip node remove "+silent[0]
	if group != state.DefaultGroup {
		where = " of group " + s.GroupName(group)
	}
	if _, member := s.NodeByName(silent[0]); !member {
		hint = "try again in a moment; nodes that were just removed still count as voters"
	}
	return state.Refuse(state.CodeLastVoter, hint,
		"without %s no majority of the voters%s would be reachable; silent: %s", name, where, strings.Join(silent, ", "))
}

// quorumWithout reports whether the answering voters are a majority after one voter is removed, and
// lists the silent ones. Raft uses a configuration as soon as it is proposed, so without that
// majority the change could never commit.
func quorumWithout(voters map[string]bool, removed string) (silent []string, ok bool) {
	left, answering := 0, 0
	for name, answers := range voters {
		switch {
		case name == removed:
			continue
		case answers:
			answering++
		default:
			silent = append(silent, name)
		}
		left++
	}
	slices.Sort(silent)
	return silent, 2*answering > left
}

// Promote makes a member a voter, if it has caught up.
func (mem *Members) Promote(ctx context.Context, in api.NodeRequest) (api.Done, error) {
	s := mem.Node.State()
	n, ok := s.NodeByName(in.Node)
	if !ok {
		return api.Done{}, view.NoNode(s, in.Node)
	}
	if mem.Node.Suffrages()[n.ID] == cluster.SuffrageVoter {
		if !mem.View.DefaultRaft().UpToDate() {
			return api.Done{}, mem.View.Unconfirmed()
		}
		return api.Done{Message: n.Name + " is already a voter"}, nil
	}
	if !slices.ContainsFunc(mem.Node.Reports(), func(r cluster.SeenReport) bool {
		return r.NodeID == n.ID && r.Age < view.AliveAge && r.Applied >= s.Version
	}) {
		return api.Done{}, state.Refuse(state.CodeNotReady, "start its daemon; the node becomes a voter automatically when it has caught up",
			"%s does not answer or has not caught up yet; making it a voter could cost the cluster its majority", n.Name)
	}
	if err := mem.Node.Promote(n); err != nil {
		return api.Done{}, err
	}
	return api.Done{Message: n.Name + " is a voter now"}, nil
}

// stay cancels this node's intent to leave, in all groups.
func (mem *Members) stay() {
	for _, t := range mem.View.Groups() {
		if m := mem.Movers(t.ID); m != nil {
			m.Stay()
		}
	}
}

// Leave removes this node and stops the daemon.
func (mem *Members) Leave(ctx context.Context, in api.LeaveRequest) (api.Done, error) {
	self := mem.Node.Self()
	s := mem.Node.State()
	if mem.View.DefaultRaft().Status().Leading && len(s.Nodes) > 1 {
		if err := mem.awaitQuorumWithout(ctx, s, s.Nodes[self.NodeID]); err != nil {
			return api.Done{}, err
		}
		if err := refuseSilences(mem.View, mem.View.Groups(), self.NodeID, "leaving the cluster", in.Force); err != nil {
			return api.Done{}, err
		}
	}
	// The default group last: its leader removes this node.
	for _, t := range slices.Backward(mem.View.Groups()) {
		if !t.Raft.Status().Leading || len(s.Nodes) < 2 {
			continue
		}
		api.Progress(ctx, "handing over%s", ofGroups([]string{t.Name}))
		if err := retryHandOver(ctx, func() error {
			if !t.Raft.Status().Leading {
				return nil
			}
			return mem.Movers.move(ctx, t, &owner.Request{Reason: cause.Leave.Text(self.Name), Leaves: true, Anyone: in.Force})
		}); err != nil {
			mem.stay()
			return api.Done{}, err
		}
	}
	mem.Connections.Finish(ctx) // the new owner listens only to members
	arriving := mem.Cloud.awaitDeliveryElsewhere(ctx)
	api.Progress(ctx, "asking the leader to remove %s", self.Name)
	done, err := askToLeave(ctx, self.Name, mem.outlookWithout(self.NodeID, mem.votersWithout(self.NodeID)), func() (api.Done, error) {
		return forward.ToLeader(ctx, mem.Forward, api.PathRemove, api.NodeRequest{Node: self.NodeID, Force: in.Force}, mem.Remove)
	})
	if err != nil {
		mem.stay()
		return done, err
	}
	mem.Log.Info("left the cluster")
	if err := datafiles.MarkLeft(mem.Data.Path(), self.NodeID); err != nil {
		done.Message += "\nits data directory does not record that: " + display.OneLine(err)
	}
	done.Message += mem.Cloud.keepAfterLeave(arriving)
	time.AfterFunc(50*time.Millisecond, mem.Daemon.Leave)
	return done, nil
}

// retryHandOver repeats a refused hand-over for about three seconds. A target that has just started,
// or is still receiving the log, refuses only for a moment.
func retryHandOver(ctx context.Context, move func() error) error {
	for pause := 100 * time.Millisecond; ; pause *= 2 {
		err := move()
		if _, refused := errors.AsType[*state.Refusal](err); !refused || pause > 2*time.Second {
			return err
		}
		api.Progress(ctx, "trying again: %v", err)
		if wait.Sleep(ctx, pause) != nil {
			return err
		}
	}
}

// askToLeave requests this node's removal, and repeats the request for about three seconds if it gets
// no answer. The leader disconnects a removed node, possibly before the answer is sent. A repetition can
// fail too while the removal takes effect.
func askToLeave(ctx context.Context, name, outlook string, ask func() (api.Done, error)) (api.Done, error) {
	done, err := ask()
	if _, refused := errors.AsType[*state.Refusal](err); err == nil || refused {
		return done, err
	}
	api.Progress(ctx, "the leader has not answered; asking again whether %s is removed", name)
	end := time.Now().Add(3 * time.Second)
	for pause := 20 * time.Millisecond; wait.Sleep(ctx, pause) == nil; pause *= 2 {
		_, again := ask()
		r, refused := errors.AsType[*state.Refusal](again)
		if again == nil || refused && (r.Code == state.CodeRemoved || r.Code == state.CodeNotFound) {
			return removalDone(name, nil, outlook), nil
		}
		if time.Now().Add(2 * pause).After(end) {
			break
		}
	}
	return done, err
}

// SurvivalWarning says plainly when a cluster cannot survive the failure of a
// voter, and what to do.
func SurvivalWarning(voters int) string {
	switch voters {
	case 1:
		return "this cluster has one node and cannot survive its failure; to add a second node, run: raftvip token create"
	case 2:
		return "this cluster has two nodes, and survives a failure only if both can own addresses and have a tie-breaker: see raftvip tiebreak show"
	}
	return ""
}
