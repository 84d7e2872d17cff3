package tiebreak

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// changeWithin limits the test and the commit of a setting, and inForceWithin the wait afterwards.
	changeWithin, inForceWithin = 33 * time.Second, 10 * time.Second
	inForcePoll                 = 20 * time.Millisecond
	// rejoinWithin is how long the groups get to find the peer again after a cut.
	rejoinWithin = 5 * time.Second
)

// codeNoGateway refuses lan on a node without a default gateway.
const codeNoGateway = state.CodeNotFound

// needsTest reports whether a setting depends on something outside the two nodes.
func needsTest(t state.Tiebreak) bool {
	return t.Mode.StandsIn() || t.Mode == state.TiebreakRegister
}

// set serves "raftvip tiebreak set".
func (s *Service) set(ctx context.Context, in api.TiebreakRequest) (api.Tiebreak, error) {
	t, err := config.ParseTiebreak(in.Setting)
	if err != nil {
		return api.Tiebreak{}, state.Refuse(state.CodeBadRequest, `see "raftvip tiebreak set --help"`, "tiebreak: %s", err)
	}
	if done, err := s.setAlone(t); done {
		return s.awaitStandIn(ctx), err
	}
	if t, err = s.change(ctx, t, nil); err != nil {
		return api.Tiebreak{}, err
	}
	if err := s.waiver.set(state.Pair{}); err != nil {
		return api.Tiebreak{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, inForceWithin)
	defer cancel()
	api.Progress(ctx, "waiting until both nodes use the new tie-breaker")
	for {
		if f := s.facts(); f.setting == t && !describe(f).Pending {
			inForce := describe(f)
			inForce.Problems = append(inForce.Problems, s.cfg.Warnings(ctx)...)
			return inForce, nil
		}
		if wait.Sleep(ctx, inForcePoll) != nil {
			return api.Tiebreak{}, state.Refuse(state.CodeUncertain, `see "raftvip tiebreak show"; the change continues by itself when both nodes respond`,
				"the tie-breaker is set to %s, but is not in force yet", t)
		}
	}
}

// A commitRequest asks the leader to replace the setting.
type commitRequest struct {
	// From, if not nil, must be the current setting. A daemon does not undo an operator's change.
	From *state.Tiebreak `json:"from,omitempty"`
	To   state.Tiebreak  `json:"to"`
}

// change tests a setting from both nodes and commits it. The result has the register's marker.
func (s *Service) change(ctx context.Context, t state.Tiebreak, from *state.Tiebreak) (_ state.Tiebreak, err error) {
	s.setting.Lock()
	defer s.setting.Unlock()
	ctx, cancel := context.WithTimeout(ctx, changeWithin)
	defer cancel()
	if err := s.checkFile(t); err != nil {
		return t, err
	}
	switch peer, paired := s.peer(); {
	case paired:
		t, err = s.tryWith(ctx, peer, t)
	case needsTest(t):
		err = state.Refuse(state.CodeNotReady, "run this command when the cluster has exactly two nodes, or write the setting into the raft block",
			"this tie-breaker must be tested from both nodes of a pair, and this cluster is not a pair")
	}
	if err != nil {
		return t, err
	}
	in := commitRequest{From: from, To: t}
	switch leader := s.node.LeaderAddress(); {
	case s.leads():
		_, err = s.commitHere(ctx, in)
	case leader == "":
		err = state.Refuse(state.CodeNoLeader, `see "raftvip status", and try again`, "this node knows no leader")
	default:
		err = s.node.Call(ctx, leader, pathCommit, in, nil)
	}
	return t, err
}

func (s *Service) leads() bool { return s.node.Group(state.DefaultGroup).Status().Leading }

// commitHere is the leader's side of a change.
func (s *Service) commitHere(ctx context.Context, in commitRequest) (api.Done, error) {
	s.committing.Lock()
	defer s.committing.Unlock()
	was := s.node.State().Tiebreak
	switch {
	case in.From != nil && *in.From != was:
		return api.Done{}, state.Refuse(state.CodeMoved, "try again", "the tie-breaker was changed meanwhile")
	case in.To == was:
		return api.Done{}, nil
	}
	if err := s.node.Apply(ctx, state.Command{Tiebreak: &in.To}); err != nil {
		return api.Done{}, err
	}
	s.cfg.Log.Info("the tie-breaker was changed", "from", was.String(), "to", in.To.String())
	return api.Done{}, nil
}

// checkFile refuses a setting that this node's file would undo.
func (s *Service) checkFile(t state.Tiebreak) error {
	r := s.cfg.File().Raft
	if r.Tiebreak == "" || r.Tiebreak == t.String() {
		return nil
	}
	return state.Refuse(state.CodeAlreadyExists, "change or delete that line, and run raftvip reload there",
		"%s on %s says tiebreak %s", r.TiebreakPos, s.node.Self().Name, r.Tiebreak)
}

// tryWith tests a setting on this node and then on its peer.
func (s *Service) tryWith(ctx context.Context, peer state.NodeRecord, t state.Tiebreak) (state.Tiebreak, error) {
	if !s.node.Probe(ctx, func(id string) bool { return id == peer.ID })[peer.ID] {
		return t, state.Refuse(state.CodeNotReady, fmt.Sprintf("start %s; only if it is off for good, run: raftvip node remove %[1]s --force", peer.Name),
			"%s does not respond, and the tie-breaker changes only with both nodes", peer.Name)
	}
	there := func(t state.Tiebreak) error {
		if needsTest(t) {
			api.Progress(ctx, "testing %s from %s", t, peer.Name)
		}
		return s.node.Call(ctx, peer.Address, pathTry, t, nil)
	}
	if needsTest(t) {
		api.Progress(ctx, "testing %s from %s", t, s.node.Self().Name)
	}
	if t.Mode != state.TiebreakRegister {
		_, err := s.tryHere(ctx, t)
		if err == nil {
			return t, there(t)
		}
		// If the peer has no gateway, the pair must do without one, so a failed test of this node's gateway does not matter.
		if usesDefaultGateway := t.Mode == state.TiebreakLAN && t.Gateway == ""; usesDefaultGateway && refusedWith(err, state.CodeBadRequest) {
			if theirs := there(t); refusedWith(theirs, codeNoGateway) {
				return t, theirs
			}
		}
		return t, err
	}
	s.awaitRejoin(ctx)
	store, err := s.openRegister(t.Register)
	if err != nil {
		return t, s.unusable(t, err)
	}
	defer start(ctx, store, s.cfg.Log)()
	marking, cancel := context.WithTimeout(ctx, testWithin)
	defer cancel()
	if t.Marker, err = pair.NewMarker(marking, store); err != nil {
		return t, s.unusable(t, err)
	}
	if err := there(t); err != nil {
		return t, err
	}
	api.Progress(ctx, "both nodes race for %d cells", raceCells)
	err = race(ctx, store, t.Marker, func(ctx context.Context, in raceRequest) (out raceResult, err error) {
		err = s.node.Call(ctx, peer.Address, pathRace, in, &out)
		return out, err
	})
	return t, s.unusable(t, err)
}

// awaitRejoin waits while this node serves a group without its peer. A new setting would end that lease
// before the group has elected a leader. The wait is bounded, because the setting may be the repair.
func (s *Service) awaitRejoin(ctx context.Context) {
	standsIn := func(id string) bool {
		g := s.node.Group(id)
		return g != nil && g.Status().StandIn
	}
	ctx, cancel := context.WithTimeout(ctx, rejoinWithin)
	defer cancel()
	for first := true; slices.ContainsFunc(s.node.Groups(), standsIn) && wait.Sleep(ctx, inForcePoll) == nil; first = false {
		if first {
			api.Progress(ctx, "waiting until all groups have found the peer again")
		}
	}
}

// tryHere tests a setting from this node. A register stays open for the race.
func (s *Service) tryHere(ctx context.Context, t state.Tiebreak) (api.Done, error) {
	if err := s.checkFile(t); err != nil {
		return api.Done{}, err
	}
	s.awaitRejoin(ctx)
	ctx, cancel := context.WithTimeout(ctx, testWithin)
	defer cancel()
	switch t.Mode {
	case state.TiebreakLAN:
		peer, _ := s.peer()
		return api.Done{}, s.unusable(t, s.lan.Try(ctx, peer.ID, t.Gateway))
	case state.TiebreakCloud, state.TiebreakRouted: // a fault of the API is only reported: without it, no tie-breaker could move an address
		return api.Done{}, s.unusable(t, s.obstacle(t.Mode))
	case state.TiebreakRegister:
		store, err := s.openRegister(t.Register)
		if err == nil {
			s.trial.open(store, t.Marker, s.cfg.Log)
			err = pair.ReadMarker(ctx, store, t.Marker)
		}
		return api.Done{}, s.unusable(t, err)
	}
	return api.Done{}, nil
}

// unusable turns the error of a test into a refusal. A test without a result gets CodeNotReady.
func (s *Service) unusable(t state.Tiebreak, err error) error {
	if err == nil {
		return nil
	}
	text := fmt.Sprintf("%s cannot use tiebreak %s: %s", s.node.Self().Name, t, err)
	_, behindRouter := errors.AsType[lan.RoutedPeerError](err)
	withoutLAN := "nothing has changed; " + routedFactsOf(s.cfg.File(), s.node.LastKnownState()).fixWithoutLAN()
	switch {
	case errors.Is(err, lan.ErrUndecided):
		return state.Refuse(state.CodeNotReady, `nothing has changed; see "raftvip status", and try again`, "%s", text)
	case errors.Is(err, lan.ErrNoGateway):
		return state.Refuse(codeNoGateway, "nothing has changed; run raftvip tiebreak set lan gateway none, or name a host on that LAN in place of none", "%s", text)
	case errors.Is(err, errSingleWriter):
		return &state.Refusal{Code: state.CodeBadRequest, Cause: causeSingleWriter, Message: text, Hint: "nothing has changed; " + registerFix}
	case behindRouter:
		return &state.Refusal{Code: state.CodeBadRequest, Cause: causeRoutedPeer, Message: text, Hint: withoutLAN}
	case errors.Is(err, lan.ErrNoARP), errors.Is(err, errNotByARP):
		return &state.Refusal{Code: state.CodeBadRequest, Cause: causeNoARP, Message: text, Hint: withoutLAN}
	case errors.Is(err, errDriverMoves):
		return state.Refuse(state.CodeBadRequest, `nothing has changed; run "raftvip tiebreak set cloud", or `+registerFix, "%s", text)
	case t.Mode.StandsIn():
		return state.Refuse(state.CodeBadRequest, "nothing has changed; fix that, or use a register (docs/pair.md)", "%s", text)
	}
	return state.Refuse(state.CodeBadRequest, "nothing has changed; docs/registers.md says what each store needs", "%s", text)
}
