// Package verdict finds the problems in a status. The first line of status, its warnings and exit
// code, the metrics, the status page and doctor all derive from that one list. The package is pure, and no other makes a problem.
//
// A new problem needs a row in kinds.go and a rule. A rule that reads only the api.Status goes into statusRules.
// Any other goes into clusterRules or daemonRules, and reads a field of Facts, which internal/server/status fills in.
package verdict

import (
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

// A list collects problems.
type list []api.Problem

// Add appends a problem of a node, or of the cluster if node is "". The caller may complete the
// result until the next Add.
func (l *list) Add(k *Kind, node, format string, args ...any) *api.Problem {
	*l = append(*l, api.Problem{
		Code: k.code, Severity: k.severity, Exit: k.exit, Node: node,
		Text: display.Line(fmt.Sprintf(format, args...)), Fix: k.fixFor(node),
	})
	return &(*l)[len(*l)-1]
}

// A judge collects the problems in one status.
type judge struct {
	*api.Status
	list
	facts *Facts
	now   time.Time
	found
}

// statusRules need only the status.
var statusRules = []func(*judge){
	ownership, addressFaults, conflicts, announcers, pendingMoves, routers, masterless, startupDelays, rolesBesidePeers, trackedServices, ownerChecks, selectors, weakChecks, masterHooks, hooks,
	identities, tiebreak, serviceFailover, voters, standbys, members, thisNode, rollbacks, unevenPorts,
}

// Judge sets the problems, warnings and health of a status. Without facts, it finds only what follows from the status.
func Judge(st *api.Status, now time.Time, facts *Facts) {
	j := &judge{Status: st, facts: facts, now: now}
	if facts != nil {
		j.examineFacts()
	}
	j.conclude()
}

func (j *judge) examineFacts() {
	j.apply(daemonRules)
	if j.facts.State != nil {
		j.apply(clusterRules)
	}
}

func (j *judge) apply(rules []func(*judge)) {
	for _, rule := range rules {
		rule(j)
	}
}

// conclude adds the problems that follow from the status, and writes all into it.
func (j *judge) conclude() {
	st := j.Status
	j.apply(statusRules)
	nextSteps(j)
	markPlanned(j)
	if st.Config.Passive { // the node hears no VRRP, so the rules have judged an owner that may be a backup
		j.list = nil
		j.Add(keepalivedBeside, st.Node.Name, "%s: keepalived has the instances on %s, because a migration or its undoing has not finished", CannotTell, st.Node.Name)
	}
	slices.SortStableFunc(j.list, func(a, b api.Problem) int { return slices.Index(codes, a.Code) - slices.Index(codes, b.Code) })
	st.Problems = []api.Problem{}
	byCode := make(map[string][]api.Problem)
	type wording struct{ code, node, text string }
	listedAt := make(map[wording]int)
	for _, p := range j.list {
		explained := slices.ContainsFunc(kinds[p.Code].causes, func(k *Kind) bool {
			return slices.ContainsFunc(byCode[k.code], func(cause api.Problem) bool { return sameSubject(cause, p) })
		})
		byCode[p.Code] = append(byCode[p.Code], p)
		if explained {
			continue
		}
		// Several groups, or several instances with one check, can have the same problem.
		if i, listed := listedAt[wording{p.Code, p.Node, p.Text}]; listed {
			st.Problems[i].Groups = slices.Compact(slices.Concat(st.Problems[i].Groups, p.Groups))
		} else {
			listedAt[wording{p.Code, p.Node, p.Text}] = len(st.Problems)
			st.Problems = append(st.Problems, p)
		}
	}
	slices.SortStableFunc(st.Problems, j.faultsFirst)
	summarize(st)
}

// sameSubject reports whether two problems agree in the node and the address, where both have one.
func sameSubject(a, b api.Problem) bool {
	return (a.Node == "" || b.Node == "" || a.Node == b.Node) && (!a.Address.IsValid() || !b.Address.IsValid() || a.Address == b.Address)
}

// Narrow drops the problems that concern only other groups than the named one.
func Narrow(st *api.Status, group string) {
	st.Problems = slices.DeleteFunc(st.Problems, func(p api.Problem) bool { return len(p.Groups) > 0 && !slices.Contains(p.Groups, group) })
	summarize(st)
}

// summarize derives the warnings and the health from the sorted problems.
func summarize(st *api.Status) {
	var causes []api.Cause
	st.Warnings = nil
	for _, p := range st.Problems {
		st.Warnings = append(st.Warnings, p.String())
		if p.Severity != warning {
			causes = append(causes, api.Cause{State: api.HealthState(p.Severity), Reason: p.Text})
		}
	}
	j := judge{Status: st}
	st.Health = api.Health{State: api.Healthy, Reason: j.serving()}
	if len(causes) > 0 {
		st.Health = api.Health{State: causes[0].State, Reason: causes[0].Reason, Causes: causes, Maintenance: maintenanceIn(st)}
	}
	if m := st.Health.Maintenance; m != nil {
		st.Health.Reason = j.describeMaintenance(m)
	}
	st.Health.Summary = j.summary()
}

// ExitCode returns the exit code of raftvip status: the first that a problem has, in the
// documented order.
func ExitCode(problems []api.Problem) int {
	for _, code := range []int{4, 5, 6, 7, 8, 1} {
		if slices.ContainsFunc(problems, func(p api.Problem) bool { return p.Exit == code }) {
			return code
		}
	}
	return 0
}
