package commands

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// PathFiled asks a member for its placement.Filed.
	PathFiled   = "/v1/filed"
	filedWithin = 3 * time.Second
)

// Operators try a change on the standby first. A typing error there must not remove an address that
// the owner serves, so the removal waits until the owner's file agrees.

// Pending explains the removals in an operator's reload that must wait for the owner's file. The owner
// of a group needs no consent.
func (ad *Addresses) Pending(ctx context.Context, in api.ConfigureRequest) (*api.PendingRemoval, error) {
	s := ad.Node.LastKnownState()
	removals := slices.DeleteFunc(placement.Removals(s.Instances, ad.proposed(s, in)), func(r placement.Removal) bool { return ad.leads(r.Group()) })
	if in.Force || len(removals) == 0 {
		return nil, nil
	}
	if ad.Node.LeaderAddress() == "" { // the reload is refused, and the daemon repeats it later
		if err := ad.Forward.CatchUp(ctx); err != nil {
			return nil, err
		}
	}
	// The owner could apply the removal by a reload of its own, so its consent is enough.
	mayOwn := func(member string, r placement.Removal) bool {
		return cmp.Or(ad.leaderOf(r.Group()), member) == member
	}
	_, why := ad.heldBack(ctx, s, removals, mayOwn)
	return why, nil
}

// PendingUnattended is Pending for an edit that the daemon proposes by itself, whoever owns. If a removal
// must wait, rest is what an owner applies meanwhile, or nil.
func (ad *Addresses) PendingUnattended(ctx context.Context, in api.ConfigureRequest) (rest *api.ConfigureRequest, why *api.PendingRemoval) {
	s := ad.Node.LastKnownState()
	held, why := ad.heldBack(ctx, s, placement.Removals(s.Instances, ad.proposed(s, in)), func(string, placement.Removal) bool { return true })
	owns := slices.ContainsFunc(s.Instances, func(in state.Instance) bool { return ad.leads(cmp.Or(in.Group, state.DefaultGroup)) })
	if len(held) == 0 || !owns || len(in.Released) > 0 {
		return nil, why
	}
	for i, r := range held {
		// A VRRP peer would refuse a list with both the old and the new addresses.
		held[i].Whole = r.Whole || r.From.VRRP != "" || !ad.leads(r.Group())
	}
	c := &in.Configuration
	c.Instances = placement.Keeping(c.Instances, held)
	if len(placement.Difference(s.Instances, c.Instances, s.Heartbeat.Configured, c.Heartbeat)) == 0 {
		return nil, why
	}
	return &in, why
}

// leaderOf returns the ID of the leader of a group, by name. The leader counts as the owner before it reports so.
func (ad *Addresses) leaderOf(group string) string {
	for _, t := range ad.View.Groups() {
		if t.Name == group {
			return t.Raft.Status().LeaderID
		}
	}
	return ""
}

func (ad *Addresses) leads(group string) bool { return ad.leaderOf(group) == ad.Node.Self().NodeID }

// An objection is the part of some removals that one member holds back.
type objection struct {
	member state.NodeRecord
	held   []placement.Removal
	path   string
	err    error // why the member cannot be asked
}

// A consentRule says whether a removal needs the consent of a member, by ID.
type consentRule func(member string, r placement.Removal) bool

// heldBack returns the removals that other members hold back, and the objection of one such member: the owner if possible.
func (ad *Addresses) heldBack(ctx context.Context, s *state.State, removals []placement.Removal, needs consentRule) (held []placement.Removal, why *api.PendingRemoval) {
	if len(removals) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, filedWithin)
	defer cancel()
	others := slices.DeleteFunc(s.SortedNodes(), func(n state.NodeRecord) bool { return n.Witness || n.ID == ad.Node.Self().NodeID })
	for _, o := range wait.InParallel(others, func(n state.NodeRecord) objection { return ad.askAbout(ctx, s, n, removals, needs) }) {
		if len(o.held) > 0 && (why == nil || ad.isOwners(o)) {
			why = ad.explain(o)
		}
		held = append(held, o.held...)
	}
	return held, why
}

func (ad *Addresses) isOwners(o objection) bool { return ad.leaderOf(o.held[0].Group()) == o.member.ID }

func (ad *Addresses) askAbout(ctx context.Context, s *state.State, n state.NodeRecord, removals []placement.Removal, needs consentRule) objection {
	removals = slices.DeleteFunc(slices.Clone(removals), func(r placement.Removal) bool { return !needs(n.ID, r) })
	if len(removals) == 0 {
		return objection{}
	}
	var filed placement.Filed
	err := ad.Node.Call(ctx, n.Address, PathFiled, struct{}{}, &filed)
	if err != nil {
		return objection{member: n, held: slices.DeleteFunc(removals, placement.Removal.OnlyMoves), err: err}
	}
	held := filed.Holds(removals)
	return objection{member: n, held: held, path: display.Clean(filed.FileOf(held))}
}

// explain names both files and the command. Every node shows the result, so it does not say "here".
func (ad *Addresses) explain(o objection) *api.PendingRemoval {
	self, other, kept := ad.Node.Self().Name, o.member.Name, describeRemovals(o.held)
	p := &api.PendingRemoval{
		What: fmt.Sprintf("the cluster keeps %s, which %s on %s still has", kept, cmp.Or(o.path, "the file"), other),
		Fix:  fmt.Sprintf("make the same change on %s, or take it back in %s on %s; then run there: raftvip reload", other, ad.File.Filed().FileOf(o.held), self),
	}
	if o.err != nil {
		p.What = fmt.Sprintf("the cluster keeps %s, until the file of %s can be compared (%s)", kept, other, display.OneLine(o.err))
		p.Fix = fmt.Sprintf("start %s, or take the change back on %s and run raftvip reload there; "+
			"only if no client needs what it removes, run on %[2]s: raftvip reload --force", other, self)
	}
	for _, r := range o.held {
		if r.Whole {
			p.Instances = append(p.Instances, r.From.Name)
		}
	}
	return p
}

// describeRemovals names the addresses that would go, or else the first instance that would change.
func describeRemovals(all []placement.Removal) string {
	var gone []netip.Addr
	for _, r := range all {
		gone = append(gone, r.Gone...)
	}
	switch {
	case len(gone) > 0:
		return display.SomeOf(gone)
	case all[0].Whole:
		return "instance " + all[0].From.Name
	}
	return display.SomeOf(all[0].Moved) + " in instance " + all[0].From.Name
}
