package tiebreak

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/pair/cloud"
	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/internal/pair/routed"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

var byCloud = state.Tiebreak{Mode: state.TiebreakCloud}

// Observe gives the Service the node's announcers, and the progress of each group's hooks by its name, before anything runs.
// A witness has no announcers.
func (s *Service) Observe(a *announce.Announcers, hooks func(name string) routed.Hooks) {
	s.announcers, s.rivalry.hooks = a, hooks
}

func (s *Service) inCloud() bool { return s.keeper.Status().Pair.Tiebreak == byCloud }

// withoutLAN reports whether the cloud's watcher gives the leases.
func (s *Service) withoutLAN() bool { return s.inCloud() || s.Routed() }

// obstacleNow returns what rules out the tie-breaker that is in force, or nil.
func (s *Service) obstacleNow() error { return s.obstacle(s.keeper.Status().Pair.Tiebreak.Mode) }

// Apart reports whether a group misses its peer under tiebreak cloud.
func (s *Service) Apart(group string) bool { return s.inCloud() && s.apart(group) }

func (s *Service) apart(group string) bool {
	g := s.keeper.Vote().Groups()[group]
	if g == nil || !s.keeper.Vote().Grant().LAN {
		return false
	}
	v := g.View()
	return v.Voter != "" && cloud.Apart(v)
}

// ownerOnLAN hides the groups from the LAN's watcher while the cloud's watcher gives the leases.
func (s *Service) ownerOnLAN(group string) lan.Owner {
	if s.withoutLAN() {
		return nil
	}
	return s.cfg.Owners.OwnerOnLAN(group)
}

// watchCloud gives leases under tiebreak cloud or routed until ctx ends.
func (s *Service) watchCloud(ctx context.Context) {
	w := cloud.Watcher{
		Log: s.cfg.Log, Now: boottime.Now, Vote: s.keeper.Vote(), Role: s.roleInCloud, Changed: s.cfg.Owners.Reconsider,
		Applies: func() bool { return s.withoutLAN() && s.obstacleNow() == nil }, Claims: s.claims.offer,
	}
	w.Run(ctx)
}

// reportCloud passes the results of the announcers' preflights on to the peer, and notes this node's end of the way there, until ctx ends.
func (s *Service) reportCloud(ctx context.Context) {
	woken := make(wait.Token, 1)
	s.cfg.Changed.Subscribe(woken)
	s.cfg.LinksChanged.Subscribe(woken)
	for {
		changed, status := s.keeper.Changed(), s.keeper.Status()
		if s.withoutLAN() {
			if result := s.cloudPreflight(s.announcers.Status()); result != status.Own.Preflight {
				s.keeper.Report(status.Pair.Series, result)
				changed = s.keeper.Changed() // the report itself is no news
			}
			s.followOwnEnd()
			s.keeper.Vote().Alarm() // the watcher may apply now
		}
		select {
		case <-changed:
		case <-woken:
		case <-ctx.Done():
			return
		}
	}
}

func (s *Service) cloudPreflight(announcers []api.Announcer) pair.Preflight {
	err := s.obstacleNow()
	if s.Routed() { // it takes over whatever its announcers say, and status reports those by themselves
		return pair.PreflightOf(0, err)
	}
	for _, a := range announcers {
		switch {
		case err != nil:
		case a.Checked.IsZero():
			return pair.Preflight{}
		case a.Unready != "":
			err = errors.New(a.Announcer + ": " + a.Unready)
		}
	}
	return pair.PreflightOf(0, err)
}

func (s *Service) testCloud(ctx context.Context) pair.Preflight {
	announcers, err := s.announcers.Check(ctx)
	if err != nil {
		return pair.PreflightOf(0, fmt.Errorf("wait for the provider's API: %w", err))
	}
	return s.cloudPreflight(announcers)
}

// errSingleWriter is an obstacle that the operator must not remove.
var errSingleWriter = errors.New(singleWriterText)

const (
	singleWriterText = "marks a single writer, which needs a register"
	// causeSingleWriter identifies errSingleWriter between the nodes.
	causeSingleWriter = "single_writer"
)

// needsRegister reports whether a test has failed with errSingleWriter.
func needsRegister(p pair.Preflight) bool {
	return p.Cause == causeSingleWriter
}

// obstacle returns why the way in which the addresses reach this node rules out a tie-breaker, or nil.
func (s *Service) obstacle(mode state.TiebreakMode) error {
	known := s.node.LastKnownState()
	return obstacle(mode, s.cfg.File().Under(known.Settings), known.Instances) // the file may not have followed yet
}

func obstacle(mode state.TiebreakMode, file *config.Config, instances []state.Instance) error {
	if !mode.StandsIn() || mode == state.TiebreakLAN && file.OnlyARP() {
		return nil
	}
	if mode == state.TiebreakRouted {
		if file.MovesSlowly(instances) {
			return errDriverMoves
		}
		return nil
	}
	index := file.Index()
	asksForGuard := func(by config.Announcer) bool {
		fencing := file.CloudOf(by).Fencing
		return fencing == config.FencingFast || fencing == config.FencingStrict
	}
	for _, in := range instances {
		for _, a := range in.Addresses {
			ip := a.Prefix.Addr()
			switch by := index.Delivery(in.Name, ip, a.Dev); {
			case mode == state.TiebreakLAN && by != config.ByARP:
				return notByARP(in.Name, index.Announcers(in.Name, ip, a.Dev))
			case mode == state.TiebreakLAN, by == config.ByProvider:
			case file.SelectsWriter():
				return fmt.Errorf("--require or selects_owner %w", errSingleWriter)
			case slices.ContainsFunc(index.Announcers(in.Name, ip, a.Dev), asksForGuard):
				return fmt.Errorf("fencing fast or strict %w", errSingleWriter)
			default:
				return fmt.Errorf("%s has neither --cloud nor a cloud block with fencing provider", ip)
			}
		}
	}
	return nil
}

var errNotByARP = errors.New("so ARP cannot show who serves it")

func notByARP(instance string, announcers []config.Announcer) error {
	by, where := announcers[0], "--cloud"
	for _, other := range announcers {
		if by.Kind == config.AnnounceARP {
			by = other
		}
	}
	if by.Pos != (config.Pos{}) {
		where = by.Pos.String()
	}
	return fmt.Errorf("%s: instance %s is announced by %s, %w", where, instance, by.Kind, errNotByARP)
}

// cloudFacts are what the rules of tiebreak cloud say about a node whose peer is away.
type cloudFacts struct {
	// lost means that the peer has taken the addresses through the provider's API.
	lost bool
	// despite names a hindrance that a restart ends, or is "". The daemon then forgets its peer's last report, and its own end.
	despite string
	// heldBack is api.AwayPeer.Unreplaced for some group.
	heldBack bool
	// cutOff means that an owner reaches neither its peer nor the API.
	cutOff bool
	// unseen is schedule.Observation.Unseen for some group that this node owns.
	unseen bool
	// deleted is the provider's error for an address that no longer exists, or "".
	deleted string
}

// cloudHindrance says why a fit node does not stand in.
func (s *Service) cloudHindrance() (why string, f cloudFacts) {
	if err := s.obstacleNow(); err != nil {
		return err.Error(), f
	}
	why = "it must reach the provider's API"
	if s.Routed() {
		why = "it listens first after a start or a fault, or its interface has no carrier"
	}
	for id, g := range s.keeper.Vote().Groups() {
		role, v := s.roleInCloud(id), g.View()
		// A lost end explains the owner's silence. That owner probably serves, so this is no known outage.
		connected := role
		connected.EndLost = false
		f.lost, f.heldBack = f.lost || role.Lost, f.heldBack || connected.HeldBack(v)
		f.cutOff = f.cutOff || role.Owning && role.Outdated
		f.unseen = f.unseen || role.Owning && role.Unseen
		f.deleted = cmp.Or(f.deleted, role.Deleted)
		switch {
		case role.Empty:
		case role.Useless:
			why, f.despite = "its services are down", ""
		case role.EndLost:
			peer, _ := s.peer()
			why, f.despite = describeLoss(s.followOwnEnd(), peer.Name), "the interface"
		case role.FailedFirst(v):
			why, f.despite = "its check "+display.WithoutQuery(s.node.LastKnownState().Settings.Check)+" fails, and has failed since before its peer fell silent", "the check"
		}
	}
	return why, f
}
