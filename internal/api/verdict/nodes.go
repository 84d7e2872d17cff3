package verdict

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// The rules in this file ask what is wrong with single nodes.

// maxClockOffset is the difference of wall clocks that is worth a warning.
const maxClockOffset = 10 * time.Second

func identities(j *judge) {
	for _, f := range j.Findings {
		k, effect, name := identityConflict, "cannot vote or own addresses", f.Node
		if f.Kind == identity.FindingDiverged {
			k, effect = stateDiverged, "has diverged"
		}
		if i := slices.IndexFunc(j.Nodes, func(n api.Node) bool { return n.ID == f.Node }); i >= 0 {
			name = j.Nodes[i].Name
		}
		if f.Kind == identity.FindingSuperseded { // the expected result of a recovery
			j.Add(leftOut, name, "%s %s: %s", name, effect, f.Text).Fix = hint.Plain(f.Hint)
			continue
		}
		j.Add(k, name, "IDENTITY PROBLEM: %s %s: %s", name, effect, f.Text).Fix = hint.Plain(f.Hint)
	}
}

// Fenced reports whether a finding keeps the node with that ID from voting and owning. Such a node
// gives the finding's long text as the reason for all that it cannot do.
func Fenced(findings []identity.Finding, id string) bool {
	return slices.ContainsFunc(findings, func(f identity.Finding) bool { return f.Node == id && f.Kind != identity.FindingDiverged })
}

func (j *judge) isFencedOff() bool { return j.Cluster.Leader == "" && Fenced(j.Findings, j.Node.ID) }

// unlessFenced returns why, or a reference to the identity problem that cuts this node off.
func (j *judge) unlessFenced(why string) string {
	switch {
	case !j.isFencedOff():
		return why
	case FormerMember(j.Status):
		return "it is no longer a member"
	}
	return "it has an identity problem"
}

func members(j *judge) {
	for _, n := range j.Nodes {
		if n.DiskFault != "" && n.Alive {
			j.Add(diskFault, n.Name, "%s CANNOT WRITE to its data directory and does not count towards a majority until it can: %s", n.Name, n.DiskFault)
		}
		if n.Name != j.Node.Name {
			j.settings(n.Name, n.Guard, n.ConfigError)
		}
		for _, in := range n.Checks {
			for _, t := range in.Terms {
				if t.Stale != "" && n.Alive {
					j.Add(checkStale, n.Name, "%s: %s %s %s; its last result still applies", n.Name, t.Kind, t.Name, t.Stale)
				}
			}
		}
		if n.Dropping && n.Alive {
			j.judgeDrops(n)
		}
		if len(n.Drift) > 0 {
			p := j.Add(configDrift, n.Name, "%s: its file differs from the cluster (differences: %d)", n.Name, len(n.Drift))
			if n.Name == j.Node.Name { // this status lists them
				p.Fix = hint.Say("correct that file if it is wrong; then run raftvip reload on %s", n.Name)
			}
		}
		if off := seconds(n.ClockOffset); off.Abs() > maxClockOffset {
			j.Add(clockOffset, n.Name, "%s: its clock is off by %s", n.Name, display.Duration(off.Round(time.Second)))
		}
	}
}

func thisNode(j *judge) {
	here := j.Node.Name
	j.settings(here, j.Guard.Kind, cmp.Or(j.Config.Error, j.member(here).ConfigError))
	for _, text := range j.Guard.Warnings {
		j.Add(guardWarning, here, "%s", text)
	}
	if j.Config.Unbalanced != "" {
		j.Add(lvsNotRunning, here, "%s", j.Config.Unbalanced)
	}
	if j.Config.Rival != "" {
		j.Add(keepalivedRuns, here, "%s", j.Config.Rival)
	}
}

// settings judges a node's guard and configuration file.
func (j *judge) settings(node, guard, configError string) {
	if guard == "off" && !j.Standalone { // without a cluster there is no lease to enforce
		j.Add(guardOff, node, "%s runs with guard off: if its daemon dies or freezes, two nodes may answer", node)
	}
	if first, _, _ := strings.Cut(configError, "\n"); first != "" {
		j.Add(configNotInForce, node, "%s: its configuration file is not in force: %s", node, first)
	}
}

func seconds(s float64) time.Duration { return time.Duration(s * float64(time.Second)) }

// judgeDrops reports a standby that gets the clients' packets. Under tiebreak routed, that is usual in the first minute of the owner's hook.
func (j *judge) judgeDrops(n api.Node) {
	isYoung := func(h api.MasterHook) bool { return h.Phase != api.HookEndless }
	stillMoves := func(o api.Node) bool { return o.Owner && slices.ContainsFunc(o.MasterHooks, isYoung) }
	if j.Tiebreak.IsRouted() && slices.ContainsFunc(j.Nodes, stillMoves) {
		return
	}
	p := j.Add(standbyDrops, n.Name, "%s: its guard keeps dropping packets of a virtual address that it does not own", n.Name)
	if j.Tiebreak.IsRouted() {
		p.Fix = hint.Say("the network delivers to %s, or did so until lately; "+
			"if the owner gets no clients, it repeats its master hook once the provider has had two minutes", n.Name)
	}
}
