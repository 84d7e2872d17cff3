package server

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/vip"
)

// This file finds addresses that ARP may not deliver, although their owner has them.

// findUndelivered judges the addresses that only ARP moves, by the knocks on them and by the platform.
func (srv *Server) findUndelivered(found *verdict.List, s *state.State) {
	var knocks []health.NamedKnock
	for id, h := range srv.Reports.Seen() {
		for _, k := range h.Knocks {
			if alive(h) {
				knocks = append(knocks, health.NamedKnock{Knock: k, From: s.Nodes[id].Name})
			}
		}
	}
	suspect := srv.Platform != "" || slices.ContainsFunc(knocks, func(k health.NamedKnock) bool { return k.Unanswered })
	if !suspect || srv.Links == nil {
		return
	}
	file := srv.File.Config()
	unproven := slices.DeleteFunc(onlyByARP(file, s.Instances), func(ip netip.Addr) bool { return health.Answers(knocks, ip) })
	if srv.Platform != "" && len(unproven) > 0 {
		kind := verdict.ARPIgnored
		if health.DutiesOf(file, s.Instances).MasterHook { // it may call the provider's API
			kind = verdict.AddressUnverified
		}
		found.Add(kind, srv.Node.Self().Name, "not verified: %s", ignoredText(srv.Platform, unproven)).Fix =
			hint.Run(fmt.Sprintf("let the provider's API move it (%s)", srv.Platform.Page()), "raftvip set --cloud "+srv.Platform.Driver())
		return
	}
	for _, ip := range unproven {
		k, unanswered := health.Unanswered(knocks, ip)
		if !unanswered {
			continue
		}
		// A router need not lead back to an address in another subnet.
		kind, owner := verdict.AddressUnverified, s.Nodes[k.Node].Name
		if isNeighbour := slices.ContainsFunc(srv.Links.Current(), func(l vip.Link) bool { return !l.NoARP && l.Reaches(ip) }); isNeighbour || filtersARP(srv.tiebreak()) {
			kind = verdict.AddressUnanswered
		}
		found.Add(kind, owner, "not verified: the owner %s answers %s at its own address, but never at %s (port %d)", owner, k.From, ip, k.Port).Address = ip
	}
}

func filtersARP(t *api.Tiebreak) bool { return t != nil && t.FiltersARP }

// IgnoredARP describes the addresses that nothing would move on a cloud platform. It returns "" if there are none.
func IgnoredARP(p machine.Platform, file *config.Config, instances []state.Instance) string {
	byARP := onlyByARP(file, instances)
	if p == "" || len(byARP) == 0 || health.DutiesOf(file, instances).MasterHook {
		return ""
	}
	return ignoredText(p, byARP)
}

func ignoredText(p machine.Platform, byARP []netip.Addr) string {
	which, verb := byARP[0].String(), "is"
	if more := len(byARP) - 1; more > 0 {
		which, verb = fmt.Sprintf("%s and %d more", which, more), "are"
	}
	return fmt.Sprintf("%s %s announced only by ARP, which the %s network ignores", which, verb, p)
}

// onlyByARP omits link-local addresses, for which there is no other way.
func onlyByARP(file *config.Config, instances []state.Instance) []netip.Addr {
	return slices.DeleteFunc(file.Delivered(instances, config.ByARP), netip.Addr.IsLinkLocalUnicast)
}
