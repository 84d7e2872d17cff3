package config

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// This file says how an address reaches its owner, from the node's file and the cluster's settings.

// CloudCredentials is the file of a provider without instance roles, unless a cloud block names another.
const CloudCredentials = "/etc/raftvip/cloud-credentials"

// fromCluster has the settings of the cluster that change how addresses are delivered.
type fromCluster struct {
	cloud    string
	requires bool
}

// Under returns the configuration as it applies under a cluster's settings. That is c itself if they change nothing.
func (c *Config) Under(s state.Settings) *Config {
	usesCloud := s.Cloud != "" || len(c.Clouds) > 0
	from := fromCluster{cloud: s.Cloud, requires: usesCloud && s.Require != ""}
	if from == c.cluster {
		return c
	}
	under := *c
	under.cluster = from
	return &under
}

// OnlyARP reports whether ARP alone announces every address, whichever the cluster has.
func (c *Config) OnlyARP() bool {
	other := func(a Announcer) bool { return a.Kind != AnnounceARP }
	return c.cluster.cloud == "" && !slices.ContainsFunc(c.Instances, func(in *Instance) bool {
		return slices.ContainsFunc(in.Announcers, other) ||
			slices.ContainsFunc(in.Addresses, func(a Address) bool { return slices.ContainsFunc(a.Announcers, other) })
	})
}

// SelectsWriter reports whether a check for a role, such as a database's primary, selects the owner.
func (c *Config) SelectsWriter() bool {
	return c.cluster.requires || slices.ContainsFunc(c.Scripts, func(s *Script) bool { return s.SelectsOwner && c.Tracks(s) })
}

// CloudOf returns the block of a cloud announcer. The cluster's setting needs none in the file.
func (c *Config) CloudOf(by Announcer) Cloud {
	for _, block := range c.Clouds {
		if block.Settings.Name == by.Name {
			return *block
		}
	}
	block := Cloud{Settings: message.Cloud{Name: by.Name, Driver: by.Name, MaxMoves: defaultMaxMoves}}
	if message.CloudDrivers[by.Name].Keyed {
		block.Settings.Credentials = CloudCredentials
	}
	block.completeTimes()
	return block
}

// impliedAnnouncers returns those of an address for which the file has no announce line.
func (c *Config) impliedAnnouncers(ip netip.Addr) []Announcer {
	words := strings.Fields(c.cluster.cloud)
	if len(words) == 0 || ip.IsLinkLocalUnicast() {
		return []Announcer{{Kind: AnnounceARP}}
	}
	by := Announcer{Kind: AnnounceCloud, Name: words[0], Words: words[1:]}
	if len(by.Words) == 0 {
		by.Words = []string{message.UsualWay(by.Name, ip)}
	}
	if by.onlyPermits() {
		return []Announcer{{Kind: AnnounceARP}, by}
	}
	return []Announcer{by}
}

func (a Announcer) written() bool { return a.Pos != Pos{} }

// onlyPermits reports whether a cloud announcer moves nothing, and only lets ARP work.
func (a Announcer) onlyPermits() bool { return slices.Equal(a.Words, []string{"allowed_address_pair"}) }

// MovesByAPI reports whether a provider's API moves the address, which takes seconds.
func (a Announcer) MovesByAPI() bool { return a.Kind == AnnounceCloud && !a.onlyPermits() }

// A Delivery says what brings the traffic for an address to its owner.
type Delivery int

// The deliveries. The guard enforces the lease for all but ByProvider.
const (
	// ByOther is BGP, a probe, a command, nothing, or a mixture.
	ByOther Delivery = iota
	ByARP
	// ByCloud is a provider's API.
	ByCloud
	// ByProvider is that too, but every node answers, so the provider alone selects the machine.
	ByProvider
)

// ByAPI reports whether the delivery is ByCloud or ByProvider.
func (d Delivery) ByAPI() bool { return d == ByCloud || d == ByProvider }

// Delivery returns that of a cluster address. The arguments are those of Announcers.
func (x Index) Delivery(instance string, ip netip.Addr, dev string) Delivery {
	announcers := x.Announcers(instance, ip, dev)
	all := func(holds func(Announcer) bool) bool {
		return !slices.ContainsFunc(announcers, func(a Announcer) bool { return !holds(a) })
	}
	switch {
	case all(func(a Announcer) bool { return a.Kind == AnnounceARP || a.onlyPermits() }):
		return ByARP
	case !all(Announcer.MovesByAPI):
		return ByOther
	case all(x.file.leavesToProvider) && !x.speaksVRRP(instance) && !x.file.SelectsWriter():
		return ByProvider
	}
	return ByCloud
}

// Delivered returns the addresses of the instances that have one of the deliveries.
func (c *Config) Delivered(instances []state.Instance, by ...Delivery) (out []netip.Addr) {
	if !slices.Contains(by, ByARP) && c.OnlyARP() {
		return nil // without an index, which is costly for a thousand addresses
	}
	index := c.Index()
	for _, in := range instances {
		for _, a := range in.Addresses {
			if slices.Contains(by, index.Delivery(in.Name, a.Prefix.Addr(), a.Dev)) {
				out = append(out, a.Prefix.Addr())
			}
		}
	}
	return out
}

// UsesARP reports whether some address of the instances has the delivery ByARP.
func (c *Config) UsesARP(instances []state.Instance) bool {
	if c.OnlyARP() {
		return slices.ContainsFunc(instances, func(in state.Instance) bool { return len(in.Addresses) > 0 })
	}
	return len(c.Delivered(instances, ByARP)) > 0
}

// MovesSlowly reports whether a provider's API alone moves some address of the instances.
func (c *Config) MovesSlowly(instances []state.Instance) bool {
	return len(c.Delivered(instances, ByCloud, ByProvider)) > 0
}

// CloudTimeout returns the longest timeout among the clouds that move addresses of the instances, or 0.
func (c *Config) CloudTimeout(instances []state.Instance) (longest time.Duration) {
	index := c.Index()
	for _, in := range instances {
		for _, a := range in.Addresses {
			for _, by := range index.Announcers(in.Name, a.Prefix.Addr(), a.Dev) {
				if by.MovesByAPI() {
					longest = max(longest, c.CloudOf(by).Timeout)
				}
			}
		}
	}
	return longest
}

func (c *Config) leavesToProvider(by Announcer) bool {
	byDefault := FencingProvider
	if by.written() {
		byDefault = FencingFast
	}
	return cmp.Or(c.CloudOf(by).Fencing, byDefault) == FencingProvider
}

// AnnounceLine returns the first line with an announcer that takes the place of the cluster's cloud, or the zero Pos.
func (in *Instance) AnnounceLine() Pos {
	for _, a := range slices.Concat([]Address{{}}, in.Addresses) {
		for _, by := range in.AnnouncersOf(a) {
			if by.written() {
				return by.Pos
			}
		}
	}
	return Pos{}
}

// ByProviderUnasked returns the name of a provider that selects the machine for one of the instances by default,
// without a fencing line, or "".
func (c *Config) ByProviderUnasked(instances []state.Instance) string {
	provider, _, _ := strings.Cut(c.cluster.cloud, " ")
	if c.CloudOf(Announcer{Name: provider}).Fencing != "" || len(c.Delivered(instances, ByProvider)) == 0 {
		return ""
	}
	return provider
}

// Translated returns the addresses for which no packet arrives, because the provider rewrites the destination.
func (c *Config) Translated(instances []state.Instance) (out []netip.Addr) {
	if c.OnlyARP() {
		return nil
	}
	index := c.Index()
	for _, in := range instances {
		for _, a := range in.Addresses {
			ip := a.Prefix.Addr()
			arrives := func(by Announcer) bool {
				return !(message.Address{Address: ip, Words: by.Words}).Translated(c.CloudOf(by).Settings.Driver)
			}
			if !slices.ContainsFunc(index.Announcers(in.Name, ip, a.Dev), arrives) {
				out = append(out, ip)
			}
		}
	}
	return out
}

// OnlyByARP returns the addresses that only ARP moves. It omits link-local addresses, for which there is no other way.
func (c *Config) OnlyByARP(instances []state.Instance) []netip.Addr {
	return slices.DeleteFunc(c.Delivered(instances, ByARP), netip.Addr.IsLinkLocalUnicast)
}
