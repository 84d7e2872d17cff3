package tiebreak

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/pair"
)

// This file describes a node whose peer is away, and passes on what an operator asks of it.

// survivorFacts say what a node does without its peer.
type survivorFacts struct {
	sighting pair.Sighting
	// silence is the age of the peer's last report, or 0 without one.
	silence time.Duration
	// peerGone means that this node has the evidence on which it would take over on a LAN.
	peerGone bool
	// serving means that the node answers for some address.
	serving bool
	// hindrance says why it could not, or is "". drained is one such reason.
	hindrance string
	drained   bool
	// unfit means that the hindrance is a fault of this node, and unselected that a check for a role fails.
	unfit, unselected bool
	// waive says how to serve without the gateway, if that is the hindrance.
	waive string
	cloudFacts
	// newcomer names a third member, which cannot vote while the peer is away, or is "".
	newcomer string
	// joinsByFile means that a new machine has the secret, and needs no token.
	joinsByFile bool
	// mayHaveMoved means that this node has a new address, or has not heard its peer since it started.
	mayHaveMoved bool
}

func (s *Service) survivorFacts() survivorFacts {
	known := s.node.LastKnownState()
	self := known.Nodes[s.node.Self().NodeID]
	out := survivorFacts{sighting: s.keeper.Sighting(), drained: (self.Drained || len(known.DrainedIn(self)) > 0) && !s.IgnoresDrain()}
	for id := range s.keeper.Vote().Groups() {
		if owner := s.cfg.Owners.OwnerOnLAN(id); owner != nil && owner.Role().Answers {
			out.serving = true
		}
		if role := s.cfg.Owners.RoleRouted(id); role.Owning && !role.Empty && len(known.VirtualAddresses()) == 0 {
			out.serving = true
		}
	}
	peer := s.keeper.Status().PeerID
	for _, n := range known.SortedNodes() {
		if n.ID != self.ID && n.ID != peer {
			out.newcomer = n.Name
		}
	}
	reports := s.node.Reports()
	last := slices.IndexFunc(reports, func(r cluster.SeenReport) bool { return r.NodeID == peer })
	heard := last >= 0
	if heard {
		out.silence = reports[last].Age
	}
	out.peerGone = s.lan.PeerIsGone() && s.lan.Hindrance() == nil
	out.joinsByFile, out.mayHaveMoved = len(s.cfg.File().Raft.Peers) > 0, !heard || self.Address != s.node.Advertise()
	if s.withoutLAN() {
		out.hindrance, out.cloudFacts = s.cloudHindrance()
	}
	fit, _ := s.cfg.Owners.Fit()
	if len(known.VirtualAddresses()) == 0 { // Fit counts only addresses
		fit = !s.someGroup(func(id string, _ pair.View) bool {
			role := s.cfg.Owners.RoleRouted(id)
			return !role.Empty && !role.Fit
		})
	}
	switch err := s.lan.Hindrance(); {
	case !fit:
		why, unselected := s.cfg.Owners.WhyUnfit()
		out.hindrance, out.unfit, out.unselected = "it "+why, true, unselected
	case s.withoutLAN(): // the LAN does not matter
	case err != nil:
		out.hindrance = err.Error()
	case !s.waived() && s.keeper.Status().Pair.Tiebreak.Gateway != state.NoGateway:
		gateway := "a gateway"
		if addr := s.lan.Gateway().Addr; addr.IsValid() {
			gateway = "the gateway " + addr.String()
		}
		out.hindrance = "without an answer of " + gateway + ", it may be the one that is cut off"
		if s.lan.GatewayIsSilent() || s.keeper.Status().Own.Preflight.Fault != "" {
			out.waive = s.howToWaive()
		}
	}
	return out
}

func (s *Service) someGroup(holds func(id string, v pair.View) bool) bool {
	for id, g := range s.keeper.Vote().Groups() {
		if holds(id, g.View()) {
			return true
		}
	}
	return false
}

// alone describes a node whose peer does not respond. The first line of status adds who serves.
func (d *description) alone(t state.Tiebreak) {
	d.Away = &api.AwayPeer{Name: d.peer, Stopped: d.status.Peer.Stopping && !d.sighting.Runs, Runs: d.sighting.Runs, Serves: d.sighting.Serves}
	d.Away.Gone = t.Mode == state.TiebreakLAN && d.peerGone && !d.Away.Runs
	blind := t.Mode == state.TiebreakRouted // nothing shows whether the peer serves
	d.Away.Unreplaced = (d.heldBack && !blind && !d.Away.Stopped || d.deleted != "") && !d.serving
	d.Away.MayServe = (d.cutOff || blind) && !d.Away.Stopped
	peer, start := d.absence(), d.howToReturn()
	recover := hint.Say("start %s", d.peer).Risk("only if it is lost permanently, run", "raftvip recover")
	hindered := func(fix hint.Hint, why string) { d.problem(fix, "%s, and %s cannot take over: %s", peer, d.self, why) }
	const restart = "systemctl restart raftvip"
	onLAN, holds := t.Mode.StandsIn(), d.Holder == d.self
	switch {
	case len(d.Away.Serves) > 0 && !d.serving:
		d.problem(start, "%s runs, but no connection to it works", d.peer)
	case d.deleted != "" && !d.serving:
		d.problem(hint.Say("create the address again on the machine of %s, which then takes over by itself", d.self),
			"%s, and the provider has deleted an address: %s", peer, d.deleted)
	case d.lost && !d.unfit:
		d.problem(hint.Plain("repair the connection between the nodes").Risk("only if "+d.peer+" is off, take them back with", restart),
			"%s, and the provider has moved the addresses away from %s", peer, d.self)
	case d.unseen:
		d.Away.Unconfirmed = true
		d.problem(hint.Plain("that list may lag").Risk("only if clients get no answer and "+d.peer+" is off, run", restart),
			"%s, and the provider still lists the addresses on another machine", peer)
	case (onLAN || holds) && (d.serving || d.empty):
		d.problem(start, "%s", d.lastingAbsence())
	case (onLAN || holds) && !d.Away.Runs && d.drained:
		d.problem(verdict.UndrainAlone(d.self, *d.Away), "%s, and %s is drained", peer, d.self)
		return // no other step is as quick
	case (onLAN || holds) && !d.Away.Runs && d.unselected:
		hindered(hint.Say("start %s; or make sure that it is off, and promote the application on %s so that the check passes", d.peer, d.self), d.hindrance)
	case (onLAN || holds) && !d.Away.Runs && d.unfit:
		hindered(hint.Say("repair that on %s, or start %s", d.self, d.peer), d.hindrance)
	case !d.Away.Runs && d.despite != "":
		hindered(hint.Say("fix that, or start %s", d.peer).Risk(fmt.Sprintf("only if %s is off, serve despite %s with", d.peer, d.despite), restart), d.hindrance)
	case onLAN && !d.Away.Runs && d.waive != "":
		hindered(hint.Say("start %s or the gateway; or serve without both, at the risk of two owners if %[1]s is only cut off: %s", d.peer, d.waive), d.hindrance)
	case onLAN && !d.Away.Runs:
		hindered(hint.Say("fix that, or start %s", d.peer).Risk("only if "+d.peer+" is off for good, run", d.removal()),
			cmp.Or(d.hindrance, "it has no carrier, or another machine answers for the addresses"))
	case onLAN, holds:
		d.problem(start, "%s, and %s serves no address", peer, d.self)
	case d.Holder == d.peer:
		d.problem(recover, "%s waits for %s, which the tie-breaker has chosen, and which may have newer data", d.self, d.peer)
	default:
		d.problem(recover, "%s, and the tie-breaker has not let %s take over", peer, d.self)
	}
	switch last := &d.Problems[len(d.Problems)-1]; {
	case t.Mode == state.TiebreakRegister && !d.Away.Stopped && !d.drained: // a register does not show whether the peer runs
		last.Fix = last.Fix.Under("if " + d.peer + " runs, repair the link to it, or give each node a working address of the other with raftvip node peers; otherwise")
	case d.mayHaveMoved:
		last.Fix = last.Fix.Under("if both nodes have new addresses, give that of " + d.peer + " to raftvip node peers; otherwise")
	}
}

// absence says what is known of the peer.
func (d *description) absence() string {
	switch {
	case d.Away.Runs:
		return d.peer + " runs, but no connection to it works"
	case d.Away.Stopped:
		return "raftvip was stopped on " + d.peer
	}
	return d.peer + " does not respond"
}

// lastingAbsence is absence with its length, if this node knows it.
func (d *description) lastingAbsence() string {
	if d.Away.Runs || d.Away.Stopped || d.silence < time.Second {
		return d.absence()
	}
	return d.peer + " has not responded for " + display.Duration(d.silence.Round(time.Second))
}

// howToReturn says how the pair gets its second node back. A machine that has joined, or will by its file, cannot use a token.
func (d *description) howToReturn() hint.Hint {
	start := hint.Say("start %s", d.peer)
	if d.serving {
		start = hint.Say("start %s; until then, there is no further failover", d.peer)
	}
	switch {
	case d.Away.Runs:
		return d.orStopOwner(hint.Plain("check that both nodes still have their own addresses; then open the daemons' port between the nodes, or repair that link").
			Run("see", "raftvip doctor"))
	case d.newcomer != "":
		return start.Risk(fmt.Sprintf("or, to put %s in its place, switch %s off for good and run", d.newcomer, d.peer), d.removal())
	case d.Away.Stopped:
		return start.Run("if that machine is on, run on "+d.peer, "systemctl enable --now raftvip")
	case d.joinsByFile:
		return hint.Say("%s; a replacement with its name and address joins by itself", start).
			Risk("for any other replacement, switch "+d.peer+" off for good and run", d.removal())
	}
	return verdict.OrReplace(start, d.peer)
}

func (d *description) removal() string { return "raftvip node remove " + d.peer + " --force" }

// orStopOwner continues the hint for daemons that cannot connect. No hand-over is possible then, whatever keeps the clients out.
func (d *description) orStopOwner(first hint.Hint) hint.Hint {
	owner := "the owner of their address"
	switch peerServes := len(d.Away.Serves) > 0; {
	case !d.serving && !peerServes:
		return first
	case !peerServes:
		owner = d.self
	case !d.serving:
		owner = d.peer
	}
	return first.Risk("if clients get no answer, run on "+owner, "systemctl stop raftvip")
}

// RefuseRemoval refuses to remove a peer that may be standing in, now or later. This node would become the only
// voter, and own beside it.
func (s *Service) RefuseRemoval(removed state.NodeRecord) error {
	status := s.keeper.Status()
	if status.PeerID != removed.ID || !s.keeper.Vote().Grant().LAN {
		return nil
	}
	if status.Absent && s.keeper.Sighting().Runs {
		return pair.NotGone(removed.Name)
	}
	peerMayOwn := func(id string, v pair.View) bool {
		standsInFor := v.Serves || s.Routed() && !s.cfg.Owners.RoleRouted(id).Empty
		return standsInFor && v.Silence >= v.Promise && !v.OnLAN
	}
	if !s.someGroup(peerMayOwn) {
		return nil
	}
	return state.Refuse(state.CodeNotReady, fmt.Sprintf("switch %s off, and run: raftvip node remove %[1]s --force", removed.Name),
		"%s does not respond, but may be serving the addresses", removed.Name)
}

// HasRelieved reports whether a node has stopped, and left the third vote to this one.
func (s *Service) HasRelieved(nodeID string) bool {
	status := s.keeper.Status()
	isPeer := status.Active && status.PeerID == nodeID
	return isPeer && status.Peer.Stopping && status.Own.Stance == pair.Holder
}

// Dismiss is pair.Keeper.Dismiss.
func (s *Service) Dismiss(ctx context.Context, name string) (done func(), err error) {
	return s.keeper.Dismiss(ctx, name)
}

// KeepToken is pair.Keeper.KeepToken.
func (s *Service) KeepToken(t state.TokenRecord) { s.keeper.KeepToken(t) }

// IgnoreDrain lets this node own although the cluster's state has it drained, or ends that.
func (s *Service) IgnoreDrain(ignore bool) { s.cfg.Owners.IgnoreDrain(ignore) }

// IgnoresDrain returns the last argument of IgnoreDrain.
func (s *Service) IgnoresDrain() bool { return s.cfg.Owners.IgnoresDrain() }
