//go:build nightly

package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestRecipeHAProxyInPageAndHistory demands that both say what happened to the service. The pair also has an IPv6
// address, and a port that the firewall forwards.
func TestRecipeHAProxyInPageAndHistory(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const file = `raft {\n metrics_listen :7356\n heartbeat_timeout 1s\n}\n` +
		`vrrp_instance V {\n virtual_ipaddress {\n 192.0.2.10/24\n 2001:db8::10/64\n }\n knock_ports 8000 8001\n}\n`
	const forward = `nft 'table inet published { chain c { type nat hook prerouting priority -100; tcp dport 8000 redirect to :80; }; }'`
	r := haproxyRecipe()
	r.edit = func(_ *site, command string) string {
		return strings.NewReplacer(
			"bind 192.0.2.10:80", "bind :::80 v4v6",
			"--vip 192.0.2.10/24 ", "",
			"systemctl enable haproxy", "printf '"+file+"' >"+ownFile+" && "+forward+" && systemctl enable haproxy",
		).Replace(command)
	}
	s := newSite(t, r, byRaftvip)
	lb1, lb2 := s.pair[0], s.pair[1]
	b := startBrowser(t, s.lab)
	b.open(&Node{Name: lb1.Name, Host: lb1.Host})
	bothSay := func(text string) {
		t.Helper()
		s.prints(lb1, "raftvip history", text)
		b.shows("#history", text)
	}
	bothSay("haproxy was restarted")
	b.shows("#nodes", "service haproxy", "port 8000", "answers lb1", "answers lb2", "not verified")
	b.shows("#tiebreak", "survives the loss")
	s.prints(lb1, "raftvip doctor || true", "port 8001 is not verified: it has never answered; connections are refused")

	for rule, text := range map[string]string{
		"ct original proto-dst 8000":                 "port 8000",
		"meta nfproto ipv6 ct original proto-dst 80": "port 80 of 2001:db8::10",
	} {
		undo := s.filter(lb2, "input", "meta l4proto tcp "+rule+" drop")
		b.shows("#nodes", "closed to lb1")
		s.noticed(lb1, "degraded: lb2 has 192.0.2.10 and 2001:db8::10, but clients may be unserved: "+text) // the other port answers
		b.look("port", "light", 1100)
		undo()
		s.awaitWhole()
	}

	undo := s.filter(lb2, "input", dropNewWebClients)
	bothSay("outage: port 80")
	undo()
	s.awaitWhole()

	s.first = lb2
	s.crashService()
	bothSay("haproxy crashed")
	s.awaitWhole()
	s.run(lb1, "systemctl stop haproxy")
	bothSay("haproxy was stopped")
	s.run(lb1, "systemctl start haproxy")
	s.awaitWhole()
	time.Sleep(2 * operatorsPause) // or the moves count as a loop
	must(t, lb2.Shutdown(s.ctx))
	bothSay("haproxy went down with its machine")
	b.shows("#tiebreak", "lb2 is missing")
	t.Log(s.run(lb1, "raftvip history; raftvip status --verbose || true"))
}
