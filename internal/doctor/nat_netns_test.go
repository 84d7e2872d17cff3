package doctor

import (
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestNATConflictsAreNamedAndCured(t *testing.T) {
	h := netlab.ForTest(t, netlab.Options{Nodes: 1}).Node(0)
	const (
		post, pre = "iptables-nft -t nat -A POSTROUTING ", "iptables-nft -t nat -A PREROUTING "
		snat      = " -j SNAT --to 10.99.0.100"
	)
	nft := func(hook, rules string) string {
		return "nft 'table inet t { chain c { type nat hook " + hook + " priority 0; " + rules + "; }; }'"
	}
	for _, c := range []struct {
		rules      string
		six, alone bool
		want       []string
	}{
		{rules: post + "-o eth0" + snat, want: []string{"POSTROUTING, rule 1 changes the source of raftvip's TCP packets to 10.99.0.100"}},
		{rules: post + "-o eth0" + snat + " --persistent", alone: true, want: []string{"rule 1 changes"}},
		{rules: post + "-p tcp" + snat + ";" + post + "-j SNAT --to 10.99.0.99-10.99.0.101", want: []string{"rule 1 changes", "rule 2 changes"}},
		{rules: "iptables-nft -t nat -N OUT; iptables-nft -t nat -A OUT" + snat + ";" + post + "-j OUT", want: []string{"chain OUT, rule 1"}},
		{rules: post + "-m mark --mark 1" + snat, want: []string{"may change"}},
		{rules: post + "-s 172.16.0.0/12" + snat},
		{rules: post + "-o eth1" + snat},
		{rules: post + "! -d 10.99.0.0/24" + snat, alone: true},
		{rules: post + "-d 10.99.0.12 -j RETURN;" + post + snat},
		{rules: post + "-d 10.99.0.12 -j RETURN;" + post + snat, alone: true, want: []string{"may change"}},
		{rules: post + "-m addrtype ! --src-type LOCAL" + snat},
		{rules: post + "-j MASQUERADE;" + post + snat},
		{rules: post + "-j SNAT --to 10.99.0.11"},
		{rules: pre + "-i eth0 -j DNAT --to 172.16.0.2", want: []string{"PREROUTING, rule 1 changes the destination"}},
		{rules: pre + "-p udp --dport 5000:9000 -j DNAT --to 172.16.0.2", want: []string{"UDP packets to port 7355"}},
		{rules: pre + "-p tcp -m multiport ! --dports 22,80:90 -j REDIRECT --to 3128", want: []string{"destination"}},
		{rules: pre + "-p tcp -m multiport --dports 80,443 -j DNAT --to 172.16.0.2"},
		{rules: pre + "-d 10.99.0.100 -j DNAT --to 172.16.0.2"},
		{rules: "ip6tables-nft -t nat -A POSTROUTING -j SNAT --to fd00:99::100", six: true, want: []string{"fd00:99::100"}},
		{rules: nft("postrouting", "oifname eth0 snat ip to 10.99.0.100"), want: []string{"table inet t, chain c, rule 1 changes the source"}},
		{rules: nft("postrouting", "snat ip to 10.99.0.100; snat ip6 to fd00:99::100"), six: true, want: []string{"rule 2"}},
		{rules: nft("postrouting", "fib saddr type != local snat ip to 10.99.0.100")},
		{rules: nft("output", "meta l4proto tcp redirect to 15001"), want: []string{"destination"}},
		{rules: strings.Replace(nft("postrouting", "snat to 10.99.0.100"), "inet t", "ip nat", 1), want: []string{"table ip nat"}},
	} {
		s := Subject{VIPs: []VIP{{Prefix: netip.MustParsePrefix("10.99.0.100/24")}, {Prefix: netip.MustParsePrefix("fd00:99::100/64")}}}
		s.Local = netip.AddrPortFrom(h.Addr4(netlab.Front), 7355)
		if c.six {
			s.Local = netip.AddrPortFrom(h.Addr6(netlab.Front), 7355)
		}
		if !c.alone {
			s.Peers = []netip.AddrPort{netip.AddrPortFrom(s.Local.Addr().Next(), 7355)}
		}
		after := func(script string) (found []Problem) {
			_, err := h.Exec(t.Context(), "sh", "-ec", script)
			if err == nil {
				s.saved.root = t.TempDir() // the cure must not write to this machine's files
				err = h.Do(func() (err error) { found, err = NATConflicts(s); return err })
			}
			if err != nil {
				t.Fatalf("%s: %v", script, err)
			}
			return found
		}
		found := after("nft flush ruleset;" + c.rules)
		if !slices.EqualFunc(found, c.want, func(p Problem, want string) bool { return strings.Contains(p.Seen, want) }) {
			t.Errorf("%s: %+v, want %q", c.rules, found, c.want)
		} else if len(found) > 0 {
			_, cure, _ := strings.Cut(found[0].Do, ": ")
			if left := after(strings.Replace(cure, "tables ", "tables-nft ", 1)); len(left) > 0 {
				t.Errorf("%s: after %s: %+v", c.rules, cure, left)
			}
		}
	}
}

func TestSavedGuardIsNamedAndCured(t *testing.T) {
	const own = "table inet filter {\n}\n"
	files := []string{filepath.Join(t.TempDir(), "nftables.conf")}
	if err := os.WriteFile(files[0], []byte("table netdev raftvip_raftvip {\n\tchain c {\n\t}\n}\n"+own), 0o600); err != nil {
		t.Fatal(err)
	}
	found := savedGuards(files)
	if len(found) != 1 {
		t.Fatalf("found %+v", found)
	}
	left, err := exec.Command("sh", "-ec", found[0].Do+"; cat "+files[0]).Output()
	if err != nil || string(left) != own || len(savedGuards(files)) > 0 {
		t.Errorf("the cure leaves %q, %v", left, err)
	}
}

func TestKernelWithoutSocketDestructionIsNamed(t *testing.T) {
	for _, lacks := range []bool{false, true} {
		named := slices.ContainsFunc(judgeNode(Facts{NoSocketDestroy: lacks}), func(f Finding) bool { return strings.Contains(f.Seen, "INET_DIAG_DESTROY") })
		if named != lacks {
			t.Errorf("the kernel lacks it: %v; named: %v", lacks, named)
		}
	}
}
