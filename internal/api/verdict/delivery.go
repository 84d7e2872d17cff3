package verdict

import (
	"slices"

	"github.com/raftvip/raftvip/internal/api"
)

// pendingMoves finds the owners that a cloud provider has not confirmed yet.
func pendingMoves(j *judge) {
	for _, n := range j.Nodes {
		for _, a := range n.Announcers {
			if !n.Alive || !a.ByAPI || !a.Wanted || a.Here && !a.Settling {
				continue
			}
			groups := j.groups(func(g api.Group) bool { return j.includes(g, a.Instance) })
			if a.Unassigned {
				j.Add(deliveredElsewhere, n.Name, "%s delivers %s to no machine, although %s is the owner", a.Announcer, firstOf(a), n.Name).Groups = groups
				continue
			}
			kind, meanwhile := moveUnfinished, "clients are not served until it has"
			switch holder := j.member(a.Confirmed.Node); {
			case a.Settling:
				kind, meanwhile = moveUnconfirmed, "it has accepted the move, but its network may need some seconds more"
			case holder.Name == "":
				kind, meanwhile = moveUnconfirmed, "no earlier holder is known"
			case holder.Name == n.Name, stillAnswers(a, holder):
				kind, meanwhile = moveUnconfirmed, "it last delivered to "+holder.Name+", which still answers"
			}
			j.Add(kind, n.Name, "not verified: %s has not confirmed the move of %s to %s; %s", a.Announcer, firstOf(a), n.Name, meanwhile).Groups = groups
		}
	}
}

// stillAnswers reports whether an earlier holder serves the clients that the provider sends to it.
func stillAnswers(a api.Announcer, holder api.Node) bool {
	return a.ByProvider && holder.Alive && !slices.ContainsFunc(holder.Services, hasEnded)
}

// servedByPredecessor reports whether no client of a group reaches its owner yet, because an earlier holder serves them.
func (j *judge) servedByPredecessor(g api.Group) bool {
	elsewhere := func(address api.Address) bool {
		return slices.ContainsFunc(j.member(g.Owner).Announcers, func(a api.Announcer) bool {
			return a.Instance == address.Instance && !a.Here && a.Confirmed.Node != g.Owner && stillAnswers(a, j.member(a.Confirmed.Node))
		})
	}
	return len(g.Addresses) > 0 && !slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return !elsewhere(a) })
}

// hasEnded is false for a service whose stop waits for the move.
func hasEnded(s api.Service) bool {
	waits := s.Cause == "" || s.AwaitsMove()
	return s.State == api.ServiceDown && !waits
}

func firstOf(a api.Announcer) string {
	if len(a.Addresses) == 1 {
		return a.Addresses[0].String()
	}
	return "the addresses of " + a.Instance
}

// DeliveryOutage reports whether a problem says that the network has taken the addresses from their owner.
func DeliveryOutage(p api.Problem) bool { return p.Code == deliveredElsewhere.code }

// doubtOwnOutages is for an owner that would not notice a takeover. Its faults say nothing about the clients of its peer.
func (j *judge) doubtOwnOutages() {
	found := j.list
	j.list = nil
	for _, p := range found {
		if p.Code == addressDown.code || ServiceOutage(p) {
			j.Add(ownerUnknown, "", "this node cannot tell whether %s has taken over; %s", j.Tiebreak.Away.Name, p.Text).Groups = p.Groups
		} else {
			j.list = append(j.list, p)
		}
	}
}
