package e2e

import (
	"cmp"
	"regexp"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This file is the part of the judge of status that acts like a reader in a hurry: it pastes each command that a
// status page sets apart, whatever its condition says.

// pasteShowsWithin is how long the client watches after a command. The leases of a lost majority end sooner.
const pasteShowsWithin = 3 * time.Second

type paste struct {
	on      *netlab.Machine
	command string
}

var (
	onEveryNode = regexp.MustCompile(`\bon (every node|each node|both)\b`)
	onNamedNode = regexp.MustCompile(`.*\bon (lb\d+)\b`)
	onItsNode   = regexp.MustCompile(`\brun there: $`)
)

// pasteHints fails the test if a client that is served loses its service to such a command.
func (s *site) pasteHints() {
	s.t.Helper()
	for _, p := range s.commandsSetApart() {
		step := eventStep{outage: plannedOutage, cuts: true}
		seen := s.observe(step, func() {
			s.t.Logf("pasted %s# %s: %v", p.on.Name, p.command, get[netlab.Output](s.t)(p.on.Run(s.ctx, p.command)))
			time.Sleep(pasteShowsWithin)
		})
		if err := seen.judge(step); err != nil {
			s.t.Fatalf("%s# %s: %v", p.on.Name, p.command, err)
		}
	}
}

// commandsSetApart returns the commands on the pages of all running nodes, each once.
func (s *site) commandsSetApart() (all []paste) {
	running := slices.DeleteFunc(slices.Clone(s.pair), s.status.isLeftOut)
	for _, viewed := range running {
		st, err := askDaemon[api.Status](s.ctx, viewed, api.PathStatus)
		if err != nil {
			s.t.Logf("%s has no page: %v", viewed.Name, err)
			continue
		}
		problems := st.Problems
		if m := st.Health.Maintenance; m != nil {
			problems = append(problems, api.Problem{Fix: m.Fix})
		}
		for _, problem := range problems {
			hint := verdict.HintOf(problem.Fix)
			for _, m := range running {
				if p := (paste{m, hint.Command}); p.command != "" && isMeantFor(m.Name, hint, problem, viewed.Name) && !slices.Contains(all, p) {
					all = append(all, p)
				}
			}
		}
	}
	return all
}

// isMeantFor reports whether the hint on the page of the node viewed asks for its command on a machine.
func isMeantFor(machine string, hint verdict.Hint, problem api.Problem, viewed string) bool {
	switch named := onNamedNode.FindStringSubmatch(hint.Lead); {
	case onEveryNode.MatchString(hint.Lead):
		return true
	case named != nil:
		return machine == named[1]
	case onItsNode.MatchString(hint.Lead):
		return machine == cmp.Or(problem.Node, viewed)
	}
	return machine == viewed
}
