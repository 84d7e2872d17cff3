package tiebreak

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/internal/register"
)

// Status describes the tie-breaker by its last tests. It returns nil unless the cluster is a pair.
func (s *Service) Status() *api.Tiebreak {
	if f := s.facts(); f.peer != "" {
		return new(describe(f))
	}
	return nil
}

// FiltersARP reports whether the last test of the LAN has shown a network that is no plain Ethernet.
func (s *Service) FiltersARP() bool { return filtersARP(s.keeper.Status()) }

func filtersARP(s pair.Status) bool { return s.Own.Preflight.FiltersARP || s.Peer.Preflight.FiltersARP }

// Outlook says what the cluster will survive as a pair.
func (s *Service) Outlook() string {
	t, how := s.node.LastKnownState().Tiebreak, "with tiebreak %s, which %s"
	if t.Mode == state.TiebreakAuto {
		t, how = s.usual(), "that uses tiebreak %s if its test passes, and then %s"
	}
	survives, _, _ := strings.Cut(promiseOf(t, false), ";")
	switch t.Mode {
	case state.TiebreakOff:
		survives = "survives the loss of neither node"
	case state.TiebreakRouted:
		survives += " but has two owners in a network split"
	}
	return fmt.Sprintf("the other two nodes form a pair "+how+"; see there: raftvip tiebreak show", t, survives)
}

// Test tests the tie-breaker from both nodes, and describes it.
func (s *Service) Test(ctx context.Context) api.Tiebreak {
	status := s.keeper.Status()
	peer, paired := s.peer()
	if !paired || !needsTest(status.Pair.Tiebreak) {
		return describe(s.facts())
	}
	var there pair.Preflight
	var asking sync.WaitGroup
	if !status.Away {
		asking.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, testWithin+lan.CallWithin)
			defer cancel()
			if err := s.node.Call(ctx, peer.Address, pathTest, struct{}{}, &there); err != nil {
				there = pair.PreflightOf(0, err)
			}
		})
	}
	here := s.testHere(ctx)
	asking.Wait()
	f := s.facts()
	f.status.Own.Preflight, f.status.Peer.Preflight = here, there
	return describe(f)
}

func (s *Service) testHere(ctx context.Context) pair.Preflight {
	ctx, cancel := context.WithTimeout(ctx, testWithin)
	defer cancel()
	switch s.keeper.Status().Pair.Tiebreak.Mode {
	case state.TiebreakRegister:
		return s.keeper.TestRegister(ctx)
	case state.TiebreakLAN:
		return s.lan.Preflight(ctx)
	case state.TiebreakCloud:
		return s.testCloud(ctx)
	case state.TiebreakRouted:
		return pair.PreflightOf(0, s.obstacleNow())
	}
	return pair.Preflight{}
}

func (s *Service) facts() facts {
	known := s.node.LastKnownState()
	f := facts{self: s.node.Self().Name, setting: known.Tiebreak, timeout: known.Heartbeat.Current}
	peer, paired := s.peer()
	if !paired {
		return f
	}
	f.peer, f.status, f.gateway = peer.Name, s.keeper.Status(), s.lan.Gateway().Addr
	f.usual = s.usual().Mode
	f.choosing = f.setting.Mode == state.TiebreakAuto && (len(known.VirtualAddresses()) > 0 || s.cfg.File().Raft.Tiebreak != "")
	if s.waived() && f.status.Away {
		f.status.Pair.Tiebreak, f.gateway = withoutGateway, netip.Addr{}
	}
	f.empty, f.routedFacts = !config.HasWork(known.Instances), routedFactsOf(s.cfg.File(), known)
	if f.status.Away {
		f.survivorFacts = s.survivorFacts()
	}
	if text := s.fileFault.Load(); text != nil {
		f.fileFault = *text
	}
	if location, err := register.Parse(f.setting.Register); err == nil {
		ip, _ := netip.ParseAddr(location.Host()) // a name is compared instead
		host := location.Host()
		f.inside = s.ofPair(ip) || host == f.self || host == f.peer || host == "localhost"
	}
	return f
}
