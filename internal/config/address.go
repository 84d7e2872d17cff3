package config

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/vipaddr"
)

// addresses reads a virtual_ipaddress or virtual_ipaddress_excluded block.
func (l *loader) addresses(n *syntax.Node, excluded bool) []Address {
	l.noMore(n, 0)
	var out []Address
	for _, line := range n.Block {
		l.seq++
		if line.HasBlock {
			l.errorf(line.Pos, "%s: no block in braces is allowed here; write one address per line", n.Keyword())
			continue
		}
		if a, ok := l.address(n.Keyword(), line); ok {
			a.Excluded = excluded
			out = append(out, a)
		}
	}
	return out
}

// addressWords are the words of an address line that have no effect, with the reasons.
var addressWords = map[string]string{
	"-nodad":   "duplicate address detection stays off: it would take a second, and the lease prevents duplicates",
	"nodad":    "duplicate address detection is off anyway",
	"autojoin": "it is for multicast addresses",
}

// effectiveWords are the others.
var effectiveWords = strings.Fields("dev brd broadcast scope label use_vmac peer home mngtmpaddr noprefixroute no_track preferred_lft track_group announce")

const addressAllowed = "must be an IPv4 or IPv6 unicast address, with /LENGTH if wanted"

// address reads one line: ADDRESS[/LENGTH] and options.
func (l *loader) address(block string, line *syntax.Node) (Address, bool) {
	words := line.Args()
	if len(words) > 0 && isAddress(words[0].Text) {
		l.errorf(line.Pos, "%s: second address %s on the line; write one address per line", block, shorten(words[0].Text))
		return Address{}, false
	}
	prefix, ok := l.vip(line.Pos, block, line.Keyword())
	a := Address{Pos: line.Pos, Prefix: prefix}
	for i := 0; i < len(words); i++ {
		word := words[i].Text
		if isAnnounce(words[i]) {
			var good bool
			a.Announcers, good = l.announcers(line.Pos, words[i:], nil)
			ok = ok && good
			break
		}
		// next returns the option's value.
		next := func(allowed string) (string, bool) {
			if i+1 == len(words) {
				l.errorf(line.Pos, "%s: %s: missing value; must be %s", block, word, allowed)
				ok = false
				return "", false
			}
			i++
			return words[i].Text, true
		}
		switch word {
		case "dev":
			if v, found := next("an interface name"); found {
				ok = l.interfaceName(line.Pos, block+": dev", v) && ok
				a.Dev = v
			}
		case "brd", "broadcast":
			if v, found := next("an IPv4 address, + or -"); found {
				ok = l.broadcast(line.Pos, block, v, prefix) && ok
				a.Brd = v
			}
		case "scope":
			if v, found := next(scopes); found {
				ok = l.scope(line.Pos, block, v) && ok
				a.Scope = v
				if prefix.Addr().Is6() {
					l.notef(line.Pos, "%s: scope: has no effect on IPv6 addresses, as in keepalived: it follows from the address", block)
				}
			}
		case "label":
			if v, found := next("a label of at most 15 bytes"); found && prefix.Addr().Is6() {
				l.warnf(line.Pos, "%s: label: IPv6 addresses have no label; it is ignored, as in keepalived", block)
			} else if found {
				ok = l.label(line.Pos, block, v) && ok
				a.Label = v
			}
		case "peer":
			if v, found := next(peerAllowed); found {
				ok = l.peer(line.Pos, block, v, &a) && ok
			}
		case "preferred_lft":
			if v, found := next(lifetimeAllowed); found {
				ok = l.preferredLifetime(line.Pos, block, v, &a) && ok
			}
		case "track_group":
			if v, found := next("the name of a track_group"); found {
				a.TrackGroup = v
			}
		case "use_vmac":
			var own []string
			for ; len(own) < 2 && i+1 < len(words) && !isAddressWord(words[i+1].Text); i++ {
				own = append(own, words[i+1].Text)
			}
			a.VMAC = l.useVMAC(line.Pos, own)
		default:
			if l.addressFlag(line.Pos, block, word, &a) {
				continue
			}
			if reason, known := addressWords[word]; known {
				l.warnf(line.Pos, "%s: %s", block, noEffectMessage(word, reason))
			} else if isAddress(word) {
				l.errorf(line.Pos, "%s: second address %s on the line; write one address per line", block, shorten(word))
				ok = false
			} else if meant := nearestAddressWord(word); meant != "" {
				// An error, because the misspelt option would be lost and the address could go to
				// the wrong interface.
				l.errorf(line.Pos, "%s: unknown word %s; did you mean %s?", block, quoteUnknown(word), meant)
				ok, i = false, i+1
			} else {
				l.warnf(line.Pos, "%s: unknown word %s; allowed after the address: %s", block, quoteUnknown(word), strings.Join(effectiveWords, ", "))
			}
		}
	}
	return a, ok
}

// isAddressWord tells whether a word has a meaning on an address line.
func isAddressWord(word string) bool {
	_, known := addressWords[word]
	return known || slices.Contains(effectiveWords, word)
}

// nearestAddressWord returns the word with an effect of which a word of an address line
// is a misspelling, or "".
func nearestAddressWord(word string) string {
	if lower := strings.ToLower(word); slices.Contains(effectiveWords, lower) {
		return lower
	}
	if best := nearest(word, append(slices.Collect(maps.Keys(addressWords)), effectiveWords...)); slices.Contains(effectiveWords, best) {
		return best
	}
	return ""
}

func isAddress(word string) bool {
	address, _, _ := strings.Cut(word, "/")
	_, err := netip.ParseAddr(address)
	return err == nil
}

// vip reads the address of a line.
func (l *loader) vip(pos Pos, block, s string) (netip.Prefix, bool) {
	bad := func(why string) (netip.Prefix, bool) {
		l.errorf(pos, "%s: %s: %s; %s", block, shorten(s), why, addressAllowed)
		return netip.Prefix{}, false
	}
	text, length, hasLength := strings.Cut(s, "/")
	addr, err := netip.ParseAddr(text)
	switch {
	case err != nil:
		return bad("not an IP address")
	case addr.Zone() != "": // a prefix cannot have a zone
		return bad("zone not allowed, use dev")
	case addr.IsUnspecified():
		l.errorf(pos, "%s: %s: not an address that a client can use; remove the line, and if it has dev, name that interface in track_interface", block, shorten(s))
		return netip.Prefix{}, false
	}
	// Report problems with the address itself before checking its length.
	if err := vipaddr.Check(netip.PrefixFrom(addr, addr.BitLen())); err != nil {
		return bad(err.Error())
	}
	bits := addr.BitLen()
	if hasLength {
		v, err := strconv.ParseUint(length, 10, 8)
		if err != nil || v < 1 || int(v) > addr.BitLen() || length[0] == '0' || length[0] == '+' {
			hint := ""
			if mask, err := netip.ParseAddr(length); err == nil && mask.Is4() {
				if ones, size := net.IPMask(mask.AsSlice()).Size(); size > 0 {
					hint = fmt.Sprintf(", here %d", ones)
				}
			}
			l.errorf(pos, "%s: %s: bad prefix length; must be between 1 and %d%s", block, shorten(s), addr.BitLen(), hint)
			return netip.Prefix{}, false
		}
		bits = int(v)
	}
	prefix := netip.PrefixFrom(addr, bits)
	if err := vipaddr.Check(prefix); err != nil {
		return bad(err.Error())
	}
	if bits < addr.BitLen()-1 && addr == prefix.Masked().Addr() {
		l.warnf(pos, "%s: %s: is the address of the network itself; is a host address meant?", block, s)
	}
	return prefix, true
}

func (l *loader) broadcast(pos Pos, block, s string, vip netip.Prefix) bool {
	if vip.IsValid() && vip.Addr().Is6() {
		l.errorf(pos, "%s: brd: IPv6 has no broadcast; allowed with IPv4 addresses only", block)
		return false
	}
	if addr, err := netip.ParseAddr(s); s != "+" && s != "-" && (err != nil || !addr.Is4()) {
		l.errorf(pos, "%s: brd %s: must be an IPv4 address, + or -", block, shorten(s))
		return false
	}
	return true
}

const scopes = "global, site, link, host, nowhere or a number between 0 and 255"

func (l *loader) scope(pos Pos, block, s string) bool {
	switch s {
	case "global", "site", "link", "host", "nowhere":
		return true
	}
	if _, err := strconv.ParseUint(s, 10, 8); err != nil {
		l.errorf(pos, "%s: scope %s: must be %s", block, shorten(s), scopes)
		return false
	}
	return true
}

func (l *loader) label(pos Pos, block, s string) bool {
	if s == "" || len(s) > 15 || strings.ContainsAny(s, " \t/") {
		l.errorf(pos, "%s: label %s: must be 1 to 15 bytes without blank or slash", block, shorten(s))
		return false
	}
	return true
}

// Short formats the address as keepalived does: a host address has no prefix length.
func (a Address) Short() string {
	if a.Prefix.IsSingleIP() {
		return a.Prefix.Addr().String()
	}
	return a.Prefix.String()
}

// withExcluded returns the addresses of virtual_ipaddress_excluded, or the others.
func withExcluded(all []Address, excluded bool) []Address {
	return slices.DeleteFunc(slices.Clone(all), func(a Address) bool { return a.Excluded != excluded })
}

// addressList declares a block of addresses. to has the excluded ones and the others.
func addressList(name string, to *[]Address, excluded bool) keyword {
	return lineList(name, withExcluded(*to, excluded), func(l *loader, n *syntax.Node) { *to = append(*to, l.addresses(n, excluded)...) },
		func(a Address) (string, Pos) { return a.text(), a.Pos })
}

func (a Address) text() string {
	text := a.Prefix.String()
	for _, w := range []struct{ keyword, value string }{{"dev", a.Dev}, {"brd", a.Brd}, {"scope", a.Scope}, {"label", a.Label}, {"track_group", a.TrackGroup}} {
		if w.value != "" {
			text += " " + w.keyword + " " + w.value
		}
	}
	text = joinWords(text, a.Options.String(), a.VMAC.text())
	for _, by := range a.Announcers { // the rest of a line is theirs
		text += " announce " + by.text()
	}
	return text
}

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
		a.Options.ManageTemporary = six && a.Prefix.Bits() == 64
		if six && !a.Options.ManageTemporary {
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
