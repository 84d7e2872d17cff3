package migrate

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/vrrp"
	"github.com/raftvip/raftvip/vrrpcompat"
)

// raftvip reads the file, and keepalived runs what it has loaded. The pure rules in this file compare the file with
// the advertisements, which show what runs.

// A master is the sender of an instance's advertisement.
type master struct {
	addr     netip.Addr
	priority int
	// own is true for this machine's keepalived.
	own bool
	// differs says how the advertisement differs from the file, or is "" if the file accepts it.
	differs string
	// likeness ranks the advertisements that differ.
	likeness int
}

func (s master) accepted() bool { return s.addr.IsValid() && s.differs == "" }

// A hearing has the master of each instance that has been advertised. An accepted advertisement wins, because another
// site can use the same number, and a bond or bridge shows each packet on its port too.
type hearing map[string]master

func (h hearing) add(instances []*config.Instance, p Packet) {
	listed := p.listed()
	for _, in := range instances {
		known, likeness := h[in.Name], 0
		if known.accepted() || p.resigns() {
			continue
		}
		if shares(in, p, listed) {
			likeness++
		} else if !sameRouter(in, p) {
			continue
		}
		if onLink(in, p) {
			likeness += 2
		}
		sender := master{addr: p.Source, priority: p.priority(), own: p.Sent, differs: difference(in, p), likeness: likeness}
		if sender.accepted() || likeness > known.likeness {
			h[in.Name] = sender
		}
	}
}

func onLink(in *config.Instance, p Packet) bool { return in.Interface == "" || in.Interface == p.Link }

func sameRouter(in *config.Instance, p Packet) bool {
	return onLink(in, p) && in.VirtualRouterID == p.vrid() && in.VRRP.IPv6 == p.Source.Is6()
}

// shares reports whether a packet lists an address of an instance. Each link can have the same link-local address.
func shares(in *config.Instance, p Packet, listed []netip.Addr) bool {
	return slices.ContainsFunc(in.Addresses, func(a config.Address) bool {
		addr := a.Prefix.Addr()
		return slices.Contains(listed, addr) && (onLink(in, p) || !addr.IsLinkLocalUnicast())
	})
}

// claims reports whether the sender of a packet is a master of an instance's addresses, whatever its other settings are.
func claims(in *config.Instance, p Packet) bool {
	isAboutIt := shares(in, p, p.listed()) || sameRouter(in, p) && p.addressless()
	return isAboutIt && !p.resigns()
}

// difference says why the file cannot continue from an advertisement, or returns "". The advertisement is the subject of the text.
func difference(in *config.Instance, p Packet) string {
	if !onLink(in, p) {
		return fmt.Sprintf("is on %s, and the file has interface %s", p.Link, in.Interface)
	}
	e := vrrp.ExpectOf(in)
	isPeer := slices.ContainsFunc(e.Peers, func(peer vrrpcompat.Peer) bool { return peer.Address.WithZone("") == p.Destination })
	if p.Sent { // the rules for senders apply only to other machines
		e.AddressOwner, e.CheckUnicastSource = false, false
		for i := range e.Peers {
			e.Peers[i].MinTTL, e.Peers[i].MaxTTL = 0, 0
		}
	}
	a, drop := e.Check(p.Datagram)
	switch {
	case drop != vrrpcompat.DropNone:
		return dropText(e, p, drop)
	case a.Interval >= time.Duration(in.VRRP.DownTimerAdverts)*in.AdvertInt+vrrpcompat.SkewTime(e.Version, uint8(in.Priority), in.AdvertInt):
		// Version 3 adopts the master's interval, but a starting router would take over before it has heard that.
		return dropText(e, p, vrrpcompat.DropInterval) + ", which a start would not wait for; write the master's value here"
	case p.Sent && len(e.Peers) > 0 && !isPeer:
		return fmt.Sprintf("goes to %s, which unicast_peer lacks", p.Destination)
	case p.Sent && slices.Contains(e.Mismatches(a), vrrpcompat.MismatchAddresses) && !cutShort(p, e.Addresses.Addresses):
		// raftvip accepts another list, but keepalived up to 2.3.2 would drop raftvip's advertisements.
		return dropText(e, p, vrrpcompat.DropAddressList)
	}
	return ""
}

// cutShort reports whether a packet has as many of the first addresses as may fit. keepalived leaves out the rest.
func cutShort(p Packet, filed []netip.Addr) bool {
	const fullAt = 1200 // bytes; no link of IPv6 is much smaller
	listed := p.listed()
	return len(p.Payload) >= fullAt && len(listed) < len(filed) && slices.Equal(listed, filed[:len(listed)])
}

// dropText names the setting for which an advertisement is dropped. It never has a password.
func dropText(e vrrpcompat.Expect, p Packet, drop vrrpcompat.Drop) string {
	a, _, _ := vrrpcompat.Parse(p.Payload, p.Source.Is6()) // the cases that use a come after Check's own parsing
	versus := func(advertised, filed any) string {
		return fmt.Sprintf("has %v, and the file has %v", advertised, filed)
	}
	switch drop {
	case vrrpcompat.DropVRID:
		return versus(fmt.Sprint("virtual_router_id ", p.vrid()), e.VRID)
	case vrrpcompat.DropVersion:
		return versus(fmt.Sprint("version ", p.Payload[0]>>4), int(e.Version))
	case vrrpcompat.DropAuthType:
		return versus(authText(a.AuthType), authText(e.AuthType))
	case vrrpcompat.DropAuthData:
		return "has another auth_pass than the file"
	case vrrpcompat.DropUnsigned, vrrpcompat.DropHMAC:
		return "is not signed with a key of the file's auth_hmac"
	case vrrpcompat.DropInterval:
		return versus(fmt.Sprint("advert_int ", a.Interval.Seconds()), e.Interval.Seconds())
	case vrrpcompat.DropChecksumForm:
		return "has the other form of checksum (v3_checksum_as_v2)"
	case vrrpcompat.DropNotUnicast:
		return fmt.Sprintf("goes to %s, and the file has unicast_peer", p.Destination)
	case vrrpcompat.DropNotMulticast:
		return fmt.Sprintf("goes to %s, and the file has the multicast group %s", p.Destination, e.Group)
	case vrrpcompat.DropVRIDCollision, vrrpcompat.DropAddressList:
		return listText(a.Addresses, e.Addresses.Addresses)
	case vrrpcompat.DropSource:
		return fmt.Sprintf("comes from %s, which unicast_peer lacks", p.Source)
	case vrrpcompat.DropTTL, vrrpcompat.DropPeerTTL:
		return fmt.Sprintf("has the TTL %d, which the file does not accept", p.TTL)
	case vrrpcompat.DropAddressOwner:
		return "would be ignored, because the file has priority 255"
	}
	return fmt.Sprintf("would be dropped (%s)", drop)
}

func authText(kind uint8) string {
	switch kind {
	case vrrpcompat.AuthNone:
		return "no authentication"
	case vrrpcompat.AuthPass:
		return "auth_type PASS"
	case vrrpcompat.AuthAH:
		return "auth_type AH"
	}
	return fmt.Sprint("auth_type ", kind)
}

// listText names one address in which two lists differ.
func listText(advertised, filed []netip.Addr) string {
	if i := slices.IndexFunc(advertised, func(a netip.Addr) bool { return !slices.Contains(filed, a) }); i >= 0 {
		return fmt.Sprintf("has the address %s, which virtual_ipaddress lacks", advertised[i])
	}
	if i := slices.IndexFunc(filed, func(a netip.Addr) bool { return !slices.Contains(advertised, a) }); i >= 0 {
		return fmt.Sprintf("lacks the file's address %s", filed[i])
	}
	return "has other addresses than the file"
}

// awaited returns an instance for which more listening can change the result, or nil. needsMaster says whether silence would be refused.
func (h hearing) awaited(instances []*config.Instance, elapsed time.Duration, needsMaster func(*config.Instance) bool) *config.Instance {
	for _, in := range instances {
		sender, heard := h[in.Name]
		masterDown := time.Duration(in.VRRP.DownTimerAdverts+1) * in.AdvertInt
		mayStillCome := elapsed < masterDown || !heard && needsMaster(in)
		if mayStillCome && !sender.accepted() {
			return in
		}
	}
	return nil
}

// preempting returns an instance that a node with these checks would take from its master, or nil. A sync group
// preempts only as a whole.
func preempting(c *config.Config, masters map[string]master, checks []check.InstanceReport) (_ *config.Instance, priority int) {
	reports := make(map[string]check.InstanceReport)
	for _, r := range checks {
		reports[r.Name] = r
	}
	outranks := func(in *config.Instance) bool {
		sender, heard := masters[in.Name]
		r := reports[in.Name]
		preemptsAtOnce := !in.NoPreempt && in.PreemptDelay == 0
		isBetter := len(r.Faults) == 0 && r.Effective > sender.priority
		return heard && preemptsAtOnce && isBetter
	}
	for _, in := range c.Instances {
		holdsBack := func(o *config.Instance) bool {
			return in.SyncGroup != "" && o.SyncGroup == in.SyncGroup && !outranks(o)
		}
		if outranks(in) && !slices.ContainsFunc(c.Instances, holdsBack) {
			return in, reports[in.Name].Effective
		}
	}
	return nil, 0
}
