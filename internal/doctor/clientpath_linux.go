package doctor

import (
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/tcpport"
)

// maxForwardTests limits the addresses that are followed through the rules.
const maxForwardTests = 16

// MayServe reports whether a listener or a NAT rule may take a client's TCP connection to one of the addresses
// and ports. It is also true if they cannot be read.
func MayServe(to []netip.Addr, ports []uint16) (may bool) {
	listeners, err := listListeners()
	if err == nil {
		err = withRules(time.Time{}, func(rules ruleset) { may = mayServe(rules, listeners, to, ports) })
	}
	return may || err != nil
}

func mayServe(rules ruleset, listeners []tcpport.Listener, to []netip.Addr, ports []uint16) bool {
	takesClients := func(l tcpport.Listener) bool {
		return slices.Contains(ports, l.Addr.Port()) && slices.ContainsFunc(to, l.Accepts)
	}
	isNAT := func(table string) bool { return strings.HasSuffix(table, " nat") }
	if slices.ContainsFunc(listeners, takesClients) || slices.ContainsFunc(legacyTables(), isNAT) {
		return true
	}
	for _, ip := range to[:min(len(to), maxForwardTests)] {
		for _, port := range ports {
			p := packet{proto: unix.IPPROTO_TCP, in: true, dst: ip, dport: port}
			if len(rules.translations(p, func(t translation) bool { return !t.source })) > 0 {
				return true
			}
		}
	}
	return false
}
