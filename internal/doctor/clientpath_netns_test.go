package doctor

import (
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestForwardingAndDefaultRoutesAreRead(t *testing.T) {
	h := netlab.ForTest(t, netlab.Options{Nodes: 1}).Node(0)
	forwards := func() (bool, error) {
		return MayServe([]netip.Addr{netip.MustParseAddr("10.99.0.100")}, []uint16{80}), nil
	}
	route4, route6 := func() (bool, error) { return HasDefaultRoute(false) }, func() (bool, error) { return HasDefaultRoute(true) }
	const pre, dnat = "iptables-nft -t nat -A PREROUTING ", " -j DNAT --to 10.99.0.11"
	for _, tt := range []struct {
		script string
		read   func() (bool, error)
		want   bool
	}{
		{"iptables-nft -t nat -A POSTROUTING -j MASQUERADE", forwards, false},
		{pre + "-i eth0 -d 10.99.0.100 -p tcp --dport 80" + dnat, forwards, true},
		{pre + "-p tcp --dport 25" + dnat, forwards, false},
		{pre + "-d 10.99.0.101" + dnat, forwards, false},
		{"nft 'table inet t { chain c { type nat hook prerouting priority 0; iif eth0 tcp dport 80 redirect to 8080; }; }'", forwards, true},
		{"ip route replace default via 10.99.0.1", route4, true},
		{"ip route del default", route4, false},
		{"ip -6 route replace default via fe80::1 dev eth0", route6, true},
		{"ip -6 route del default", route6, false},
	} {
		_, err := h.Exec(t.Context(), "sh", "-ec", "nft flush ruleset;"+tt.script)
		testutil.Must(t, err)
		testutil.Must(t, h.Do(func() error {
			got, err := tt.read()
			if got != tt.want {
				t.Errorf("after %s: %t", tt.script, got)
			}
			return err
		}))
	}
}

func TestPolicyRoutingHidesTheDefaultRoute(t *testing.T) {
	h := netlab.ForTest(t, netlab.Options{Nodes: 1}).Node(0)
	for _, tt := range []struct {
		script string
		six    bool
		want   error
	}{
		{"ip rule add from 10.99.0.100 lookup main; ip rule add from 192.0.2.1 prohibit", false, nil},
		{"ip route add default via 10.99.0.1 table 1000; ip rule add from 10.99.0.100 lookup 1000", false, ErrPolicyRouting},
		{"true", true, nil},
		{"ip -6 rule add from 2001:db8::/64 lookup 100", true, ErrPolicyRouting},
		{"seq -f 'rule add fwmark %g lookup 100' 1000 | ip -batch -", false, ErrPolicyRouting},
	} {
		_, err := h.Exec(t.Context(), "sh", "-ec", tt.script)
		testutil.Must(t, err)
		testutil.Must(t, h.Do(func() error {
			if has, err := HasDefaultRoute(tt.six); has || !errors.Is(err, tt.want) {
				t.Errorf("after %s: %t, %v", tt.script, has, err)
			}
			return nil
		}))
	}
}

func TestUntrackedProxyMayServe(t *testing.T) {
	h := netlab.ForTest(t, netlab.Options{Nodes: 1}).Node(0)
	for listens, want := range map[string]bool{"tcp4 :80": true, "tcp :80": true, "tcp6 :80": false, "tcp4 :22": false, "tcp4 127.0.0.1:80": false} {
		testutil.Must(t, h.Do(func() error {
			network, address, _ := strings.Cut(listens, " ")
			l, err := net.Listen(network, address)
			if err != nil {
				return err
			}
			if got := MayServe([]netip.Addr{netip.MustParseAddr("10.99.0.100")}, []uint16{80}); got != want {
				t.Errorf("with a listener on %s: %t", listens, got)
			}
			return l.Close()
		}))
	}
}

func TestLargeTablesAreJudgedExactly(t *testing.T) {
	h := netlab.ForTest(t, netlab.Options{Nodes: 1}).Node(0)
	testutil.Must(t, h.FillTables(t.Context(), netlab.Tables{Rules: 200, Blocked: 5000, Connections: 100}))
	service := netip.AddrPortFrom(netip.MustParseAddr("10.99.0.100"), 443)
	testutil.Must(t, h.AddAddr(service.Addr()))
	testutil.Must(t, h.Do(func() error {
		l, err := net.Listen("tcp", service.String())
		if err != nil {
			return err
		}
		defer l.Close()
		s := Subject{Local: netip.AddrPortFrom(h.Addr4(netlab.Front), 7355), VIPs: []VIP{{Prefix: netip.PrefixFrom(service.Addr(), 24)}}}
		for peer, blocked := range map[string]bool{"100.64.0.5:7355": true, "100.64.0.6:7355": false} {
			s.Peers = []netip.AddrPort{netip.MustParseAddrPort(peer)}
			if closed, err := ClosedPorts(s); err != nil || blocked != (len(closed) > 0) || blocked && !closed[0].Certain {
				t.Errorf("peer %s: %+v, %v", peer, closed, err)
			}
		}
		s.deadline = time.Now()
		f, err := gatherTables(s)
		if f.FilterError != errSlowRules.Error() || len(f.Interfaces) != 1 || len(f.Services) != 1 || f.Services[0] != service {
			t.Errorf("without time for the rules: %+v", f)
		}
		return err
	}))
}
