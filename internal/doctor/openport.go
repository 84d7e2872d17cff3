package doctor

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
)

// ClosedPorts returns this machine's rules that drop raftvip's port, or may, with the certain ones first.
// It uses the subject's Local and Peers.
func ClosedPorts(s Subject) (found []Filter, _ error) {
	interfaces, err := listInterfaces(s)
	if err != nil {
		return nil, err
	}
	packets := slices.DeleteFunc(questions(interfaces, s.Local, s.Peers), func(p packet) bool { return !p.port })
	err = withRules(s.deadline, func(rules ruleset) { found = rules.judge(packets, s.saved) })
	slices.SortStableFunc(found, func(a, b Filter) int { return bit(b.Certain) - bit(a.Certain) })
	return found, err
}

// Between returns a Subject with the Local and Peers that some HOST:PORT resolve to.
func Between(own string, peers ...string) (Subject, error) {
	var all []netip.AddrPort
	for _, address := range append([]string{own}, peers...) {
		at, err := net.ResolveTCPAddr("tcp", address)
		if err != nil {
			return Subject{}, err
		}
		all = append(all, netip.AddrPortFrom(at.AddrPort().Addr().Unmap(), at.AddrPort().Port()))
	}
	return Subject{Local: all[0], Peers: all[1:]}, nil
}

// Seen says what the rule does.
func (f Filter) Seen() string {
	if f.Certain {
		return f.Packet + " is dropped by " + f.Rule
	}
	return f.Packet + " may be dropped by " + f.Rule
}

// Do says how to open raftvip's port.
func (f Filter) Do() string { return cmp.Or(f.Fix, "allow raftvip's TCP port between the nodes") }

// Outgoing reports whether the packet is one that this node sends.
func (f Filter) Outgoing() bool { return strings.Contains(f.Packet, goingOut) }

const (
	openPort = "to open raftvip's port, "
	ufwAllow = openPort + "run: ufw allow "
)

// opening says how to let a packet and its UDP twin pass a base chain, with the tool that manages that chain.
// where names the rule that drops it.
func (r ruleset) opening(base *ruleChain, where string, p packet, saved savedRules) string {
	byUFW := r.sibling(base, "ufw-user-input") != nil || r.sibling(base, "ufw6-user-input") != nil
	switch {
	case base.Table.Name == "firewalld" && p.in:
		// A reload would close the ports that other programs have opened at run time.
		return fmt.Sprintf(openPort+`in a root shell, run: for p in "" --permanent; do firewall-cmd $p --zone=%s --add-port=%d/tcp --add-port=%[2]d/udp; done`, firewalldZone(where, p.iface), p.dport)
	case byUFW && strings.Contains(where, "-user-input"): // a plain "allow" would come after the operator's "deny"
		return fmt.Sprintf(openPort+"run: ufw prepend allow in on %s to any port %d", p.iface, p.dport)
	case byUFW && p.in:
		return fmt.Sprint(ufwAllow, p.dport)
	case byUFW:
		return fmt.Sprintf(openPort+"run: ufw prepend allow out on %s to any port %d", p.iface, p.dport)
	case base.ofIptables():
		return openPort + saved.insertIptables(base, fmt.Sprintf("--dport %d", p.dport))
	}
	return openPort + saved.insertNft(base, fmt.Sprintf("meta l4proto { tcp, udp } th dport %d", p.dport))
}

var zoneChain = regexp.MustCompile(`chain filter_IN_([\w-]+?)(_pre|_deny|_post)?,`)

// firewalldZone returns the zone of the chain that drops a packet, as a word of shell. A zone that is bound
// to the sender wins over that of the interface.
func firewalldZone(where, iface string) string {
	if m := zoneChain.FindStringSubmatch(where); m != nil && !strings.HasPrefix(m[1], "policy_") {
		return m[1]
	}
	return fmt.Sprintf(`"$(firewall-cmd --get-zone-of-interface=%s 2>/dev/null)"`, iface) // empty for the default zone
}

// ofIptables reports whether a base chain has the family and the kind of name that iptables-nft gives it.
func (c *ruleChain) ofIptables() bool {
	return strings.HasPrefix(familyName(c.Table.Family), "ip") && c.Name == strings.ToUpper(c.Name)
}

// LegacyOpening says how to open a port in iptables-legacy, whose rules cannot be read. It is "" if that is not in use.
func LegacyOpening(port string) string {
	if len(legacyTables()) == 0 {
		return ""
	}
	if text, err := os.ReadFile("/etc/ufw/ufw.conf"); err == nil && strings.Contains(string(text), "\nENABLED=yes") {
		return ufwAllow + port
	}
	return fmt.Sprintf("allow TCP and UDP port %s in iptables-legacy, and in its saved rules", port)
}
