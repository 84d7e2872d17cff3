package config

import "net/netip"

// An Index finds a configuration's instances and addresses in constant time. Build one before a
// loop over the cluster's addresses, of which there may be thousands.
type Index struct {
	instances map[string]*Instance
	lines     map[addressKey][]*Address // a link-local address may be on several links
}

type addressKey struct {
	instance string
	ip       netip.Addr
}

// Index returns a new index of the configuration.
func (c *Config) Index() Index {
	x := Index{instances: c.InstancesByName(), lines: make(map[addressKey][]*Address)}
	for _, in := range c.Instances {
		for i := range in.Addresses {
			key := addressKey{in.Name, in.Addresses[i].Prefix.Addr()}
			x.lines[key] = append(x.lines[key], &in.Addresses[i])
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

// Instance returns the named instance, or nil.
func (x Index) Instance(name string) *Instance { return x.instances[name] }

// Announcers returns the announcers of a cluster address with interface dev, which may be empty. An
// instance that is not in the file is announced by ARP.
func (x Index) Announcers(instance string, ip netip.Addr, dev string) []Announcer {
	in := x.instances[instance]
	if in == nil {
		return []Announcer{{Kind: AnnounceARP}}
	}
	var line Address
	for i, a := range x.lines[addressKey{instance, ip}] {
		if i == 0 || a.Dev == dev {
			line = *a
		}
	}
	return in.AnnouncersOf(line)
}
