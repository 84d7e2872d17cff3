// Package policy decides, on the leader of an ownership group, whether the group should move to
// another node. It is pure: it has no clock, goroutine or log. It follows keepalived's terms and
// rules (priority, preempt, nopreempt, preempt_delay), except where [Step] says otherwise.
//
// A decision is advice. It can start a hand-over or forbid ownership, but only the lease grants
// ownership.
package policy

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/policy/cause"
)

// MaxReportAge is the age above which a node's report is not believed: three
// times the period in which reports are resent.
const MaxReportAge = 3 * time.Second

// A Node is what the leader knows of one member of the group.
type Node struct {
	// ID identifies the node; Name is what people call it (empty: the ID).
	ID   string
	Name string
	// Self marks the node that asks. What is known of oneself is always
	// current, so Voter, Connected, CaughtUp and ReportAge are not looked at.
	Self bool
	// Voter, Connected and CaughtUp say whether leadership could be handed to
	// the node: it has a vote, it answers heartbeats, and it has the whole log.
	Voter     bool
	Connected bool
	CaughtUp  bool
	// HandedOver: the leader has the group from this node.
	HandedOver bool
	// Owning: it owns the group. Lapsed: it has stood in, and waits for its lease to return.
	Owning, Lapsed bool
	// Witness: never owns an address. Drained: the operator said "do not own".
	Witness bool
	Drained bool
	// Ready: each of its checks has given a first result. Awaited names those that have not,
	// and since when, if that is known.
	Ready   bool
	Awaited string
	// Faults are the reasons why it cannot own, such as
	// "script chk_lb failed (exited with status 1)". Empty: no fault.
	Faults []string
	// Settling says why the node may not be reached by clients yet, such as a link that
	// has just come up; it reads well after the node's name. Empty: no reason.
	Settling string
	// Coverage is how many of the group's addresses it has up, or could put up.
	Coverage Coverage
	// Failures are its health signals that fail, in a fixed order.
	Failures Failures
	// LastWorked is only for the history.
	LastWorked LastWorked
	// JustStarted names a service, check or VRRP router that has only just begun to work, or is "".
	JustStarted string
	// InDelay: as the owner, it would not serve before its start-up delay ends.
	InDelay bool
	// Degraded: some weighted check of it fails and lowers its priority. It does
	// not prevent owning. For keepalived's nopreempt to the letter
	// (nopreempt_strict) the caller leaves this false for the owner.
	Degraded bool
	// Priority is the effective priority: larger is better. Lowered says what lowers
	// it, such as "chk_lb failing: 106 to 101", or is empty.
	Priority int
	Lowered  string
	// Penalty is what its failing checks take off the priority.
	Penalty int
	// GaveUp counts how often in a row it gave the group up because the same things were failing.
	GaveUp int
	// CheckCycle is the longest time that one of its checks needs to change its state.
	CheckCycle time.Duration
	Hooks      Hooks
	// HasMasterHook: it runs a command when it takes over, which may start what a check looks for.
	HasMasterHook bool
	// Lacks says which checks, hooks or routes of another node its file does not have, or is "".
	Lacks string
	// NoPreempt: the node does not take over from a healthy owner, however low
	// that one's priority is.
	NoPreempt bool
	// Held: an operator moved the group to its owner, from which the node does not
	// take it either.
	Held bool
	// MasterDown and PreemptDelay add up to the time for which the node must have been better
	// than a healthy owner before it takes over.
	MasterDown   time.Duration
	PreemptDelay time.Duration
	// Tie orders nodes that are equally good where nobody owns: the smaller one is first,
	// before the IDs are looked at.
	Tie string
	// ReportAge is the time since the node made the report from which Ready to
	// PreemptDelay are taken. A report that came over another node is as old as
	// that node said, plus the time since it came.
	ReportAge time.Duration
}

// RestartWithin is how long after a move a service's return counts as the end of its restart, whose stop waits up to
// 20 s for a provider. A later start ends a copy of the data, which must not begin anew, or is an operator's.
const RestartWithin = 25 * time.Second

// Hooks says what a node's commands for its changes of state are doing.
type Hooks struct {
	Running bool `json:"running,omitempty"`
	// Retrying means that a failed command for BACKUP runs again. A failback waits for its end, but does not begin
	// preempt_delay anew, which may be longer than the pause between two retries.
	Retrying bool `json:"retrying,omitempty"`
	// Preparing names a long command for BACKUP, such as "notify_backup of DB". It may be copying data, and
	// unlike Running it counts for as long as it runs.
	Preparing string `json:"preparing,omitempty"`
	// Ended is when they last ended, on the clock of [Step], or 0. A node knows it only of itself.
	Ended time.Duration `json:"-"`
	// Waited is the last moment at which they waited for the hooks of the previous owner, likewise.
	Waited time.Duration `json:"-"`
	// Waiting is set while they do.
	Waiting bool `json:"-"`
}

// failsMoreThan reports whether weighted checks fail on n, and cost it more than those of the other node.
// A check that fails everywhere does not make an owner a failure.
func (n Node) failsMoreThan(other Node) bool {
	return n.Degraded && (!other.Degraded || n.Penalty > other.Penalty)
}

// ServesWorseThan reports whether n would hand over to the other node for a failure, and not only for its priority.
func (n Node) ServesWorseThan(other Node) bool {
	return n.shortOf(other).order() > 0 || n.failsMoreThan(other)
}

// name returns what people call the node.
func (n Node) name() string {
	if n.Name != "" {
		return n.Name
	}
	return n.ID
}

// Stopping is the fault that a node reports while its daemon stops. The sentence is protocol:
// members of every version compare it, so it must never change.
const Stopping = "it is stopping"

// IsStopping reports whether the node's daemon stops.
func (n Node) IsStopping() bool { return slices.Contains(n.Faults, Stopping) }

// barred returns why the node must not own an address whatever the others do,
// or "". Such a node gives up its addresses even if nobody else can take them.
func (n Node) barred() string {
	switch {
	case n.Witness:
		return "is a witness"
	case n.Drained:
		return "is drained"
	case n.IsStopping():
		return "is stopping"
	case len(n.Faults) > 0:
		return "is in fault: " + strings.Join(n.Faults, ", ")
	}
	return ""
}

// Eligible says whether ownership may be given to the node, and if not, why.
// The reason reads well after the node's name.
func Eligible(n Node) (bool, string) {
	if why := n.barred(); why != "" {
		return false, why
	}
	if !n.Self {
		switch {
		case !n.Voter:
			return false, "has not finished joining"
		case !n.Connected:
			return false, "is not connected"
		case n.ReportAge > MaxReportAge:
			return false, fmt.Sprintf("has sent no report for %s", inSeconds(n.ReportAge.Round(100*time.Millisecond)))
		case !n.CaughtUp:
			return false, "has not caught up with the log"
		}
	}
	if !n.Ready {
		return false, strings.TrimPrefix(n.whyNotReady(), n.name()+" ")
	}
	return true, ""
}

// mayReturn reports whether the node is ineligible only for its silence, its log or its pending promotion.
func (n Node) mayReturn() bool {
	return n.barred() == "" && (!n.Voter || !n.Connected || n.ReportAge > MaxReportAge || !n.CaughtUp)
}

// whyNotReady says that the node's checks have not all given a result, as the reason of a move.
func (n Node) whyNotReady() string {
	return cause.NotReady.Text(n.name()) + " " + cmp.Or(n.Awaited, "its checks")
}

// Rank returns the IDs of the eligible nodes, the best first: those in no start-up delay, of these those that clients are
// known to reach, of these those that can put up
// most addresses, of these those with the fewest services down, then those whose file lacks nothing,
// and of these the one with the highest priority. Among equal
// priorities the owner (an ID, or "" if there is none) comes first, because
// nothing moves to a node that is not better; after it the order of the IDs
// decides, so that all nodes agree.
//
// A follower that ranks itself from the leader's last answer sets Connected and
// CaughtUp as it knows best, and Connected to false for the leader that it lost.
func Rank(nodes []Node, owner string) []string {
	var ids []string
	for _, n := range ranked(nodes, owner) {
		ids = append(ids, n.ID)
	}
	return ids
}

func ranked(nodes []Node, owner string) []Node {
	var out []Node
	for _, n := range nodes {
		if ok, _ := Eligible(n); ok {
			out = append(out, n)
		}
	}
	slices.SortFunc(out, func(a, b Node) int {
		if c := cmp.Or(
			falseFirst(a.InDelay, b.InDelay),
			emptyFirst(a.Settling, b.Settling),
			a.shortOf(b).order(),
			emptyFirst(a.Lacks, b.Lacks),
			cmp.Compare(b.Priority, a.Priority),
		); c != 0 {
			return c
		}
		if (a.ID == owner) != (b.ID == owner) {
			if a.ID == owner {
				return -1
			}
			return 1
		}
		return cmp.Or(strings.Compare(a.Tie, b.Tie), strings.Compare(a.ID, b.ID))
	})
	return out
}

func falseFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return 1
	}
	return -1
}

func emptyFirst(a, b string) int { return cmp.Compare(min(len(a), 1), min(len(b), 1)) }

// inSeconds formats a duration of a minute or more in whole seconds, the unit of preempt_delay:
// "300s" instead of "5m0s".
func inSeconds(d time.Duration) string {
	if d < time.Minute {
		return d.String()
	}
	return fmt.Sprintf("%.0fs", d.Seconds())
}
