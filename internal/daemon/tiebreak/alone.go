package tiebreak

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/pair"
)

// This file describes a node whose peer is away, and passes on what an operator asks of it.

// survivorFacts say what a node does without its peer.
type survivorFacts struct {
	sighting pair.Sighting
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
	known := s.node.Known()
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
	heard := slices.ContainsFunc(s.node.Reports(), func(r cluster.SeenReport) bool { return r.NodeID == peer })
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
		out.hindrance = "it must reach " + gateway + ", or it may be the one that is cut off"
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

// alone describes a node whose peer does not respond.
func (d *description) alone(t state.Tiebreak) {
	d.Away = &api.AwayPeer{Name: d.peer, Stopped: d.status.Peer.Stopping && !d.sighting.Runs, Runs: d.sighting.Runs, Serves: d.sighting.Serves}
	d.Away.Unreplaced = (d.heldBack && !d.Away.Stopped || d.deleted != "") && !d.serving
	d.Away.MayServe = d.cutOff && !d.Away.Stopped
	peer := d.peer + " does not respond"
	start := d.startOrReplace()
	recover := fmt.Sprintf("start %s; only if it is lost permanently, run: raftvip recover", d.peer)
	switch {
	case d.Away.Runs:
		peer = d.peer + " runs, but no connection to it works"
		start = "check that both nodes still have their own addresses; then open the daemons' port between the nodes, or repair that link; see: raftvip doctor" + d.stopOwner()
	case d.Away.Stopped:
		peer = d.peer + " was stopped"
		if d.newcomer == "" {
			start = "start raftvip on " + d.peer + " again: systemctl enable --now raftvip"
		}
	}
	onLAN, holds := t.Mode.StandsIn(), d.Holder == d.self
	switch {
	case len(d.Away.Serves) > 0 && !d.serving:
		d.problem(start, "%s serves the addresses, but no connection to it works", d.peer)
	case d.deleted != "" && !d.serving:
		d.problem(fmt.Sprintf("create the address again on the machine of %s, which then takes over by itself", d.self),
			"%s, and the provider has deleted an address: %s", peer, d.deleted)
	case d.lost && !d.unfit:
		d.problem(fmt.Sprintf("repair the connection between the nodes; only if %s is off, take them back with: systemctl restart raftvip", d.peer),
			"%s, and the provider has moved the addresses away from %s", peer, d.self)
	case d.unseen:
		d.problem(fmt.Sprintf("that list may lag; only if clients get no answer and %s is off, run: systemctl restart raftvip", d.peer),
			"%s; %s stands in for it, but the provider still lists the addresses on another machine", peer, d.self)
	case holds && (d.serving || d.empty):
		d.problem(start, "%s; %s serves alone", peer, d.self)
	case onLAN && (d.serving || d.empty):
		d.problem(start, "%s; %s stands in for it", peer, d.self)
	case (onLAN || holds) && d.drained:
		d.problem("raftvip undrain "+d.self, "%s, and %s is drained", peer, d.self)
	case (onLAN || holds) && !d.Away.Runs && d.unfit:
		fix := fmt.Sprintf("repair that on %s, or start %s", d.self, d.peer)
		if d.unselected {
			fix = fmt.Sprintf("start %s; or make sure that it is off, and promote the application on %s so that the check passes", d.peer, d.self)
		}
		d.problem(fix, "%s, and %s cannot stand in: %s", peer, d.self, d.hindrance)
	case !d.Away.Runs && d.despite != "":
		d.problem(fmt.Sprintf("fix that, or start %s; only if %[1]s is off, serve despite %[2]s with: systemctl restart raftvip", d.peer, d.despite),
			"%s, and %s cannot stand in: %s", peer, d.self, d.hindrance)
	case onLAN && !d.Away.Runs && d.waive != "":
		d.problem(fmt.Sprintf("start %s or the gateway; or serve without both, at the risk of two owners if %[1]s is only cut off: %s", d.peer, d.waive),
			"%s, and %s cannot stand in: %s", peer, d.self, d.hindrance)
	case onLAN && !d.Away.Runs:
		d.problem(fmt.Sprintf("fix that, or start %s; only if %[1]s is off for good, run: raftvip node remove %[1]s --force", d.peer),
			"%s, and %s cannot stand in: %s", peer, d.self, cmp.Or(d.hindrance, "it has no carrier, or another machine answers for the addresses"))
	case onLAN, holds:
		d.problem(start, "%s, and %s serves no address", peer, d.self)
	case d.Holder == d.peer:
		d.problem(recover, "%s waits for %s, which holds the third vote and may have newer data", d.self, d.peer)
	default:
		d.problem(recover, "%s, and %s has not obtained the third vote", peer, d.self)
	}
	switch last := &d.Problems[len(d.Problems)-1]; {
	case t.Mode == state.TiebreakRegister && !d.Away.Stopped && !d.drained: // a register does not show whether the peer runs
		last.Fix = fmt.Sprintf("if %s runs, repair the link to it, or give each node a working address of the other with raftvip node peers; otherwise %s", d.peer, last.Fix)
	case d.mayHaveMoved:
		last.Fix = fmt.Sprintf("if both nodes have new addresses, give that of %s to raftvip node peers; otherwise %s", d.peer, last.Fix)
	}
}

// stopOwner continues the hint for daemons that cannot connect. No hand-over is possible then, whatever keeps the clients out.
func (d *description) stopOwner() string {
	owner := "the owner of their address"
	switch peerServes := len(d.Away.Serves) > 0; {
	case !d.serving && !peerServes:
		return ""
	case !peerServes:
		owner = d.self
	case !d.serving:
		owner = d.peer
	}
	return "; if clients get no answer, run on " + owner + ": systemctl stop raftvip"
}

// startOrReplace says what to do about a silent peer. A machine that has joined, or will by its file, cannot use a token.
func (d *description) startOrReplace() string {
	remove := fmt.Sprintf("switch %s off for good and run: raftvip node remove %[1]s --force", d.peer)
	switch {
	case d.newcomer != "":
		return fmt.Sprintf("start %s; or, to let %s vote in its place, %s", d.peer, d.newcomer, remove)
	case d.joinsByFile:
		return fmt.Sprintf("start %s, or a replacement with its name and address; for any other replacement, %s", d.peer, remove)
	}
	return fmt.Sprintf("start %s; to replace it for good, switch it off and run: raftvip token create --replace %[1]s", d.peer)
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
