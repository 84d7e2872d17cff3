package health

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/service"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A GroupReport is a node's health report for one ownership group.
type GroupReport struct {
	Check check.Report `json:"check"`
	// Faults lists faults that do not come from checks, such as an address without an interface.
	Faults []string `json:"faults,omitempty"`
	// Out lists the instances that a fault excludes while the node may own the rest. Coverage then
	// counts their addresses as missing, and check faults do not make the node ineligible.
	Out    []string `json:"out,omitempty"`
	Owning bool     `json:"owning"`
	// OwningTerm is the term in which it owns.
	OwningTerm uint64 `json:"owning_term,omitempty"`
	// Lapsed is that of owner.Report.
	Lapsed bool `json:"lapsed,omitempty"`
	// Coverage counts the addresses that the node has installed or could install; nil if nothing is
	// wrong. Foreign lists copies of the addresses that other software configured on the node.
	Coverage *policy.Coverage `json:"take,omitempty"`
	Foreign  []ForeignCopy    `json:"foreign,omitempty"`
	// NotRemoved is how many addresses the node cannot take off its kernel.
	NotRemoved int `json:"not_removed,omitempty"`
	// Duties and Hooks are what the node runs for the group.
	Duties Duties       `json:"duties,omitzero"`
	Hooks  policy.Hooks `json:"hooks,omitzero"`
	// GaveUp and Loop are those of owner.Report.
	GaveUp int    `json:"gave_up,omitempty"`
	Loop   string `json:"loop,omitempty"`
	// Services are the systemd services that the node tracks for the group.
	Services []api.Service `json:"services,omitempty"`
	// Ports are where the other nodes may knock.
	Ports []service.Port `json:"ports,omitempty"`
	// Untracked is for status only.
	Untracked service.Untracked `json:"untracked,omitzero"`
}

// A NodeReport is a node's health report.
type NodeReport struct {
	// GroupReport is the report for the default group. Groups has the other groups, by ID.
	GroupReport
	Groups map[string]GroupReport `json:"groups,omitempty"`
	// Conflicts lists conflicts for addresses that the node owns. MACs are the hardware addresses that
	// the node announces from.
	Conflicts []api.Conflict `json:"claims,omitempty"`
	MACs      []string       `json:"macs,omitempty"`
	// DuplicateIPs lists conflicts for the node's own advertised IP address.
	DuplicateIPs []api.Conflict `json:"twins,omitempty"`
	// ClientMACs are the hardware addresses of the client-side interfaces, on which the virtual
	// addresses belong. A reply with another hardware address does not come from those interfaces.
	ClientMACs []string `json:"fronts,omitempty"`
	// Settling names the client-side interfaces that have received no traffic since they came up,
	// or is empty.
	Settling string `json:"settling,omitempty"`
	// VRRP has the node's VRRP state in each hybrid instance, by name.
	VRRP map[string]VirtualRouter `json:"vrrp,omitempty"`
	// DiskFault says why the node cannot write its log, or is empty.
	DiskFault string `json:"disk_fault,omitempty"`
	// NoKnock is set if the node neither knocks nor wants knocks. Knocks are its results.
	NoKnock bool    `json:"no_knock,omitempty"`
	Knocks  []Knock `json:"knocks,omitempty"`
	// Disks has the mount points of the shared disks that the node holds, by the name of the group.
	Disks map[string][]string `json:"disks,omitempty"`
	// Restarting is set while the node restarts in place. The other members delay their own stop for that.
	Restarting bool `json:"restarting,omitempty"`
	// What follows is for status only.
	Program     string              `json:"program,omitempty"`
	Drift       []string            `json:"drift,omitempty"`
	OnlyInFile  []netip.Addr        `json:"only_in_file,omitempty"`
	ConfigError string              `json:"config_error,omitempty"`
	Removal     *api.PendingRemoval `json:"removal,omitempty"`
	Guard       string              `json:"guard,omitempty"`
	Dropping    bool                `json:"dropping,omitempty"`
	Announcers  []api.Announcer     `json:"announcers,omitempty"`
	MasterHooks []api.MasterHook    `json:"master_hooks,omitempty"`
	Connections api.Connections     `json:"connections,omitzero"`
	Certificate pki.Expiry          `json:"certificate,omitzero"`
	// DrainTimes says when the drained nodes were drained, by node ID, as far as this node knows.
	DrainTimes map[string]time.Time `json:"drain_times,omitempty"`
	// Path has the signs that clients would not reach the node.
	Path clientpath.Report `json:"path,omitzero"`
}

// A VirtualRouter is a node's VRRP state in one hybrid instance.
type VirtualRouter struct {
	// Source is the source address of its advertisements.
	Source netip.Addr `json:"source"`
	// Master: it is VRRP master.
	Master bool `json:"master,omitempty"`
	// NoMaster, Due and Delayed are those of vrrp.Member.
	NoMaster bool `json:"no_master,omitempty"`
	Due      bool `json:"due,omitempty"`
	Delayed  bool `json:"delayed,omitempty"`
	// Waits is that of vrrp.Member. The release candidates omit it.
	Waits bool `json:"waits,omitempty"`
}

// faults are all reasons for which the node cannot own.
func (h GroupReport) faults() []string {
	if len(h.Out) > 0 {
		return h.Faults
	}
	return append(slices.Clone(h.Check.Faults), h.Faults...)
}

// A Seen is another node's health report as this node received it.
type Seen struct {
	NodeReport
	// Known is true if the node has sent a report that this node can decode.
	Known bool
	// Age is the time since the leader got the report; Offset is how far the node's wall
	// clock is ahead of the leader's.
	Age    time.Duration
	Offset time.Duration
	// Applied is the index of the log that the node has applied.
	Applied uint64
}

// In narrows the report to one ownership group. If the report omits the group, the node counts as
// not having reported.
func (s Seen) In(group string) Seen {
	if group == state.DefaultGroup {
		return s
	}
	h, ok := s.Groups[group]
	s.GroupReport, s.Known = h, s.Known && ok
	return s
}

// All returns the reports of all groups, the default group first.
func (h NodeReport) All() []GroupReport {
	all := []GroupReport{h.GroupReport}
	for _, id := range slices.Sorted(maps.Keys(h.Groups)) {
		all = append(all, h.Groups[id])
	}
	return all
}

// In narrows each report to one ownership group.
func In(group string, reports map[string]Seen) map[string]Seen {
	if group == state.DefaultGroup {
		return reports
	}
	out := make(map[string]Seen, len(reports))
	for id, s := range reports {
		out[id] = s.In(group)
	}
	return out
}

// Owns returns a function that reports whether a node, by ID, claims to be the owner in a term.
func Owns(reports map[string]Seen) func(nodeID string, term uint64) bool {
	return func(id string, term uint64) bool {
		h := reports[id]
		return h.Known && h.Owning && h.OwningTerm == term
	}
}

// caughtUpSlack is how many log entries a transfer target may lag. Raft brings the target up to
// date before the leadership transfer.
const caughtUpSlack = 16

// A Reader decodes health reports and caches those that have not changed. Callers must not modify
// the data that the results refer to.
type Reader struct {
	mu   sync.Mutex
	last map[string]decodedReport // the key is a node ID
}

type decodedReport struct {
	raw json.RawMessage
	Seen
}

// A Report is the newest undecoded health report of a node.
type Report struct {
	NodeID string
	Raw    json.RawMessage // the encoded NodeReport; an undecodable one counts as no report
	// Age is the time since the leader got it, Offset how far the node's wall clock is
	// ahead of the leader's.
	Age, Offset time.Duration
	Applied     uint64 // index of the log that the node has applied
}

// Read returns what the newest reports say, by node ID.
func (r *Reader) Read(reports []Report) map[string]Seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.last == nil {
		r.last = make(map[string]decodedReport)
	}
	out := make(map[string]Seen, len(reports))
	for _, rep := range reports {
		last := r.last[rep.NodeID]
		if !bytes.Equal(last.raw, rep.Raw) {
			last = decodedReport{}
			// A node of another version may send what this one cannot read; it is then
			// a node that has not reported.
			last.Known = json.Unmarshal(rep.Raw, &last.NodeReport) == nil
			if !last.Known {
				last.NodeReport = NodeReport{}
			}
		}
		// Also if they are equal: to compare a slice with itself costs nothing, whatever its length.
		last.raw = rep.Raw
		r.last[rep.NodeID] = last
		s := last.Seen
		s.Age, s.Offset, s.Applied = rep.Age, rep.Offset, rep.Applied
		out[rep.NodeID] = s
	}
	maps.DeleteFunc(r.last, func(id string, _ decodedReport) bool { _, ok := out[id]; return !ok })
	return out
}

// Candidates builds the policy's view of the members. votes and connected report whether a node, by
// ID, is a voter and is reachable. held disables preemption.
func Candidates(s *state.State, group, self string, reports map[string]Seen, votes, connected func(nodeID string) bool, held bool) []policy.Node {
	nodes, scores := make([]policy.Node, 0, len(s.Nodes)), sharedScores(reports)
	for id, n := range s.Nodes {
		h := reports[id]
		p := policy.Node{
			ID: id, Name: n.Name, Self: id == self,
			Voter: votes(id), Connected: connected(id),
			CaughtUp: h.Applied+caughtUpSlack >= s.Version,
			Witness:  n.Witness, Drained: s.Drained(n, group),
			Ready: h.Known && h.Check.Ready, Awaited: display.Clean(h.Check.Awaited()), Faults: h.faults(), Degraded: h.Check.Degraded,
			Priority: h.Check.Priority, Lowered: h.Check.Lowered(), NoPreempt: h.Check.NoPreempt, Held: held, PreemptDelay: h.Check.PreemptDelay,
			ReportAge: h.Age, Tie: tieOf(group, id), Owning: h.Owning, Lapsed: h.Lapsed,
			MasterDown: cmp.Or(h.Duties.MasterDown, defaultMasterDown), CheckCycle: h.Duties.CheckCycle,
			Hooks: h.Hooks, HasMasterHook: h.Duties.MasterHook, GaveUp: h.GaveUp, Lacks: LackOf(s, id, reports).String(),
		}
		p.Failures, p.Penalty, p.JustStarted = h.Failures(), h.penalty(), cmp.Or(h.justStarted(), h.delayedRouter(s.Instances))
		p.InDelay = slices.ContainsFunc(s.Instances, func(in state.Instance) bool { return h.VRRP[in.Name].Waits })
		p.Settling, p.LastWorked = display.Clean(h.Settling), h.lastWorked()
		p.Hooks.Preparing = display.Clean(h.Hooks.Preparing)
		if shared, differs := scores[id]; differs {
			p.Priority, p.Penalty = shared.priority, shared.penalty
		}
		if h.Coverage != nil {
			p.Coverage = *h.Coverage
		}
		if !h.Known {
			p.ReportAge = time.Hour // never
		}
		nodes = append(nodes, p)
	}
	slices.SortFunc(nodes, func(a, b policy.Node) int { return cmp.Compare(a.ID, b.ID) })
	return policy.ExcuseUnlisted(nodes)
}

// Useless reports whether systemd shows all of the group's services as down, and no hook may start them.
// A service without a marker counts as down until systemd has answered. A failed URL does not count, because clients may be served nevertheless.
func (g GroupReport) Useless() bool {
	isUnit := func(s api.Service) bool { return !s.IsCheck() }
	mayServe := func(s api.Service) bool {
		untracked := s.Error != "" && s.Cause != api.ServiceAbsent
		return isUnit(s) && (s.State != api.ServiceDown && !s.Presumed || untracked)
	}
	return slices.ContainsFunc(g.Services, isUnit) && !slices.ContainsFunc(g.Services, mayServe) && !g.Duties.MasterHook
}

// tieOf breaks ties between equally good nodes. The default group, which may be the only group,
// orders nodes by name. The other groups are spread over the nodes.
func tieOf(group, node string) string {
	if group == state.DefaultGroup {
		return ""
	}
	sum := sha256.Sum256([]byte(group + "/" + node))
	return hex.EncodeToString(sum[:8])
}

// A ForeignCopy is a copy of an address that someone else has configured on the node.
type ForeignCopy struct {
	Prefix netip.Prefix `json:"prefix"`
	Link   string       `json:"link"`
	// Silent means that the guard lets the copy serve only under the lease. Serves means that it is
	// serving now.
	Silent bool `json:"silent,omitempty"`
	Serves bool `json:"serves,omitempty"`
	// Why explains the consequence and how to remove the copy.
	Why string `json:"why"`
}

// AddressFaults lists the problems with a node's addresses: those that should serve and do not, and
// those that serve and should not.
func (h NodeReport) AddressFaults(node string) []api.Trouble {
	out := h.addressFaults(node)
	for _, id := range slices.Sorted(maps.Keys(h.Groups)) {
		out = append(out, h.Groups[id].addressFaults(node)...)
	}
	return out
}

func (h GroupReport) addressFaults(node string) (out []api.Trouble) {
	if h.Owning && h.Coverage != nil && h.Coverage.Missing > 0 {
		out = append(out, api.Trouble{Node: node, Kind: api.TroubleDown,
			Why: fmt.Sprintf("%d of %d addresses do not answer: %s", h.Coverage.Missing, h.Coverage.Wanted, display.Clean(h.Coverage.Reason))})
	}
	for _, f := range h.Foreign {
		if !f.Silent && !f.Serves {
			out = append(out, api.Trouble{Node: node, Address: f.Prefix.Addr(), Kind: api.TroubleStray, Why: display.Clean(f.Why)})
		}
	}
	if h.NotRemoved > 0 {
		out = append(out, api.Trouble{Node: node, Kind: api.TroubleStray, Why: fmt.Sprintf("%d addresses cannot be removed", h.NotRemoved)})
	}
	return out
}
