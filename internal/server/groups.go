package server

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/node/snapshot"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy"
)

// An Owner is the part of owner.Owner that the server uses.
type Owner interface {
	View() owner.View
	// Move hands the group over, and returns when that has succeeded or failed.
	Move(context.Context, *owner.Request) error
	// Stay cancels this node's intent to leave the cluster.
	Stay()
}

// Group is a read-only view of a group.Group.
type Group interface {
	// Changed is closed when the group's state or standing changes.
	Changed() <-chan struct{}
	Status() group.Status
	LastAck(nodeID string) (time.Duration, bool)
	UpToDate() bool
	PromiseRemaining(nodeID string) time.Duration
}

// A Reader reads the state of a group on this node.
type Reader interface {
	// State returns the cluster's state, with only this group's instances and history.
	State() *state.State
	Snapshot() snapshot.Group
}

// A GroupView gives the server access to one ownership group on this node.
type GroupView struct {
	ID, Name string
	Group    Group
	Owner    Owner
	Reader
	// Apply commits a command to the group's log. It fails unless this node leads the group.
	Apply func(context.Context, state.Command) error
}

// groups returns the ownership groups on this node, the default group first.
func (srv *Server) groups() []GroupView { return srv.Daemon.Groups() }

// reports returns the members' health reports, by node ID.
func (srv *Server) reports() map[string]health.Seen { return srv.Reports.Seen() }

// file returns the configuration as last read.
func (srv *Server) file() *config.Config { return srv.File.Config() }

// defaultGroup returns the default group, whose leader leads the cluster.
func (srv *Server) defaultGroup() GroupView { return srv.groups()[0] }

// named returns the group's ID for a request to another member. It is "" for the default group, as
// 1.1.0 sends it.
func (t GroupView) named() string {
	if t.ID == state.DefaultGroup {
		return ""
	}
	return t.ID
}

// defaultRaft returns the Raft group of the default group.
func (srv *Server) defaultRaft() Group { return srv.defaultGroup().Group }

// shownGroups returns the groups that operators see. The default group is omitted if it has no
// addresses and other groups exist.
func (srv *Server) shownGroups() []GroupView {
	all := srv.groups()
	if len(all) > 1 && countAddresses(all[0].State().Instances) == 0 {
		return all[1:]
	}
	return all
}

// groupByID finds a group by its ID; "" is the default group.
func (srv *Server) groupByID(id string) (GroupView, error) {
	if id == "" {
		return srv.defaultGroup(), nil
	}
	for _, t := range srv.groups() {
		if t.ID == id {
			return t, nil
		}
	}
	return GroupView{}, state.Refuse(state.CodeNotFound, "", "group %.80q does not run on this node", id)
}

// groupByName finds the group that an operator names. The name may be "" if only one group is
// shown.
func (srv *Server) groupByName(name string) (GroupView, error) {
	var names []string
	shown := srv.shownGroups()
	for _, t := range shown {
		names = append(names, t.Name)
	}
	if name == "" {
		if len(shown) == 1 {
			return shown[0], nil
		}
		return GroupView{}, state.Refuse(state.CodeBadRequest, "choose one with -g: "+strings.Join(names, ", "), "there are %d groups, each with its own owner", len(shown))
	}
	for _, t := range srv.groups() {
		if t.Name == name || t.ID == name {
			return t, nil
		}
	}
	return GroupView{}, state.Refuse(state.CodeNotFound, "the groups are: "+strings.Join(names, ", "), "no group %.80q", name)
}

// candidates are the members as the policy sees them in a group. connected reports whether
// a node answers.
func (srv *Server) candidates(t GroupView, reports map[string]health.Seen, connected func(nodeID string) bool) []policy.Node {
	suffrages := srv.Node.SuffragesIn(t.ID)
	votes := func(id string) bool { return suffrages[id] == cluster.SuffrageVoter }
	return health.Candidates(t.State(), t.ID, srv.Node.Self().NodeID, health.In(t.ID, reports), votes, connected, false)
}

// reporting returns a group's candidates, of which those with a recent report count as connected.
func (srv *Server) reporting(t GroupView, reports map[string]health.Seen) []policy.Node {
	return srv.candidates(t, reports, func(id string) bool { return alive(reports[id]) })
}

// electable returns a group's candidates for checking an operator's request. It judges their
// liveness from this node's contacts as the leader of leads.
func (srv *Server) electable(t GroupView, leads Group) []policy.Node {
	s := srv.Node.State()
	return srv.candidates(t, srv.reports(), func(id string) bool { return contact(leads.LastAck).recent(s, id) })
}

// ownerID returns the owner of a group as far as this node knows without asking, or "".
func (srv *Server) ownerID(t GroupView) string {
	if t.Owner.View().Owning {
		return srv.Node.Self().NodeID
	}
	if standing := t.Group.Status(); health.Owns(health.In(t.ID, srv.reports()))(standing.LeaderID, standing.Term) {
		return standing.LeaderID
	}
	return ""
}

// refuseSilences refuses a change that would remove the last eligible node of any of the groups,
// or move one to a node that serves it worse.
func refuseSilences(srv *Server, groups []GroupView, id, what string, force bool) error {
	return refuseSilencesAmong(srv, func(t GroupView) []policy.Node { return srv.electable(t, srv.defaultRaft()) }, groups, id, what, force)
}

// refuseSilencesAmong is refuseSilences with the caller's view of each group's candidates.
func refuseSilencesAmong(srv *Server, candidates func(GroupView) []policy.Node, groups []GroupView, id, what string, force bool) error {
	several := len(srv.groups()) > 1
	for _, t := range groups {
		where := ""
		if several {
			where = " of group " + t.Name
		}
		nodes, owner := candidates(t), srv.ownerID(t)
		if err := refuseSilence(t.State(), nodes, owner, id, what, where, force); err != nil {
			return err
		}
		if owner != id || force {
			continue
		}
		if err := refuseHarm(nodes, owner, what, where); err != nil {
			return err
		}
	}
	return nil
}

// inGroup executes a request on this node if it leads the group, and otherwise forwards it to the
// group's leader. The request must name the group by its ID.
func inGroup[In, Out any](ctx context.Context, srv *Server, t GroupView, path string, in In, here func(context.Context, In) (Out, error)) (Out, error) {
	return callLeader(ctx, srv, func() (bool, string, error) {
		standing := t.Group.Status()
		if standing.Leading {
			return true, "", nil
		}
		if t.ID == state.DefaultGroup {
			return false, srv.Node.LeaderAddress(), srv.noLeader()
		}
		return false, srv.Node.State().Nodes[standing.LeaderID].Address, srv.noLeaderOf(t)
	}, path, in, here)
}

// noLeaderOf is noLeader for any group.
func (srv *Server) noLeaderOf(t GroupView) error {
	if t.ID == state.DefaultGroup {
		return srv.noLeader()
	}
	return state.Refuse(state.CodeNoLeader, `see "raftvip status", and try again`, "this node knows no leader of group %s", t.Name)
}

// awaitLeader waits out an election, and returns a refusal if the group still has no leader.
func (srv *Server) awaitLeader(ctx context.Context, t GroupView) error {
	if !srv.await(ctx, leaderWait, func() bool { return t.Group.Status().LeaderID != "" }) {
		return srv.noLeaderOf(t)
	}
	return nil
}

// await tests done after each change of the node, and reports whether it held within limit.
func (srv *Server) await(ctx context.Context, limit time.Duration, done func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for changed := srv.Node.Changed(); !done(); changed = srv.Node.Changed() {
		select {
		case <-changed:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// problemsFirst sorts the groups with the worst problems first. The sort is stable.
func problemsFirst(groups []api.Group) {
	rank := func(g api.Group) int {
		switch {
		case g.Owner == "" && !g.Unknown && g.NeedsOwner():
			return 0
		case g.Unknown:
			return 1
		case g.State == "fault" || g.NotRemoved > 0 || slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return a.Problem != "" }):
			return 2
		}
		return 3
	}
	slices.SortStableFunc(groups, func(a, b api.Group) int { return rank(a) - rank(b) })
}
