package commands

import (
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/wait"
)

// Recovery makes backups, and restarts a cluster that has lost its majority.
type Recovery struct {
	Node     *cluster.Node
	View     *view.View
	Forward  *forward.Forwarder
	Changing *wait.Mutex
	File     interface{ Sources() []backup.File }
	Started  time.Time
}

// A recoverySurvey is what a survivor has found out about its cluster.
type recoverySurvey struct {
	self string
	// voters reports, by name, whether each voter answers and can vote. members reports whether
	// each member answers at all.
	voters, members map[string]bool
	// leader is the address of a leader that some member knows, or "".
	leader string
	// later is the name of a member that is already in a later epoch, or "".
	later string
	// barred says why this node is fenced out of the cluster, or is nil.
	barred *identity.Finding
}

// refuseRecovery says why the cluster is not to be recovered here, or returns nil.
func refuseRecovery(in recoverySurvey) error {
	var names []string
	for name, answers := range in.voters {
		if answers {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	switch {
	case in.later != "":
		return state.Refuse(state.CodeAlreadyExists, fmt.Sprintf("run raftvip reset, and paste here the line that %s prints for: raftvip token create --replace %s", in.later, in.self),
			"the cluster was recovered already: %s is a member of the recovered cluster", in.later)
	case in.barred != nil && in.barred.Kind != identity.FindingSuperseded && in.barred.Kind != identity.FindingRolledBack:
		return state.Refuse(state.CodeIdentity, in.barred.Hint, "%s cannot recover the cluster: %s", in.self, in.barred.Text)
	case in.leader != "":
		return state.Refuse(state.CodeAlreadyExists, `see "raftvip status"; remove lost members with "raftvip node remove"`,
			"the cluster needs no recovery: it has a leader at %s", in.leader)
	case 2*len(names) > len(in.voters):
		return state.Refuse(state.CodeAlreadyExists, `run "raftvip status" and "raftvip doctor" to find out why they have no leader`,
			"the cluster needs no recovery: %s answer, and %d of %d voters are a majority that can elect a leader", owner.ListOf(names), len(names), len(in.voters))
	}
	return nil
}

// survivors are the members that answer, this one first.
func (in recoverySurvey) survivors() []string {
	var out []string
	for name, answers := range in.members {
		if answers && name != in.self {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return append([]string{in.self}, out...)
}

// refuseNamed requires the operator to name exactly the members that answer. A member that is left
// out could join the lost nodes in a majority if they come back.
func refuseNamed(named, survivors []string) error {
	for _, name := range named {
		if !slices.Contains(survivors, name) {
			return state.Refuse(state.CodeNotReady, "start it again, or leave it out if it is lost permanently", "%.80s does not answer", name)
		}
	}
	for _, name := range survivors {
		if !slices.Contains(named, name) {
			return state.Refuse(state.CodeBadRequest, "name all survivors: --i-know "+strings.Join(survivors, ","), "%s answers, but is not named as a survivor", name)
		}
	}
	return nil
}

// surveyRecovery asks all members for their state.
func (rec *Recovery) surveyRecovery(ctx context.Context) recoverySurvey {
	s, self := rec.Node.LastKnownState(), rec.Node.Self()
	own, _ := rec.Node.Epoch()
	in := recoverySurvey{self: self.Name, voters: make(map[string]bool), members: map[string]bool{self.Name: true}, barred: rec.Node.FencedOut()}
	hellos := rec.Node.ProbeReplies(ctx)
	in.leader = rec.Node.LeaderAddress()
	for id, h := range hellos {
		switch {
		case own.Before(h.Epoch) && !h.Out:
			in.later = h.Name
		case h.NodeID == id:
			in.members[owner.NameOf(s, id)] = true
			if !h.Out && h.LeaderAddress != "" {
				in.leader = h.LeaderAddress
			}
		}
	}
	for _, id := range view.VoterIDs(rec.Node.Suffrages()) {
		h, answers := hellos[id]
		otherVotes := answers && h.NodeID == id && !h.Out && !isRolledBack(rec.Node.Findings(), id)
		in.voters[owner.NameOf(s, id)] = id == self.NodeID && in.barred == nil || otherVotes
	}
	return in
}

func isRolledBack(findings []identity.Finding, id string) bool {
	return slices.ContainsFunc(findings, func(f identity.Finding) bool { return f.Node == id && f.Kind == identity.FindingRolledBack })
}

// Plan says what it would mean to recover the cluster here.
func (rec *Recovery) Plan(ctx context.Context) (api.RecoveryPlan, error) {
	s, in := rec.Node.LastKnownState(), rec.surveyRecovery(ctx)
	if !s.Founded() {
		return api.RecoveryPlan{}, state.Refuse(state.CodeNotReady, `see "raftvip status"; to restore a cluster from a backup, run raftvip recover --from-backup FILE`, "this node has no cluster state to recover from")
	}
	if err := refuseRecovery(in); err != nil {
		return api.RecoveryPlan{}, err
	}
	p := api.RecoveryPlan{Node: in.self, Cluster: s.ClusterID, Voters: len(in.voters), Survivors: in.survivors(), Started: rec.Started}
	if peer := rec.View.AwayPeer(); peer != nil && in.barred == nil {
		p.Replaceable = peer.Name
	}
	if in.barred != nil && in.barred.Kind == identity.FindingSuperseded {
		p.Ended = in.barred.Text
	}
	reports := make(map[string]cluster.SeenReport)
	for _, r := range rec.Node.Reports() {
		reports[r.NodeID] = r
	}
	for _, n := range s.SortedNodes() {
		if slices.Contains(p.Survivors, n.Name) {
			continue
		}
		m := api.LostMember{Name: n.Name, Address: n.Address}
		r, reported := reports[n.ID]
		if reported {
			m.Heard = time.Now().Add(-r.Age)
		}
		m.Older = reported && r.Level < epochsKnown || !reported && s.FeatureLevel() < epochsKnown
		p.Lost = append(p.Lost, m)
	}
	p.Addresses = s.VirtualAddresses()
	for _, name := range p.Survivors {
		if n, ok := s.NodeByName(name); ok && n.Drained {
			p.Drained = append(p.Drained, name)
		}
	}
	return p, nil
}

// epochsKnown is the first feature level of programs that know of epochs.
const epochsKnown = 4

// Recover restarts the cluster on this node in a new epoch.
func (rec *Recovery) Recover(ctx context.Context, in api.RecoverRequest) (api.Recovered, error) {
	rec.Changing.Lock()
	defer rec.Changing.Unlock()
	p, err := rec.Plan(ctx) // the plan may have changed since the operator saw it
	if err != nil {
		return api.Recovered{}, err
	}
	if err := refuseNamed(in.Survivors, p.Survivors); err != nil {
		return api.Recovered{}, err
	}
	s := rec.Node.LastKnownState()
	var others, lost []string
	for _, name := range p.Survivors[1:] {
		n, _ := s.NodeByName(name)
		others = append(others, n.ID)
	}
	for _, m := range p.Lost {
		lost = append(lost, m.Name)
	}
	reason := "quorum lost for good: recovered on " + p.Node
	if len(lost) > 0 {
		reason += " without " + owner.ListOf(lost)
	}
	before, err := rec.Node.Recover(ctx, others, reason)
	return api.Recovered{Before: before, Survivors: p.Survivors}, err
}

// Backup is this node's copy of the cluster's state.
func (rec *Recovery) Backup(ctx context.Context, in api.BackupRequest) (api.Backup, error) {
	var warning string
	if err := rec.Forward.CatchUp(ctx); err != nil {
		warning = "the backup may lack the newest changes: " + err.Error()
	}
	b, err := rec.Node.Backup()
	if err != nil {
		return api.Backup{}, err
	}
	b.Files = rec.File.Sources()
	if in.Secret {
		b.Secret = rec.Node.Secret().Text()
	}
	data, err := b.Encode()
	if err != nil {
		return api.Backup{}, err
	}
	return api.Backup{
		Cluster: b.ClusterID, Node: b.Node, Nodes: len(b.Default().State.Nodes), Data: base64.StdEncoding.EncodeToString(data), Warning: warning,
	}, nil
}
