package server

import (
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/network/cards"
)

func cardFindings(s *state.State, reports map[string]health.Seen) []cards.Finding {
	var nodes []cards.NodeRisks
	for _, n := range s.SortedNodes() {
		if h := reports[n.ID]; alive(h) {
			nodes = append(nodes, cards.NodeRisks{Name: n.Name, Address: n.Address, Risks: h.Path.Cards.Risks})
		}
	}
	return cards.Describe(nodes...)
}

// addCardRisks is only for doctor, because a site may have the other layouts on purpose.
func (srv *Server) addCardRisks(r *doctor.Report) {
	for _, f := range cardFindings(srv.Node.LastKnownState(), srv.reports()) {
		if f.Kind != cards.SplitVotes {
			r.Add(doctor.Finding{
				Check: doctor.CheckHeartbeat, Node: r.Node, Interface: f.Interface, Result: doctor.Warn,
				Code: verdict.CardLayout.Code(), Seen: f.Text, Do: f.Fix,
			})
		}
	}
}
