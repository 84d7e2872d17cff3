package state

import (
	"cmp"
	"net/netip"
)

// An IPv6 link-local address is unique only on its link (RFC 4291 2.5.6), so the same address may
// be configured on several links.
const (
	// linkLocalLevel is the first feature level that allows this, with one owner for all links.
	linkLocalLevel = 4
	// linkOwnersLevel is the first feature level that allows a different owner for each link. From
	// this level on, every member's guard distinguishes the links.
	linkOwnersLevel = 5
)

func isLinkLocal(ip netip.Addr) bool { return ip.Is6() && ip.IsLinkLocalUnicast() }

// mayRepeat reports whether two instances may have the same address. Each instance must be reduced
// to that one address.
func (s *State) mayRepeat(a, b Instance) bool {
	return s.Level >= linkLocalLevel && isLinkLocal(a.Addresses[0].Prefix.Addr()) && linkOf(a) != linkOf(b) &&
		a.VRRP == "" && b.VRRP == "" && (cmp.Or(a.Group, DefaultGroup) == cmp.Or(b.Group, DefaultGroup) || s.mayHaveTwoOwners(a, b))
}

// mayHaveTwoOwners reports whether two such instances are certainly on different links. If only one
// of the addresses names an interface, the answer depends on each node's configuration.
func (s *State) mayHaveTwoOwners(a, b Instance) bool {
	return s.Level >= linkOwnersLevel && (a.Addresses[0].Dev == "") == (b.Addresses[0].Dev == "")
}

// linkOf names the link of an instance's only address. Without an explicit interface it uses the
// instance's name, because each node chooses its own interface for an instance.
func linkOf(in Instance) string { return linkName(in, in.Addresses[0]) }

func linkName(in Instance, a Address) string { return cmp.Or(a.Dev, "instance "+in.Name) }

// Key returns the key of an address in State.Holders. A link-local address has its link as the
// zone.
func (s *State) Key(in Instance, a Address) netip.Addr {
	ip := a.Prefix.Addr()
	if s.Level >= linkOwnersLevel && isLinkLocal(ip) {
		return ip.WithZone(linkName(in, a))
	}
	return ip
}

// keyHolders converts the keys of an older feature level to those that Key returns.
func (s *State) keyHolders(keys ...map[netip.Addr]string) {
	for ip, h := range s.Holders {
		if s.Level < linkOwnersLevel || !isLinkLocal(ip) || ip.Zone() != "" {
			continue
		}
		for _, named := range keys {
			for key := range named {
				if key.WithZone("") == ip {
					s.Holders[key] = h
					delete(s.Holders, ip)
				}
			}
		}
	}
}

// holderOf returns the holder for an address that is configured for group and has no holder under
// this key. If another group is releasing the same link-local address, that group stays the holder,
// because the link may only have been renamed.
func (s *State) holderOf(key netip.Addr, group string) Holder {
	out := Holder{Group: group}
	if !isLinkLocal(key) {
		return out
	}
	var by netip.Addr // the lowest key, so that all nodes choose the same holder
	for other, h := range s.Holders {
		if h.Leaving != 0 && h.Group != group && other.WithZone("") == key.WithZone("") && (!by.IsValid() || other.Less(by)) {
			by, out = other, h
		}
	}
	return out
}

// Occupied returns the instance whose addresses conflict with adding a to the given instance and
// group.
func (s *State) Occupied(instance, group string, a Address) (by string, occupied bool) {
	added := Instance{Name: instance, Group: group, Addresses: []Address{a}}
	for _, in := range s.Instances {
		if in.Name == instance {
			added.VRRP = in.VRRP
		}
	}
	for _, in := range s.Instances {
		for _, other := range in.Addresses {
			there := in
			there.Addresses = []Address{other}
			if other.Prefix.Addr() == a.Prefix.Addr() && !s.mayRepeat(there, added) {
				return in.Name, true
			}
		}
	}
	return "", false
}
