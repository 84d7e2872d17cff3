package grouprunner

import (
	"maps"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/guard"
)

// advice interprets the members' health reports for the owner of one group. It implements
// owner.Advice.
type advice struct {
	*Set
	id      string // of the group
	members *members
	name    string // of the group
	duties  cachedDuties
}

// report is what the file's checks and the cluster's settings say about the group.
func (a *advice) report() check.Report {
	instances := a.members.State().Instances
	r := withSpanningFaults(a.reportOf(a.id), a.Checks.Report(), a.file.Config(), instances)
	if term, required := a.Services.Required(); required {
		var names []string
		for _, in := range instances {
			names = append(names, in.Name)
		}
		r = r.Requiring(term, names)
	}
	if a.settings().Preferred(a.Node.Self().Name, instances).Is {
		return r.Preferring()
	}
	return r
}

func (s *Set) settings() settings.Node {
	return settings.Node{Cluster: s.Node.LastKnownState().Settings, File: s.file.Config()}
}

// ownReport is this node's health report, with one part for each group.
type ownReport struct {
	abridged atomic.Bool // the other nodes have got less than hint
	decoder  health.Reader

	publishing sync.Mutex
	sent       *health.NodeReport // as last encoded, for a cluster of members nodes
	members    int

	mu   sync.Mutex
	hint health.NodeReport // as last published
}

// put replaces one group's part, and returns the whole report as completed by describe.
func (t *ownReport) put(group string, h health.GroupReport, describe func(*health.NodeReport)) health.NodeReport {
	var whole health.NodeReport
	describe(&whole) // not under the lock: describe calls parts that may read this report
	t.mu.Lock()
	defer t.mu.Unlock()
	whole.GroupReport, whole.Groups = t.hint.GroupReport, t.hint.Groups
	if group == state.DefaultGroup {
		whole.GroupReport = h
	} else {
		whole.Groups = maps.Clone(whole.Groups)
		if whole.Groups == nil {
			whole.Groups = make(map[string]health.GroupReport)
		}
		whole.Groups[group] = h
	}
	t.hint = whole
	return whole
}

// has reports whether this is the part that was last published for a group.
func (t *ownReport) has(group string, h health.GroupReport) bool {
	t.mu.Lock()
	old, ok := t.hint.Groups[group]
	t.mu.Unlock()
	return ok && reflect.DeepEqual(old, h)
}

// drop forgets a group that has ended. Other nodes learn of it with the next report.
func (t *ownReport) drop(group string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.hint.Groups = maps.Clone(t.hint.Groups)
	delete(t.hint.Groups, group)
}

func (t *ownReport) last() health.NodeReport {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.hint
}

// Seen returns the members' newest health reports, by node ID.
func (s *Set) Seen() map[string]health.Seen {
	reports := reported(s.Node.Reports())
	all := s.others(reports)
	i := slices.IndexFunc(reports, s.isOwn)
	if i < 0 {
		return all
	}
	for self, own := range s.own.decoder.Read(reports[i : i+1]) {
		if s.own.abridged.Load() {
			own.NodeReport = s.own.last()
		}
		all[self] = own
	}
	return all
}

// others decodes the other members' reports, by node ID.
func (s *Set) others(reports []health.Report) map[string]health.Seen {
	return s.decoder.Read(slices.DeleteFunc(slices.Clone(reports), s.isOwn))
}

func (s *Set) isOwn(r health.Report) bool { return r.NodeID == s.Node.Self().NodeID }

// here returns the parts of the reports that concern this group. It does not decode this node's own report,
// because each group of a takeover changes that report.
func (a *advice) here() map[string]health.Seen {
	all := health.In(a.id, a.others(reported(a.Node.Reports())))
	all[a.Node.Self().NodeID] = a.ownIn(a.id)
	return all
}

// Publish implements owner.Advice.
func (a *advice) Publish(t owner.Report) {
	of := health.GroupReport{
		Check: a.report(), Faults: t.Faults, Out: t.Out, Owning: t.Owning, OwningTerm: t.Term, Lapsed: t.Lapsed,
		Coverage: t.Coverage, Foreign: foreignCopies(t.Foreign), NotRemoved: t.NotRemoved,
		Services: a.services(), Ports: a.Services.Ports(a.members.State()), Untracked: a.Services.Untracked(a.members.State()),
		Duties: a.duties.of(a.file.Config(), a.members.State().Instances), Hooks: a.Hooks(a.name), GaveUp: t.GaveUp, Loop: t.Loop,
	}
	// The default group's owner publishes the rest in each iteration of its loop.
	if a.id != state.DefaultGroup && a.own.has(a.id, of) {
		return
	}
	a.own.publishing.Lock() // otherwise an older report could replace a newer one
	defer a.own.publishing.Unlock()
	h := a.own.put(a.id, of, a.Describe)
	members := len(a.Node.State().Nodes)
	if members == a.own.members && reflect.DeepEqual(&h, a.own.sent) {
		return // encoding a thousand instances takes milliseconds
	}
	b, abridged := h.Encode(members)
	a.own.sent, a.own.members = &h, members
	a.own.abridged.Store(abridged)
	a.Node.SetHealth(b)
}

// foreignCopies converts foreign copies of addresses to their form in a health report.
func foreignCopies(copies []vip.AddressStatus) []health.ForeignCopy {
	var out []health.ForeignCopy
	for _, c := range copies {
		out = append(out, health.ForeignCopy{Prefix: c.Foreign, Link: c.Link, Silent: c.Silent, Serves: c.State == vip.StateBorrowed, Why: c.Why})
	}
	return out
}

// Candidates implements owner.Advice.
func (a *advice) Candidates(s *state.State, connected func(nodeID string) bool, held bool) []policy.Node {
	self, reports := a.Node.Self().NodeID, a.here()
	// This node's present state is newer than its last report.
	reports[self] = health.Seen{NodeReport: a.own.last(), Known: true, Applied: s.Version}.In(a.id)
	return health.Candidates(s, a.id, self, reports, votes(a.Node.SuffragesIn(a.id)), connected, held)
}

// Owns implements owner.Advice.
func (a *advice) Owns(id string, term uint64) bool { return health.Owns(a.here())(id, term) }

// Unguarded implements owner.Advice.
func (a *advice) Unguarded(id string) bool { return a.here()[id].Guard == string(guard.Off) }

// AddressFaults returns this node's problems, as of its last health report.
func (s *Set) AddressFaults() []api.Trouble { return s.own.last().AddressFaults(s.Node.Self().Name) }

// MemberOf names the other member that has reported this hardware address.
func (s *Set) MemberOf(mac string) string {
	nodes := s.Node.State().Nodes
	for id, h := range s.Seen() {
		if n, ok := nodes[id]; ok && id != s.Node.Self().NodeID && slices.Contains(h.MACs, mac) {
			return n.Name
		}
	}
	return ""
}

// reported returns the members' reports with their decoded health reports.
func reported(reports []cluster.SeenReport) []health.Report {
	out := make([]health.Report, len(reports))
	for i, r := range reports {
		out[i] = health.Report{NodeID: r.NodeID, Raw: r.Health, Age: r.Age, Offset: r.ClockOffset, Applied: r.Applied}
	}
	return out
}

// votes returns a function that reports whether a node is a voter.
func votes(suffrages map[string]cluster.Suffrage) func(nodeID string) bool {
	return func(id string) bool { return suffrages[id] == cluster.SuffrageVoter }
}
