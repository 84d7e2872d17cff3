package config

import (
	"net/netip"
	"strconv"
)

const (
	peerAllowed     = "an address of the same family, with /LENGTH if wanted"
	lifetimeAllowed = "a number of seconds or forever"
)

// peer reads the remote end of a point-to-point address. Its prefix length applies to both ends.
func (l *loader) peer(pos Pos, block, s string, a *Address) bool {
	peer, err := netip.ParsePrefix(s)
	if err != nil {
		addr, bad := netip.ParseAddr(s)
		err, peer = bad, netip.PrefixFrom(addr, addr.BitLen())
	}
	if err != nil || peer.Addr().Is4In6() || peer.Addr().Is4() != a.Prefix.Addr().Is4() || peer.Bits() < 1 || peer.Addr().IsUnspecified() {
		l.errorf(pos, "%s: peer %s: must be %s", block, shorten(s), peerAllowed)
		return false
	}
	if !a.Prefix.IsSingleIP() {
		l.warnf(pos, "%s: %s: a point-to-point address uses the prefix length of its peer, /%d", block, a.Prefix, peer.Bits())
		a.Prefix = netip.PrefixFrom(a.Prefix.Addr(), a.Prefix.Addr().BitLen())
	}
	a.Options.Peer = peer
	return true
}

// preferredLifetime reads preferred_lft: whether this node may send from an IPv6 address.
func (l *loader) preferredLifetime(pos Pos, block, s string, a *Address) bool {
	seconds, err := strconv.ParseUint(s, 10, 32)
	switch {
	case s != "forever" && err != nil:
		l.errorf(pos, "%s: preferred_lft %s: must be %s", block, shorten(s), lifetimeAllowed)
		return false
	case a.Prefix.Addr().Is4():
		l.warnf(pos, "%s: preferred_lft: has no effect on IPv4 addresses", block)
		return true
	case err == nil && seconds > 0:
		l.warnf(pos, "%s: preferred_lft %s: taken as forever, which is for as long as this node owns the address", block, s)
	}
	a.Options.Preferred = err != nil || seconds > 0
	a.Deprecated = !a.Options.Preferred
	return true
}

// addressFlag reads a word that has no value. It returns false for one that is none of these.
func (l *loader) addressFlag(pos Pos, block, word string, a *Address) bool {
	six := a.Prefix.Addr().Is6()
	switch word {
	case "noprefixroute":
		a.Options.NoPrefixRoute = true
	case "no_track":
		a.Options.NoTrack = true
	case "home":
		a.Options.Home = six
	case "mngtmpaddr":
		if a.Options.ManageTemporary = six && a.Prefix.Bits() == 64; six && !a.Options.ManageTemporary {
			l.warnf(pos, "%s: mngtmpaddr: has no effect on %s: the kernel makes temporary addresses of a /64 only", block, a.Prefix)
		}
	default:
		return false
	}
	if !six && (word == "home" || word == "mngtmpaddr") {
		l.warnf(pos, "%s: %s: has no effect on IPv4 addresses", block, word)
	}
	return true
}
