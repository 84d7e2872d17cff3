package config

import (
	"cmp"
	"net/netip"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// A cloudSlot is a place on a node where a provider puts a limited number of addresses.
type cloudSlot struct {
	what  string
	limit int
}

// slotOf returns the place that an address takes, or the zero value if it has no fixed limit.
func slotOf(driver string, words []string, a netip.Addr, dev string) cloudSlot {
	switch way := driver + " " + words[0]; {
	case way == "digitalocean reserved_ip" && a.Is4():
		return cloudSlot{"reserved IPv4 address on a droplet", 1}
	case way == "digitalocean reserved_ip":
		return cloudSlot{"reserved IPv6 address on a droplet", 1}
	case way == "aws elastic_ip":
		_, private := message.CutOption(words, "to")
		return cloudSlot{"elastic IP on " + cmp.Or(private, "the primary address behind "+dev), 1}
	case way == "azure nic_ip" && a.Is6():
		return cloudSlot{"IPv6 address on " + dev, 1}
	case way == "hetzner alias_ip":
		return cloudSlot{"alias IPs on " + dev, 5}
	case way == "openstack floating_ip":
		return cloudSlot{"floating IP of an external network on the port behind " + dev, 1}
	}
	return cloudSlot{}
}

// checkCloudLimits warns if one node could not hold the addresses of all instances, as it must when
// the others fail. A driver's preflight refuses them too, but counts another group only while it is on the node.
func (l *loader) checkCloudLimits() {
	drivers := make(map[string]string)
	for _, c := range l.cfg.Clouds {
		drivers[c.Settings.Name] = c.Settings.Driver
	}
	used := make(map[cloudSlot]int)
	for _, in := range l.instances {
		for _, a := range in.Addresses {
			for _, by := range in.AnnouncersOf(a) {
				if len(by.Words) == 0 {
					continue
				}
				slot := slotOf(drivers[by.Name], by.Words, a.Prefix.Addr(), cmp.Or(a.Dev, in.Interface))
				if used[slot]++; slot.limit > 0 && used[slot] > slot.limit {
					l.warnf(a.Pos, "virtual address %s: %s allows only %d %s; a node that owns the addresses above cannot get this one", a.Prefix, drivers[by.Name], slot.limit, slot.what)
				}
			}
		}
	}
}
