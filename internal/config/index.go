package config

import (
	"net/netip"
	"slices"
)

// An Index finds a configuration's instances and addresses in constant time. Build one before a
// loop over the cluster's addresses, of which there may be thousands.
type Index struct {
	file      *Config
	instances map[string]*Instance
	lines     map[addressKey][]*Address // a link-local address may be on several links
	byAddress map[netip.Addr]*Instance
}

type addressKey struct {
	instance string
	ip       netip.Addr
}

// Index returns a new index of the configuration.
func (c *Config) Index() Index {
	x := Index{file: c, instances: c.InstancesByName(), lines: make(map[addressKey][]*Address), byAddress: make(map[netip.Addr]*Instance)}
	for _, in := range c.Instances {
		for i := range in.Addresses {
			key := addressKey{in.Name, in.Addresses[i].Prefix.Addr()}
			x.lines[key] = append(x.lines[key], &in.Addresses[i])
			x.byAddress[key.ip] = in
		}
	}
	return x
}

// InstancesByName returns a new map of the instances.
func (c *Config) InstancesByName() map[string]*Instance {
	byName := make(map[string]*Instance, len(c.Instances))
	for _, in := range c.Instances {
		byName[in.Name] = in
	}
	return byName
}

// Instance returns the file's instance for an address of the cluster's named instance, or nil.
func (x Index) Instance(name string, ip netip.Addr) *Instance {
	if renamed := x.byAddress[ip]; x.instances[name] == nil && renamed != nil && renamed.isKnownBy(ip) {
		return renamed
	}
	return x.instances[name]
}

// Announcers returns the announcers of a cluster address with interface dev, which may be empty.
// Without an announce line in the file, that is the cluster's cloud or else ARP.
func (x Index) Announcers(instance string, ip netip.Addr, dev string) []Announcer {
	in := x.Instance(instance, ip)
	if in == nil {
		return x.file.impliedAnnouncers(ip)
	}
	var line Address
	for i, a := range x.lines[addressKey{in.Name, ip}] {
		if i == 0 || a.Dev == dev {
			line = *a
		}
	}
	filed := in.AnnouncersOf(line)
	if x.file.cluster.cloud == "" || !in.Shared() || slices.ContainsFunc(filed, Announcer.written) {
		return filed
	}
	return x.file.impliedAnnouncers(ip)
}

func (x Index) speaksVRRP(instance string) bool {
	in := x.instances[instance]
	return in != nil && in.VRRP != nil
}
