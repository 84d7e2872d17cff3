package grouprunner

import (
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/pair/cloud"
)

// RoleInCloud returns this node's role in a group for tiebreak cloud.
func (s *Set) RoleInCloud(group string) cloud.Role {
	t := s.running(group)
	if t == nil {
		return cloud.Role{}
	}
	role, seen := pairOwner{t, s.Inputs}.Role(), s.Announcers.Observation(group)
	return cloud.Role{
		Empty: len(t.State().VirtualAddresses()) == 0, Owning: role.Owning, Fit: role.Fit,
		Useless: s.Useless(group), WorseFor: s.worseFor(group),
		Here: seen.Here, Outdated: seen.Outdated, Unseen: seen.Unseen, MayAsk: seen.MayAsk, Vacant: seen.Vacant, Lost: seen.Lost,
		Deleted: seen.Deleted,
	}
}

// Useless reports whether this node could serve no client of a group.
func (s *Set) Useless(group string) bool { return s.ownIn(group).Useless() }

func (s *Set) ownIn(group string) health.Seen {
	return health.Seen{NodeReport: s.own.last(), Known: true}.In(group)
}

// peersIn returns the last reports of the other nodes that can own.
func (s *Set) peersIn(group string) (peers []health.Seen) {
	reports := s.Seen()
	for id, n := range s.Node.LastKnownState().Nodes {
		if id != s.Node.Self().NodeID && !n.Witness {
			peers = append(peers, reports[id].In(group))
		}
	}
	return peers
}

func servesFully(h health.Seen) bool { return api.GroupNode{Services: h.Services}.Serves() }

// worseFor is cloud.Role.WorseFor. A check that waits for notify_master says nothing about a standby.
func (s *Set) worseFor(group string) time.Duration {
	passed := func(h health.Seen) bool { return h.Known && servesFully(h) }
	if s.ownIn(group).Duties.MasterHook || !slices.ContainsFunc(s.peersIn(group), passed) {
		return 0
	}
	return s.Services.CheckFailsFor()
}

// Indispensable implements announce.Config.Indispensable. Behind a guard, a peer's partial service is better than none.
func (s *Set) Indispensable(group string, guarded bool) bool {
	couldServe := func(h health.Seen) bool { return servesFully(h) || h.Duties.MasterHook || guarded && !h.Useless() }
	peers := s.peersIn(group)
	return len(peers) > 0 && servesFully(s.ownIn(group)) && !slices.ContainsFunc(peers, couldServe)
}

// PeerAnnouncers returns the announcers of the other nodes that can own, by node name.
func (s *Set) PeerAnnouncers() map[string][]api.Announcer {
	peers, reports := make(map[string][]api.Announcer), s.Seen()
	for id, n := range s.Node.LastKnownState().Nodes {
		if id != s.Node.Self().NodeID && !n.Witness {
			peers[n.Name] = reports[id].Announcers
		}
	}
	return peers
}

// movesByAPI reports whether a provider's API moves some address of the instances.
func (s *Set) movesByAPI(instances []state.Instance) bool {
	return slices.ContainsFunc(s.Announcers.Status(), func(a api.Announcer) bool {
		return a.ByAPI && slices.ContainsFunc(instances, func(in state.Instance) bool { return in.Name == a.Instance })
	})
}
