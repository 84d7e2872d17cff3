package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/datafiles"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/policy/cause"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
)

// askToTransfer serves "raftvip transfer". It asks the leader of the group, and waits for the new owner.
func (srv *Server) askToTransfer(ctx context.Context, in api.TransferRequest) (api.TransferResult, error) {
	t, err := srv.groupByName(in.Group)
	if err != nil {
		return api.TransferResult{}, err
	}
	if in.Reason != "" { // the reason is passed to hooks, which run as root
		if err := api.Require(ctx, api.RoleAdmin); err != nil {
			return api.TransferResult{}, err
		}
	}
	in.Group = t.named()
	api.Progress(ctx, "asking the owner to hand over to %s", cmp.Or(in.Node, "the best other node"))
	resetWarnings := srv.watchResets(ctx, srv.leaderName(t))
	moved, err := inGroup(ctx, srv, t, api.PathTransfer, in, srv.transfer)
	if err != nil {
		return moved, err
	}
	api.Progress(ctx, "waiting until %s owns the addresses", moved.To)
	if err = srv.ownsSoon(ctx, t, moved.To); err == nil {
		moved.Unconfirmed, moved.Warnings = !srv.AwaitProvider(ctx), resetWarnings()
	}
	return moved, err
}

// transfer hands a group that this node leads to another node.
func (srv *Server) transfer(ctx context.Context, in api.TransferRequest) (api.TransferResult, error) {
	started := time.Now()
	r := &owner.Request{Reason: cmp.Or(in.Reason, cause.Transfer.Text()+" raftvip transfer"), Manual: !in.Preemptible}
	if len(in.Reason) > maxHistoryText {
		return api.TransferResult{}, state.Refuse(state.CodeBadRequest, "", "reason: must be at most %d bytes", maxHistoryText)
	}
	s := srv.Node.State()
	if in.Node != "" {
		n, ok := s.NodeByName(in.Node)
		if !ok {
			return api.TransferResult{}, noNode(s, in.Node)
		}
		r.To = n.ID
	}
	t, err := srv.groupByID(in.Group)
	if err != nil {
		return api.TransferResult{}, err
	}
	if in.DrainConnections != nil {
		if _, err := srv.setDrainLimit(ctx, drainLimit{t.Name, in.DrainConnections}); err != nil {
			return api.TransferResult{}, err
		}
		defer srv.Connections.Override(t.ID, nil)
	}
	if err := t.Owner.Move(ctx, r); err != nil {
		return api.TransferResult{}, err
	}
	return api.TransferResult{From: srv.Node.Self().Name, To: s.Nodes[r.Moved].Name, Took: time.Since(started).Seconds()}, nil
}

// ownsWithin limits how long a command waits for a change of owner to take effect.
const ownsWithin = 5 * time.Second

// ownsSoon waits until the target of a hand-over is the owner. Otherwise its error names the actual
// owner.
func (srv *Server) ownsSoon(ctx context.Context, t GroupView, name string) error {
	for end := time.Now().Add(ownsWithin); ; {
		seen := srv.viewOwnership(ctx, t)
		switch {
		case seen.owner == name || countAddresses(t.State().Instances) == 0:
			return nil
		case ctx.Err() != nil || time.Now().After(end):
			owner := cmp.Or(seen.owner, "nobody")
			return state.Refuse(state.CodeTransfer, `see "raftvip status"`, "handed over to %s, but %s owns: %s", name, owner, seen.why)
		}
		select {
		case <-srv.Node.Changed():
		case <-time.After(settlePoll):
		}
	}
}

// peers accepts the addresses of other members from an operator. They are used while this node
// knows no leader.
func (srv *Server) peers(_ context.Context, in api.PeersRequest) (api.Done, error) {
	if len(in.Addresses) > state.MaxNodes {
		return api.Done{}, state.Refuse(state.CodeBadRequest, "", "%d addresses: at most %d are allowed", len(in.Addresses), state.MaxNodes)
	}
	for _, a := range in.Addresses {
		if err := state.CheckAddress(a); err != nil {
			return api.Done{}, state.Refuse(state.CodeBadRequest, "", "%s", err)
		}
	}
	return api.Done{}, srv.Node.SetPeerAddresses(in.Addresses)
}

func noNode(s *state.State, name string) error {
	return state.Refuse(state.CodeNotFound, "the nodes are: "+strings.Join(s.NodeNames(), ", "), "no node %s", name)
}

// ofGroups names groups in a sentence, where there are others than the default one.
func ofGroups(names []string) string {
	if slices.Equal(names, []string{state.DefaultGroup}) {
		return ""
	}
	return " in group " + strings.Join(names, ", ")
}

func (srv *Server) nodeRemove(ctx context.Context, in api.NodeRequest) (api.Done, error) {
	n, left, err := srv.removeNode(ctx, in)
	if err != nil {
		return api.Done{}, err
	}
	var votes []string
	// A node that leaves sends this request itself and is about to be disconnected, so do not wait.
	if port.PeerFromContext(ctx) != n.ID {
		votes = srv.awaitVoteless(ctx, n.ID)
	}
	return removalDone(n.Name, votes, srv.outlookWithout(n.ID, left)), nil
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
func (srv *Server) outlookWithout(id string, left int) string {
	witness := slices.ContainsFunc(srv.Node.State().SortedNodes(), func(n state.NodeRecord) bool { return n.Witness && n.ID != id })
	if left == 2 && !witness && srv.Tiebreaker != nil {
		return srv.Tiebreaker.Outlook()
	}
	return SurvivalWarning(left)
}

// votersWithout counts the voters of the default group other than one node.
func (srv *Server) votersWithout(id string) int {
	return len(slices.DeleteFunc(voterIDs(srv.Node.Suffrages()), func(voter string) bool { return voter == id }))
}

// voterIDs returns the nodes that vote, in no particular order.
func voterIDs(suffrages map[string]cluster.Suffrage) (ids []string) {
	for id, suffrage := range suffrages {
		if suffrage == cluster.SuffrageVoter {
			ids = append(ids, id)
		}
	}
	return ids
}

// votelessWithin bounds how long a removal waits for the vote to be gone.
const votelessWithin = 10 * time.Second

// awaitVoteless waits until a node that was removed votes in no group, and returns the names
// of those in which it still does.
func (srv *Server) awaitVoteless(ctx context.Context, id string) (votes []string) {
	ctx, cancel := context.WithTimeout(ctx, votelessWithin)
	defer cancel()
	for {
		votes = nil
		for _, group := range srv.Node.Groups() {
			if _, in := srv.Node.SuffragesIn(group)[id]; in {
				votes = append(votes, srv.Node.State().GroupName(group))
			}
		}
		if len(votes) == 0 {
			return nil
		}
		if wait.Sleep(ctx, settlePoll) != nil { // Raft does not signal configuration changes
			return votes
		}
	}
}

// removeNode takes a node from the members, and returns how many voters are left.
func (srv *Server) removeNode(ctx context.Context, in api.NodeRequest) (n state.NodeRecord, left int, err error) {
	srv.changing.Lock()
	defer srv.changing.Unlock()
	s := srv.Node.State()
	n, ok := s.NodeByName(in.Node)
	if !ok {
		return n, 0, noNode(s, in.Node)
	}
	if n.ID == srv.Node.Self().NodeID {
		if len(s.Nodes) == 1 {
			return n, 0, state.Refuse(state.CodeLastVoter, "to keep the addresses, first add a node with raftvip token create; to end the cluster and its addresses, run: raftvip reset --force",
				"%s is the only node of the cluster", n.Name)
		}
		return n, 0, state.Refuse(state.CodeLastVoter, `move the leadership to another node first: raftvip transfer`, "%s is the leader of the cluster", n.Name)
	}
	if err := srv.awaitQuorumWithout(ctx, s, n); err != nil {
		return n, 0, err
	}
	if err := refuseSilences(srv, srv.groups(), n.ID, "removing "+n.Name, in.Force); err != nil {
		return n, 0, err
	}
	if srv.Tiebreaker != nil {
		if err := srv.Tiebreaker.RefuseRemoval(n); err != nil {
			return n, 0, err
		}
	}
	left = srv.votersWithout(n.ID)
	stopped := srv.Tiebreaker != nil && srv.Tiebreaker.HasRelieved(n.ID) // its last reply may still be recent
	if !stopped && slices.ContainsFunc(srv.Node.Groups(), func(id string) bool {
		return neededForMajority(answering(s, srv.Node.Self().NodeID, srv.Node.SuffragesIn(id), srv.defaultRaft().LastAck), n.Name)
	}) {
		api.Progress(ctx, "removing %s from the voters of every group", n.Name)
		err = srv.Node.WithdrawAndRemove(ctx, n.ID)
	} else {
		err = srv.Node.Apply(ctx, state.Command{RemoveNode: &n.ID})
	}
	// The removal disconnects a node that asked for it, which can end ctx before Apply returns.
	if _, member := srv.Node.State().Nodes[n.ID]; !member {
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
func (srv *Server) awaitQuorumWithout(ctx context.Context, s *state.State, removed state.NodeRecord) error {
	began, heartbeat := time.Now(), s.Heartbeat.Current
	for {
		err := srv.refuseWithout(s, removed, srv.defaultRaft().LastAck)
		if err == nil {
			err = srv.refuseWithout(s, removed, srv.contactNow(ctx, s, removed.ID))
		}
		if err == nil {
			return nil
		}
		within := newLeader
		if slices.ContainsFunc(srv.groups(), func(t GroupView) bool { return electing(t.Group.Status(), heartbeat) }) {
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

// A contact returns how long ago a member last answered; ok is false if it never has.
type contact func(id string) (ago time.Duration, ok bool)

// recent reports whether a member counts as one that answers.
func (c contact) recent(s *state.State, id string) bool {
	ago, ok := c(id)
	return ok && policy.InContact(ago, s.Heartbeat.Current)
}

// contactNow checks that the members that answered recently, except one, still answer. Otherwise a
// voter that has just died would count towards the majority that a removal must leave.
func (srv *Server) contactNow(ctx context.Context, s *state.State, but string) contact {
	there := srv.Node.Probe(ctx, func(id string) bool { return id != but && contact(srv.defaultRaft().LastAck).recent(s, id) })
	return func(id string) (time.Duration, bool) { return 0, there[id] }
}

func (srv *Server) refuseWithout(s *state.State, removed state.NodeRecord, heard contact) error {
	if err := srv.refuseLeader(s, removed); err != nil {
		return err
	}
	for _, id := range srv.Node.Groups() {
		voters := answering(s, srv.Node.Self().NodeID, srv.Node.SuffragesIn(id), heard)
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
func (srv *Server) refuseLeader(s *state.State, removed state.NodeRecord) error {
	if !contact(srv.defaultRaft().LastAck).recent(s, removed.ID) {
		return nil
	}
	for _, t := range srv.groups() {
		if t.ID != state.DefaultGroup && t.Group.Status().LeaderID == removed.ID {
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

// voters reports, by name, whether each voter of the default group answers this leader.
func (srv *Server) voters(s *state.State) map[string]bool {
	return answering(s, srv.Node.Self().NodeID, srv.Node.Suffrages(), srv.defaultRaft().LastAck)
}

// answering reports, by name, whether each voter answers. A removed member that is still in Raft's
// configuration is disconnected, so it counts as silent.
func answering(s *state.State, self string, suffrages map[string]cluster.Suffrage, heard contact) map[string]bool {
	out := make(map[string]bool)
	for _, id := range voterIDs(suffrages) {
		node, member := s.Nodes[id]
		if !member {
			out[id] = false
			continue
		}
		out[node.Name] = id == self || heard.recent(s, id)
	}
	return out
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

func (srv *Server) nodePromote(ctx context.Context, in api.NodeRequest) (api.Done, error) {
	s := srv.Node.State()
	n, ok := s.NodeByName(in.Node)
	if !ok {
		return api.Done{}, noNode(s, in.Node)
	}
	if srv.Node.Suffrages()[n.ID] == cluster.SuffrageVoter {
		if !srv.defaultRaft().UpToDate() {
			return api.Done{}, srv.unconfirmed()
		}
		return api.Done{Message: n.Name + " is already a voter"}, nil
	}
	if !slices.ContainsFunc(srv.Node.Reports(), func(r cluster.SeenReport) bool {
		return r.NodeID == n.ID && r.Age < aliveAge && r.Applied >= s.Version
	}) {
		return api.Done{}, state.Refuse(state.CodeNotReady, "start its daemon; the node becomes a voter automatically when it has caught up",
			"%s does not answer or has not caught up yet; making it a voter could cost the cluster its majority", n.Name)
	}
	if err := srv.Node.Promote(n); err != nil {
		return api.Done{}, err
	}
	return api.Done{Message: n.Name + " is a voter now"}, nil
}

// stay cancels this node's intent to leave, in all groups.
func (srv *Server) stay() {
	for _, t := range srv.groups() {
		t.Owner.Stay()
	}
}

// LeaveCluster removes this node and stops the daemon.
func (srv *Server) LeaveCluster(ctx context.Context, in api.LeaveRequest) (api.Done, error) {
	self := srv.Node.Self()
	s := srv.Node.State()
	if srv.defaultRaft().Status().Leading && len(s.Nodes) > 1 {
		if err := srv.awaitQuorumWithout(ctx, s, s.Nodes[self.NodeID]); err != nil {
			return api.Done{}, err
		}
		if err := refuseSilences(srv, srv.groups(), self.NodeID, "leaving the cluster", in.Force); err != nil {
			return api.Done{}, err
		}
	}
	// The default group last: its leader removes this node.
	for _, t := range slices.Backward(srv.groups()) {
		if !t.Group.Status().Leading || len(s.Nodes) < 2 {
			continue
		}
		api.Progress(ctx, "handing over%s", ofGroups([]string{t.Name}))
		if err := retryHandOver(ctx, func() error {
			if !t.Group.Status().Leading {
				return nil
			}
			return t.Owner.Move(ctx, &owner.Request{Reason: cause.Leave.Text(self.Name), Leaves: true, Anyone: in.Force})
		}); err != nil {
			srv.stay()
			return api.Done{}, err
		}
	}
	srv.Connections.Finish(ctx) // the new owner listens only to members
	arriving := srv.awaitDeliveryElsewhere(ctx)
	api.Progress(ctx, "asking the leader to remove %s", self.Name)
	done, err := askToLeave(ctx, self.Name, srv.outlookWithout(self.NodeID, srv.votersWithout(self.NodeID)), func() (api.Done, error) {
		return askLeader(ctx, srv, api.PathRemove, api.NodeRequest{Node: self.NodeID, Force: in.Force}, srv.nodeRemove)
	})
	if err != nil {
		srv.stay()
		return done, err
	}
	srv.Log.Info("left the cluster")
	if err := datafiles.MarkLeft(srv.Data.Path(), self.NodeID); err != nil {
		done.Message += "\nits data directory does not record that: " + display.OneLine(err)
	}
	done.Message += srv.keepAfterLeave(arriving)
	time.AfterFunc(50*time.Millisecond, srv.Daemon.Leave)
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
