package outage

import (
	"context"
	"log/slog"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/display"
)

// The leader has not seen an outage that happened while it was away. The node that had it offers the entry.

// offerAfter lets a leader that has seen the outage write it first.
const offerAfter = 2 * time.Second

// An Offer is an outage of the node that sends it, unless it has a Move.
type Offer struct {
	Group  string        `json:"group"`
	Node   string        `json:"node"`
	Reason string        `json:"reason"`
	From   time.Time     `json:"from"`
	Length time.Duration `json:"length"`
	Served time.Duration `json:"served"`
	// Move is a takeover that the history lacks, or the one whose reason lacks Note.
	Move *state.Move `json:"move,omitempty"`
	Note string      `json:"note,omitempty"`
}

func (o outage) offer() Offer {
	return Offer{Group: o.group, Node: o.node, Reason: o.reason, From: o.from, Length: o.until.Sub(o.from), Served: o.served}
}

func (in Offer) outage() outage {
	return outage{group: in.Group, node: display.Clean(in.Node), reason: display.Clean(in.Reason), from: in.From, until: in.From.Add(in.Length), served: in.Served}
}

// offer sends this node's own outages to another leader, and reports whether it has to come back to any.
func (r *recorder) offer(ctx context.Context, t Group, all []outage) (pending bool) {
	if len(all) == 0 || t.Leader == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, recordWithin)
	defer cancel()
	for _, o := range all {
		if o.node != r.Cluster().Nodes[r.Self].Name || !o.until.After(r.offered[t.ID]) {
			continue
		}
		if !o.over(time.Now().Add(-offerAfter)) {
			return true
		}
		if r.Offer(ctx, t.Leader, o.offer()) != nil {
			return true
		}
		r.offered[t.ID] = o.until
	}
	return false
}

// Accept is the leader's side of an offer. If it cannot write the entry, the sender goes on showing it.
func (s Source) Accept(ctx context.Context, in Offer, log *slog.Logger) {
	r, o := recorder{Source: s, log: log}, in.outage()
	switch t := r.group(in.Group); {
	case !t.Leading:
	case in.Move != nil && in.Note != "":
		r.writeNote(ctx, t, note{*in.Move, in.Note})
	case in.Move != nil:
		r.writeLate(ctx, t, *in.Move)
	case o.notable() && !o.recordedIn(t.State.Moves):
		r.write(ctx, t, state.Command{Move: new(o.entry())})
	}
}
