package daemon

import (
	"cmp"
	"context"
	"slices"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/network/cards"
	"github.com/raftvip/raftvip/internal/network/cards/survey"
	"github.com/raftvip/raftvip/internal/pair/lan"
)

// openCards builds the judge of the network cards, except in a cloud, whose cards have no cables.
func (d *Daemon) openCards() {
	if d.env.Machine.Platform() == "" {
		network := cmp.Or[lan.Network](d.env.Tiebreak.Network, lan.Kernel{})
		d.cards = &survey.Surveyor{Host: d.env.Cards, DefaultGateway: network.DefaultGateway, Log: d.log}
	}
}

func (d *Daemon) surveyCards(ctx context.Context) cards.Report {
	if d.cards == nil {
		return cards.Report{}
	}
	n := survey.Node{ID: d.node.Self().NodeID, Cluster: d.node.LastKnownState(), File: d.file.Config(), Links: d.links(), Detour: d.node.Detour}
	for _, t := range d.runners.All() {
		placements := d.resolver.Placements(t.ID)
		n.Placed = slices.Grow(n.Placed, len(placements))
		for _, p := range placements {
			n.Placed = append(n.Placed, survey.Placed{Addr: p.Address.Prefix.Addr(), Link: p.Carrier()})
		}
	}
	return d.cards.Survey(ctx, n)
}

func (d *Daemon) downLink() string { return survey.DownLink(d.links(), d.node.Advertise()) }

// ownCardFindings is for a command that has just changed the voters. The other nodes have not reported since.
func (d *Daemon) ownCardFindings(ctx context.Context) []cards.Finding {
	return cards.Describe(cards.NodeRisks{Name: d.node.Self().Name, Address: d.node.Advertise(), Risks: d.surveyCards(ctx).Risks})
}

func (d *Daemon) joinWarnings(ctx context.Context) (all []cluster.JoinWarning) {
	for _, f := range d.ownCardFindings(ctx) {
		all = append(all, cluster.JoinWarning{Text: f.Text, Hint: f.Fix})
	}
	return all
}

func (d *Daemon) tiebreakWarnings(ctx context.Context) (all []api.TiebreakProblem) {
	for _, f := range d.ownCardFindings(ctx) {
		all = append(all, api.TiebreakProblem{What: f.Text, Fix: hint.Plain(f.Fix)})
	}
	return all
}
