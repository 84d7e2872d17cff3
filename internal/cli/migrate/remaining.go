package migrate

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// Without VRRP, the keepalived of a further machine becomes a second master. The pure rules in this file find the
// signs of such a machine.

// A sign is a reason to believe that another machine still runs keepalived. The zero value is no sign.
type sign struct {
	text string
	// certain signs hold against --finish.
	certain bool
	// mayPass is true if the next report of a member can remove the sign.
	mayPass bool
}

// A census is what this machine knows of the site's machines.
type census struct {
	api.Status
	file *config.Config
	// own are this machine's addresses.
	own []netip.Addr
	// invitedMasters are the VRRP masters that the inviting machine has heard.
	invitedMasters []netip.Addr
}

// signOfKeepalived returns the strongest sign.
func (c census) signOfKeepalived() sign {
	if len(others(c.Status)) == 0 {
		return sign{text: "this machine is the only one that runs raftvip", certain: true}
	}
	for _, v := range c.routers() {
		if v.Master != nil && v.Master.Node == "" && !c.isMember(v.Master.Address) {
			return sign{text: fmt.Sprintf("the VRRP master %s is not a member of the cluster", v.Master.Address), certain: true, mayPass: true}
		}
	}
	if text := c.furtherPeer(); text != "" {
		return sign{text: text}
	}
	if masters := c.outsideMasters(); len(masters) > 0 {
		return sign{text: fmt.Sprintf("the last VRRP master %s is not a member of the cluster", masters[0]), mayPass: true}
	}
	for _, n := range c.Nodes {
		if n.ID != c.Node.ID && n.Role != "witness" && !n.Alive {
			return sign{text: fmt.Sprintf("raftvip does not answer on the member %s", n.Name), mayPass: true}
		}
	}
	return sign{}
}

// furtherPeer describes a unicast_peer block with more machines than the cluster has, or returns "". It counts,
// because a member can speak VRRP from another address than it advertises.
func (c census) furtherPeer() string {
	for _, in := range staged(c.file) {
		peers := otherPeers(in, c.own)
		if len(peers) <= len(others(c.Status)) {
			continue
		}
		var names []string
		for _, p := range slices.DeleteFunc(peers, c.isMember) {
			names = append(names, p.String())
		}
		if len(names) > 0 {
			return fmt.Sprintf("%s: unicast_peer of %s names a machine that is not migrated (%s)", in.Pos, in.Name, strings.Join(names, " or "))
		}
	}
	return ""
}

// outsideMasters returns the last VRRP masters that are not known to be members.
func (c census) outsideMasters() []netip.Addr {
	masters := slices.Clone(c.invitedMasters)
	for _, v := range c.routers() {
		if v.LastMaster != nil {
			masters = append(masters, v.LastMaster.Address.WithZone(""))
		}
	}
	slices.SortFunc(masters, netip.Addr.Compare)
	return slices.DeleteFunc(slices.Compact(masters), c.isMember)
}

// mastersToPassOn returns the masters for an invitation. Among several members the last master can be a member
// whose report is still on its way, and the next machine could never clear that address.
func (c census) mastersToPassOn() []netip.Addr {
	if len(others(c.Status)) == 0 {
		return c.outsideMasters()
	}
	return slices.DeleteFunc(slices.Clone(c.invitedMasters), c.isMember)
}

// isMember reports whether an address is known to belong to a machine on which raftvip has replaced keepalived.
func (c census) isMember(addr netip.Addr) bool {
	addr = addr.WithZone("")
	speaksFrom := func(v api.VirtualRouter) bool {
		fromMember := v.Master != nil && v.Master.Node != "" && v.Master.Address.WithZone("") == addr
		return fromMember || v.Source.WithZone("") == addr
	}
	advertises := func(n api.Node) bool { return hostOf(n.Address) == addr.String() }
	return slices.Contains(c.own, addr) || slices.ContainsFunc(c.VRRP, speaksFrom) || slices.ContainsFunc(others(c.Status), advertises)
}

// routers returns the virtual routers without those that a vrrp line of the file asks for.
func (c census) routers() []api.VirtualRouter {
	byName := c.file.InstancesByName()
	return slices.DeleteFunc(slices.Clone(c.VRRP), func(v api.VirtualRouter) bool {
		return byName[v.Instance] != nil && !c.file.Staged(byName[v.Instance])
	})
}

// claimSince returns an owner's report that a machine outside the cluster has claimed an address after a time.
func claimSince(st api.Status, since time.Time) (api.Claim, bool) {
	for _, n := range st.Nodes {
		ahead := time.Duration((n.ClockOffset - self(st).ClockOffset) * float64(time.Second))
		for _, c := range n.Claims {
			if c.Member == "" && c.Last.Add(-ahead).After(since) {
				return c, true
			}
		}
	}
	return api.Claim{}, false
}

// takeoverTime is how long a VRRP backup can take to replace a silent master, with a second to spare.
func takeoverTime(c *config.Config) time.Duration {
	var longest time.Duration
	for _, in := range staged(c) {
		longest = max(longest, time.Duration(in.VRRP.DownTimerAdverts+1)*in.AdvertInt)
	}
	return longest + time.Second
}

// staged returns the instances that speak VRRP only during the migration.
func staged(c *config.Config) []*config.Instance {
	return slices.DeleteFunc(slices.Clone(c.Instances), func(in *config.Instance) bool { return in.VRRP == nil || !c.Staged(in) })
}

// otherPeers returns the addresses of an instance's unicast_peer block, without this machine's own.
func otherPeers(in *config.Instance, own []netip.Addr) (peers []netip.Addr) {
	for _, p := range in.VRRP.Peers {
		if addr := p.Addr.WithZone(""); !slices.Contains(own, addr) {
			peers = append(peers, addr)
		}
	}
	return peers
}

// hostOf returns the host of HOST[:PORT].
func hostOf(address string) string {
	if host, _, err := net.SplitHostPort(address); err == nil {
		return host
	}
	return address
}
