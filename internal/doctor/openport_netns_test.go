package doctor

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestPrintedCommandOpensThePortAlsoAfterABoot(t *testing.T) {
	h := netlab.ForTest(t, netlab.Options{Nodes: 1}).Node(0)
	const iptables = "*filter\n:INPUT DROP [0:0]\nCOMMIT\n"
	for name, tt := range map[string]struct{ file, rules, load, own, peer string }{
		"nftables":  {"/etc/nftables.conf", "table inet f { chain c { type filter hook input priority 0; policy drop; }; }", "nft -f", "10.99.0.11", "10.99.0.12"},
		"outgoing":  {"/etc/nftables.conf", "table ip f { chain c { type filter hook output priority 0; reject; }; }", "nft -f", "10.99.0.11", "10.99.0.12"},
		"iptables":  {"/etc/iptables/rules.v4", iptables, "iptables-restore", "10.99.0.11", "10.99.0.12"},
		"ip6tables": {"/etc/sysconfig/ip6tables", iptables, "ip6tables-restore", h.Addr6(netlab.Front).String(), "fd00::12"},
	} {
		t.Run(name, func(t *testing.T) {
			at := func(ip string) netip.AddrPort { return netip.AddrPortFrom(netip.MustParseAddr(ip), 7355) }
			s := Subject{Local: at(tt.own), Peers: []netip.AddrPort{at(tt.peer)}, saved: savedRules{root: t.TempDir()}}
			file := s.saved.root + tt.file
			testutil.Must(t, os.MkdirAll(filepath.Dir(file), 0o755))
			testutil.Must(t, os.WriteFile(file, []byte(tt.rules), 0o644))
			closedAfter := func(line string) (closed []Filter) {
				_, err := h.Exec(t.Context(), "sh", "-ec", line)
				testutil.Must(t, err)
				testutil.Must(t, h.Do(func() (err error) { closed, err = ClosedPorts(s); return err }))
				return closed
			}
			boot := "nft flush ruleset; " + tt.load + " " + file
			closed := closedAfter(boot)
			if len(closed) != 1 || !closed[0].Certain {
				t.Fatalf("%+v", closed)
			}
			_, command, _ := strings.Cut(closed[0].Fix, "run: ")
			closedAfter("iptables -N OF-ANOTHER-PROGRAM; ip6tables -N OF-ANOTHER-PROGRAM")
			defer func() {
				if saved, err := os.ReadFile(file); err != nil || strings.Contains(string(saved), "ANOTHER") {
					t.Errorf("the live rules were saved: %s, %v", saved, err)
				}
			}()
			for _, line := range []string{command, boot} {
				if left := closedAfter(line); len(left) > 0 {
					t.Errorf("after %s: %+v", line, left)
				}
			}
		})
	}
}
