package vrrp

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vrrpcompat"
	"github.com/raftvip/raftvip/vrrpcompat/vrrpnet"
)

// The status texts that say how far promise P1 holds.
const (
	hybridGuarantee = "two nodes of this cluster never answer at once; towards other VRRP routers only VRRP's guarantees apply"
	plainGuarantee  = "two nodes may answer at once: without Raft, routers that cannot reach each other all become master"
)

// Status returns the state of all hybrid instances. names maps VRRP source addresses to node names.
func (h *Hybrid) Status(names map[netip.Addr]string) []api.VirtualRouter {
	var out []api.VirtualRouter
	h.each(func(p *virtualRouter) {
		if p.speaks {
			out = append(out, p.status(names))
		}
	})
	return out
}

func (p *virtualRouter) status(names map[netip.Addr]string) api.VirtualRouter {
	v := api.VirtualRouter{Instance: p.name, Mode: string(config.VRRPHybrid), State: "fault", Why: p.last.why, Guarantee: hybridGuarantee}
	if p.speaker != nil {
		st := p.speaker.Status()
		describeSpeaker(&v, p.settings, st, names)
		v.Up, v.Losses = p.last.up && p.slot.Permitted(), p.slot.Checkpoint().Losses
		peer := p.peer.step(boottime.Now(), st, p.settings.machine) // an advertisement does not always wake the owner's loop
		if o := peer.heard; o.Addr.IsValid() && names[o.Addr] == "" {
			v.LastMaster, v.LastMasterLost = describeMaster(&o, names), peer.lost
			v.LastMasterBest = int(peer.best)
			if st.State == vrrpcompat.Master && o.HeardAt <= st.Since {
				v.Replaced = o.HeardAt
			}
			v.Preempting = st.State == vrrpcompat.Backup && o.Priority < st.Priority && boottime.Now()-o.HeardAt < 2*o.Interval
			v.MasterDown = time.Duration(p.settings.machine.DownTimerAdverts)*o.Interval + time.Duration(256-v.Priority)*o.Interval/256
		}
		v.Demoted, v.StaysBackup, v.HasMasterHook = p.demotion.active(), p.staysBackup(), p.mayStartServices
		v.Period, v.Continuing = p.tenure.ended, p.tenure.held && !v.Up && p.succeeds
		v.Inherited = p.inherited && v.Period == 0
	}
	if p.fault != "" {
		v.State, v.Why, v.Up, v.Deaf = "fault", p.fault, false, true
	}
	return v
}

// describeSpeaker fills in what a virtual router says of itself.
func describeSpeaker(v *api.VirtualRouter, s speakerSettings, st vrrpnet.Status, names map[netip.Addr]string) {
	v.VRID, v.Version, v.AdvertInt = int(s.net.VRID), int(s.machine.Version), s.machine.Interval.Seconds()
	v.State, v.Entitled, v.Priority = st.State.String(), st.Entitled, int(st.Priority)
	v.Interface, v.VMAC, v.Source, v.Destinations = st.Interface, st.VMAC, st.Source, st.Destinations
	if v.Interface == "" {
		v.Interface = s.net.Interface
	}
	v.Claims = st.Announcements
	v.Sent, v.NotSent, v.Received = st.Sent, st.NotSent, st.Received.Received()
	for _, reason := range vrrpcompat.Drops() {
		if n := st.Received.Dropped(reason); n > 0 {
			if v.Dropped == nil {
				v.Dropped = make(map[string]uint64)
			}
			v.Dropped[reason.String()] = n
		}
	}
	v.Master = describeMaster(st.Other, names)
	now := boottime.Now()
	for _, n := range st.Notes {
		v.Problems = append(v.Problems, api.VRRPProblem{
			Reason: n.Reason, From: n.Sender, Node: names[n.Sender], Text: problemText(s, n), Count: n.Count,
			Age: (now - n.Last).Seconds(), Dropped: n.Dropped,
		})
	}
	if dup := st.Duplicate; dup != nil {
		v.Problems = append(v.Problems, api.VRRPProblem{
			Reason: "duplicate_speaker", From: dup.Addr, Node: names[dup.Addr], Count: dup.Count,
			Text: fmt.Sprintf("has kept advertising for %s although this node owns the group", (now - dup.Since).Round(time.Second)),
		})
	}
	slices.SortStableFunc(v.Problems, func(a, b api.VRRPProblem) int { return cmp.Compare(a.Age, b.Age) })
}

func describeMaster(o *vrrpnet.Speaker, names map[netip.Addr]string) *api.VRRPMaster {
	if o == nil {
		return nil
	}
	return &api.VRRPMaster{Address: o.Addr, Node: names[o.Addr], Priority: int(o.Priority), AdvertInt: o.Interval.Seconds()}
}

// problemText explains a problem with another router, which is the subject of most of the texts.
func problemText(s speakerSettings, n vrrpnet.Note) string {
	detail := ""
	if n.Detail != "" {
		detail = " (" + n.Detail + ")"
	}
	own := s.machine
	switch n.Reason {
	case vrrpcompat.DropVersion.String():
		return fmt.Sprintf("uses a different VRRP version%s than this node (version %d): they ignore each other", detail, own.Version)
	case vrrpcompat.DropAuthType.String():
		return fmt.Sprintf("uses a different authentication type%s than this node: they ignore each other", detail)
	case vrrpcompat.DropAuthData.String():
		return "has a different password (auth_pass) than this node: they ignore each other"
	case vrrpcompat.DropUnsigned.String():
		return "does not sign its advertisements (auth_hmac): this node ignores it; use mode permissive until all routers sign"
	case vrrpcompat.DropHMAC.String():
		return "signs with a key that this node does not have (auth_hmac), or is being impersonated: this node ignores it"
	case vrrpcompat.DropStale.String():
		return fmt.Sprintf("has a clock that differs from this node's by more than time_window (%ss): this node ignores it", seconds(s.expect.HMAC.Window))
	case vrrpcompat.DropReplay.String():
		return "sent a repeated advertisement (auth_hmac): the packet was replayed, or the router's clock went back"
	case vrrpcompat.DropInterval.String(): // MismatchInterval has the same name
		if n.Dropped {
			return fmt.Sprintf("has a different advert_int%s than this node (%ss): they ignore each other", detail, seconds(own.Interval))
		}
		return fmt.Sprintf("has a different advert_int%s than this node (%ss); the master's value applies", detail, seconds(own.Interval))
	case vrrpcompat.DropAddressList.String(): // MismatchAddresses has the same name
		text := fmt.Sprintf("has a different virtual_ipaddress list%s than this node; keepalived up to 2.3.2 drops our advertisements", detail)
		if n.Dropped {
			text += ", and this node drops that router's"
		}
		return text
	case vrrpcompat.DropVRIDCollision.String():
		return fmt.Sprintf("is another virtual router%s with the same virtual_router_id %d on this network: give one of them another number", detail, s.net.VRID)
	case vrrpcompat.DropNotUnicast.String():
		return fmt.Sprintf("sends multicast%s, but this node uses unicast: they ignore each other", detail)
	case vrrpcompat.DropNotMulticast.String():
		return fmt.Sprintf("does not send to the multicast group%s: they ignore each other", detail)
	case vrrpcompat.DropChecksumForm.String():
		return "calculates the checksum differently (v3_checksum_as_v2): it and this node ignore each other"
	case vrrpcompat.DropTTL.String(), vrrpcompat.DropPeerTTL.String():
		return fmt.Sprintf("is too many hops away%s: its packets are dropped", detail)
	case vrrpcompat.DropSource.String():
		return "is not in unicast_peer: its packets are dropped"
	case vrrpnet.ReasonSameAddress:
		return "another router sends from this node's own address: an address is in use twice"
	case vrrpnet.ReasonLooped:
		return "the network loops this node's own advertisements back"
	}
	return "sends packets that are dropped: " + n.Reason + detail
}

// seconds shows a duration as advert_int does.
func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', -1, 64) }

// KeptAddress converts the reconciler's status of an address to its API form.
func KeptAddress(instance string, k vip.AddressStatus) api.Address {
	out := api.Address{Prefix: k.Prefix, Instance: instance, Link: k.Link, State: "absent", Announced: k.Announced}
	switch {
	case k.State == vip.StateDraining:
		out.State = "draining"
	case k.Up():
		out.State = "present"
	case k.State == vip.StateForeign:
		out.State = "foreign"
	}
	switch {
	case k.Err != nil:
		out.Problem = k.Err.Error()
	case k.Why != "":
		out.Problem = k.Why
	case k.AnnounceErr != nil:
		out.Problem = k.AnnounceErr.Error()
	}
	return out
}
