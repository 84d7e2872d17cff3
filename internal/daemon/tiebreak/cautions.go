package tiebreak

import (
	"fmt"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/pair/lan"
)

// Cautions returns what doctor warns about, although the tie-breaker passes its test.
func (s *Service) Cautions() []api.TiebreakProblem { return s.facts().cautions() }

func (f facts) asksGateway() bool {
	t := f.status.Pair.Tiebreak
	return t.Mode == state.TiebreakLAN && t != withoutGateway
}

func (f facts) cautions() []api.TiebreakProblem {
	d, names := description{facts: f}, []string{f.self, f.peer}
	for i, port := range []string{f.status.Own.Preflight.Guest, f.status.Peer.Preflight.Guest} {
		if port != "" && f.asksGateway() {
			d.problem(hint.Plain("name a host outside both machines with raftvip tiebreak set lan gateway ADDRESS").
				Risk("or accept two owners in a split", "raftvip tiebreak set lan gateway none"),
				"the gateway %s is a guest of %s (bridge port %s): if that machine dies, %s loses both and is silent", f.gateway, names[i], port, names[1-i])
		}
	}
	return d.Problems
}

// arpRate continues a promise under a timeout whose leases do not fit into the budget of ARP frames.
func (f facts) arpRate() string {
	if !f.asksGateway() || f.timeout <= 0 || f.timeout >= lan.BudgetFrom {
		return ""
	}
	return fmt.Sprintf("; at a timeout of %s a node that loses its peer asks the gateway %d times a second, which the ARP limits of switch and gateway must allow",
		display.Duration(f.timeout), lan.QuestionRate(f.timeout))
}
