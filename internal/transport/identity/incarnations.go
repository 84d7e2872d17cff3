package identity

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// A HolderNote is the information that nodes exchange about one run of an identity.
type HolderNote struct {
	Incarnation
	// After lists the boot IDs that were already known when this run last proved to be alive.
	After []string `json:"after,omitempty"`
	// Acknowledged is the known progress of this run. Prior is the progress of earlier runs that
	// are no longer tracked.
	Acknowledged Position `json:"acknowledged,omitzero"`
	Prior        Position `json:"prior,omitzero"`
	// Back is set if the run was found to have less than it had acknowledged.
	Back bool `json:"back,omitempty"`
}

// An IdentityNote is the information that nodes exchange about one identity.
type IdentityNote struct {
	Runs []HolderNote `json:"runs,omitempty"`
}

const (
	// maxRuns limits the runs that are tracked and reported for one identity.
	maxRuns = 8
	// maxIdentities limits the identities in a message to twice the number of Raft servers.
	maxIdentities = 256
)

// Incarnations tracks which processes hold the members' identities.
//
// It detects duplicates by order. Process B is "after" process A if B completes a handshake that
// began when A was already known; B was then alive after A started. If B replaced A on one machine,
// only B can be after A. If each is after the other, both run at the same time.
type Incarnations struct {
	self string
	Run  Incarnation
	now  func() time.Duration
	// news is called, without the lock, when the tracked information has changed.
	news func()

	mu  sync.Mutex
	ids map[string]*identity
}

type identity struct {
	runs  []*holding // oldest known first
	claim uint64     // the highest known claim
	two   uint64     // 1 + the claim that two processes were found to share, or 0
}

type holding struct {
	Incarnation
	since time.Duration
	after map[string]bool
	// acked is the run's known progress: votes that it cast and committed entries that it
	// confirmed. prior is the progress of earlier runs that are no longer tracked. back is set if
	// the run was seen with less than it had acknowledged itself.
	acked, prior Position
	back         bool
	// groups is acked for the ownership groups. It is not passed on to other nodes.
	groups Positions
	// addresses lists where the run has responded.
	addresses []string
}

// New returns the Incarnations for the node self, whose current process is run. now is a monotonic
// clock, and news is called after each change.
func New(self string, run Incarnation, now func() time.Duration, news func()) *Incarnations {
	h := &Incarnations{self: self, Run: run, now: now, news: news, ids: make(map[string]*identity)}
	h.ids[self] = &identity{claim: run.Generation, runs: []*holding{{Incarnation: run, since: now(), after: make(map[string]bool)}}}
	return h
}

func (h *Incarnations) of(id string) *identity {
	v := h.ids[id]
	if v == nil {
		v = &identity{}
		if len(h.ids) < maxIdentities {
			h.ids[id] = v
		}
	}
	return v
}

func (v *identity) find(boot string) *holding {
	for _, r := range v.runs {
		if r.Boot == boot {
			return r
		}
	}
	return nil
}

// past reports whether r is known to have been replaced by another run.
func (v *identity) past(r *holding) bool {
	return slices.ContainsFunc(v.runs, func(o *holding) bool { return o.follows(r) })
}

// newest returns the boot ID of the last known run that has not been replaced.
func (v *identity) newest() (boot string) {
	for _, r := range v.runs {
		if !v.past(r) && r.Generation == v.claim {
			boot = r.Boot
		}
	}
	return boot
}

// only returns the boot ID of the current run, or "" if several runs could be current. The order of
// discovery does not decide, because an earlier run may be discovered late.
func (v *identity) only() (boot string) {
	for _, r := range v.runs {
		switch {
		case v.past(r):
		case boot != "":
			return ""
		default:
			boot = r.Boot
		}
	}
	return boot
}

// add starts to track a new run.
func (v *identity) add(run Incarnation, now time.Duration) *holding {
	if len(v.runs) >= maxRuns {
		i := slices.IndexFunc(v.runs, v.past)
		if i < 0 {
			i = len(v.runs) - 1
		}
		gone := v.runs[i]
		for _, r := range v.runs {
			if r.follows(gone) {
				r.prior = r.prior.or(gone.prior).or(gone.acked)
				r.groups = r.groups.raise(gone.groups)
			}
		}
		v.runs = slices.Delete(v.runs, i, i+1)
	}
	r := &holding{Incarnation: run, since: now, after: make(map[string]bool)}
	v.runs = append(v.runs, r)
	v.claim = max(v.claim, run.Generation)
	return r
}

// staysForgotten reports whether n describes a replaced run for which there is no room. If so, it
// passes that run's progress on to its successors. Adding the run would evict another one, which
// the next note would add again, in an endless cycle.
func (v *identity) staysForgotten(n HolderNote) (past bool) {
	concurrent := func(r *holding) bool { return r.after[n.Boot] && slices.Contains(n.After, r.Boot) }
	if len(v.runs) < maxRuns || n.Generation > v.claim || slices.ContainsFunc(v.runs, concurrent) {
		return false
	}
	for _, r := range v.runs {
		if r.after[n.Boot] {
			past = true
			if n.Acknowledged.Sane() && n.Prior.Sane() {
				r.prior = r.prior.or(n.Prior).or(n.Acknowledged)
			}
		}
	}
	return past
}

// follows reports whether r is known to have replaced o.
func (r *holding) follows(o *holding) bool { return r != o && r.after[o.Boot] && !o.after[r.Boot] }

// missing returns the progress of the runs before r, and whether r has less. In that case r started
// from an older state of the disk.
func (v *identity) missing(r *holding) (acked Position, missing bool) {
	acked = r.prior
	for _, o := range v.runs {
		if r.follows(o) {
			acked = acked.or(o.prior).or(o.acked)
		}
	}
	return acked, r.back || r.Start.behind(acked)
}

// judge detects two concurrent runs.
func (v *identity) judge() {
	for i, a := range v.runs {
		for _, b := range v.runs[i+1:] {
			// If the claims differ, the operator has chosen the run with the higher claim.
			if a.Generation == b.Generation && a.after[b.Boot] && b.after[a.Boot] {
				v.two = max(v.two, a.Generation+1)
			}
		}
	}
}

// state returns a summary. Other nodes are informed when it changes.
func (v *identity) state() string {
	var b strings.Builder
	fmt.Fprint(&b, v.claim, v.two)
	for _, r := range v.runs {
		_, missing := v.missing(r)
		fmt.Fprint(&b, r.Boot, len(r.after), missing)
	}
	return b.String()
}

// Met records a completed handshake with a node. The handshake started at begun, and address is the
// dialled address or "". Met returns the boot IDs of the node's other runs. The caller must close
// their connections, so that any run that is still alive reconnects and proves it.
func (h *Incarnations) Met(id string, run Incarnation, begun time.Duration, address string) (others []string) {
	h.mu.Lock()
	v := h.of(id)
	before := v.state()
	r := v.find(run.Boot)
	if r == nil {
		r = v.add(run, h.now())
		for _, o := range v.runs {
			if o != r {
				others = append(others, o.Boot)
			}
		}
	}
	for _, o := range v.runs {
		if o != r && o.since < begun {
			r.after[o.Boot] = true
		}
	}
	if address != "" && !slices.Contains(r.addresses, address) {
		r.addresses = append(r.addresses, address)
	}
	h.selfAliveLocked()
	v.judge()
	changed := v.state() != before
	h.mu.Unlock()
	if changed {
		h.news()
	}
	return others
}

// selfAliveLocked records that this process is alive after every other known run of its identity.
func (h *Incarnations) selfAliveLocked() {
	v := h.ids[h.self]
	mine := v.find(h.Run.Boot)
	if mine == nil {
		mine = v.add(h.Run, h.now())
	}
	for _, o := range v.runs {
		if o != mine {
			mine.after[o.Boot] = true
		}
	}
}

// Learn merges the notes of another node. It returns, by node ID, the boot IDs whose connections
// the caller must close.
func (h *Incarnations) Learn(notes map[string]IdentityNote, member func(id string) bool) (others map[string][]string) {
	others = make(map[string][]string)
	h.mu.Lock()
	now, changed := h.now(), false
	for i, id := range slices.Sorted(maps.Keys(notes)) {
		if i >= maxIdentities || !member(id) {
			continue
		}
		note := notes[id]
		v := h.of(id)
		before := v.state()
		var fresh []*holding
		for k, n := range note.Runs {
			if k >= maxRuns || !bootText.MatchString(n.Boot) || n.Generation > MaxTerm || len(n.After) > maxRuns {
				continue
			}
			r := v.find(n.Boot)
			if r == nil && v.staysForgotten(n) {
				continue
			}
			if r == nil {
				r = v.add(n.Incarnation, now)
				fresh = append(fresh, r)
			}
			if n.Acknowledged.Sane() && n.Prior.Sane() {
				r.acked, r.prior, r.back = r.acked.or(n.Acknowledged), r.prior.or(n.Prior), r.back || n.Back
			}
			for _, o := range n.After {
				if bootText.MatchString(o) && o != n.Boot && (len(r.after) < 4*maxRuns || r.after[o]) {
					r.after[o] = true
				}
			}
		}
		if id == h.self {
			h.selfAliveLocked()
		}
		v.judge()
		for _, r := range fresh {
			if v.past(r) {
				continue
			}
			for _, o := range v.runs {
				if o != r {
					others[id] = append(others[id], o.Boot)
				}
			}
		}
		changed = changed || v.state() != before
	}
	h.mu.Unlock()
	if changed {
		h.news()
	}
	return others
}

// Acknowledged records the progress of a run. A later run that starts with less on its disk has
// been rolled back.
//
// An empty boot means the current run. If the current run is not known, nothing is recorded:
// crediting an earlier run with the current run's progress would make the node look rolled back.
func (h *Incarnations) Acknowledged(id, boot string, p Position) {
	h.mu.Lock()
	defer h.mu.Unlock()
	v := h.ids[id]
	if v == nil || !p.Sane() {
		return
	}
	if boot == "" {
		boot = v.only()
	}
	if r := v.find(boot); r != nil {
		r.acked = r.acked.or(p)
	}
}

// Lost records that the current run of a node has less than it had acknowledged.
func (h *Incarnations) Lost(id string) {
	h.mu.Lock()
	news := false
	if v := h.ids[id]; v != nil {
		if r := v.find(v.only()); r != nil {
			news = !r.back
			r.back = true
		}
	}
	h.mu.Unlock()
	if news {
		h.news()
	}
}

// Remember restores what was known about a node before this process started.
func (h *Incarnations) Remember(id string, p Progress) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if v := h.of(id); bootText.MatchString(p.Boot) && v.find(p.Boot) == nil {
		v.add(p.Incarnation, h.now()).acked = p.Acknowledged
	}
}

// Progress returns the progress of each other node, for storing on disk.
func (h *Incarnations) Progress() map[string]Progress {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make(map[string]Progress)
	for id, v := range h.ids {
		if r := v.find(v.newest()); r != nil && id != h.self {
			p := Progress{r.Incarnation, r.acked.or(r.prior)}
			for _, o := range v.runs {
				if r.follows(o) {
					p.Acknowledged = p.Acknowledged.or(o.acked).or(o.prior)
				}
			}
			out[id] = p
		}
	}
	return out
}

// SawGeneration records a claim from the replicated state.
func (h *Incarnations) SawGeneration(id string, claim uint64) {
	h.mu.Lock()
	v := h.of(id)
	changed := claim > v.claim
	v.claim = max(v.claim, claim)
	h.mu.Unlock()
	if changed {
		h.news()
	}
}

// Generation returns the highest known claim of an identity.
func (h *Incarnations) Generation(id string) uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	if v := h.ids[id]; v != nil {
		return v.claim
	}
	return 0
}

// FencedOut returns why a process is fenced out of Raft, or nil if it is not. An empty boot means the
// node's current process.
func (h *Incarnations) FencedOut(id, boot string) *Finding {
	h.mu.Lock()
	defer h.mu.Unlock()
	v := h.ids[id]
	if v == nil {
		return nil
	}
	return h.fencedOutLocked(id, v, boot)
}

const (
	hintHolders = `stop raftvip on all but one of the machines with this identity; there run "raftvip node move-here" before you start it again`
	hintBack    = `stop its daemon, clear its data directory, and paste there the line that a member prints for: raftvip token create --replace`
)

func (h *Incarnations) fencedOutLocked(id string, v *identity, boot string) *Finding {
	if boot == "" {
		boot = v.newest()
	}
	r := v.find(boot)
	if r != nil && v.two <= v.claim && r.Generation >= v.claim {
		if acked, missing := v.missing(r); missing {
			if !r.Start.behind(acked) {
				return &Finding{Node: id, Kind: FindingRolledBack, Text: "its disk was rolled back: it lacks votes or log entries that the node had acknowledged", Hint: hintBack}
			}
			return &Finding{Node: id, Kind: FindingRolledBack, Text: fmt.Sprintf("its disk was rolled back: the disk ends at entry %d and term %d, but the node had acknowledged entry %d and term %d",
				r.Start.Index, r.Start.Term, acked.Index, acked.Term), Hint: hintBack}
		}
	}
	switch {
	case v.two > v.claim:
		return &Finding{Node: id, Kind: FindingCloned, Text: "two processes hold its identity at the same time: its data directory or its machine was copied", Hint: hintHolders}
	case r == nil:
		return nil
	case r.Generation < v.claim:
		return &Finding{Node: id, Kind: FindingMoved, Text: "its identity was moved to another machine", Hint: "stop this daemon and clear its data directory; if the identity belongs here, run \"raftvip node move-here\""}
	case boot != "" && v.past(r):
		return &Finding{Node: id, Kind: FindingCloned, Text: "a later process holds its identity", Hint: hintHolders}
	}
	return nil
}

// Findings returns the current problems, sorted by node ID.
func (h *Incarnations) Findings() []Finding {
	h.mu.Lock()
	defer h.mu.Unlock()
	var out []Finding
	for _, id := range slices.Sorted(maps.Keys(h.ids)) {
		if f := h.fencedOutLocked(id, h.ids[id], ""); f != nil {
			out = append(out, *f)
			continue
		}
		if id != h.self {
			continue
		}
		if f := h.fencedOutLocked(id, h.ids[id], h.Run.Boot); f != nil {
			out = append(out, *f)
		}
	}
	return out
}

// Notes returns the information that this node sends to other nodes.
func (h *Incarnations) Notes() map[string]IdentityNote {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make(map[string]IdentityNote, len(h.ids))
	for id, v := range h.ids {
		var note IdentityNote
		for _, r := range v.runs {
			n := HolderNote{Incarnation: r.Incarnation, Acknowledged: r.acked, Prior: r.prior, Back: r.back}
			for _, o := range v.runs { // runs that are no longer tracked are left out
				if r.after[o.Boot] {
					n.After = append(n.After, o.Boot)
				}
			}
			note.Runs = append(note.Runs, n)
		}
		out[id] = note
	}
	return out
}

// Unsettled returns, by node ID, the addresses of runs that may still be alive next to another run
// of the same node.
func (h *Incarnations) Unsettled() map[string][]string {
	h.mu.Lock()
	defer h.mu.Unlock()
	out := make(map[string][]string)
	for id, v := range h.ids {
		if len(v.runs) < 2 || v.two > v.claim {
			continue
		}
		for _, r := range v.runs {
			for _, a := range r.addresses {
				if !slices.Contains(out[id], a) {
					out[id] = append(out[id], a)
				}
			}
		}
	}
	return out
}

// KeepOnly forgets the nodes that are not members.
func (h *Incarnations) KeepOnly(member func(id string) bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	maps.DeleteFunc(h.ids, func(id string, _ *identity) bool {
		return id != h.self && !member(id)
	})
}
