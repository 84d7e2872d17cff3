package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

func TestDifferencesBetweenNodesFilesAreReported(t *testing.T) {
	instance := func(name, lines, address string) string {
		return "vrrp_instance " + name + " {\ninterface eth0\nvirtual_router_id 1\n" + lines + "\nvirtual_ipaddress {\n" + address + "\n}\n}\n"
	}
	const scripts = "vrrp_script lb {\nscript pgrep\nweight 2\n}\nvrrp_script web {\nscript pgrep\nweight -20\n}\n"
	const peers = "raft {\npeers a b c\n}\n"
	const tracked = "\ntrack_script {\nlb\n}"
	tor := func(as int) string {
		return fmt.Sprintf("bgp tor {\nlocal_as %d\nneighbor 10.0.0.9 {\nremote_as 65000\n}\n}\n", as)
	}
	tests := []struct {
		name  string
		files []string
		want  []string // the beginning of each line
	}{
		{"nothing to say", []string{peers + instance("V", "priority 101", "10.0.0.1"), peers + instance("V", "priority 100", "10.0.0.1")}, nil},
		{"weights that never move it", []string{
			scripts + peers + instance("V", "priority 110"+tracked, "10.0.0.1"), scripts + peers + instance("V", "priority 100"+tracked, "10.0.0.1"),
		}, []string{"vrrp_instance V: f0 is ahead of f1 by 10, at least as much as all its weights together: the address never moves for a failed check (lb (2))"}},
		{"one weight that does not", []string{
			scripts + peers + instance("V", "priority 110\ntrack_script {\nlb\nweb\n}", "10.0.0.1"), scripts + peers + instance("V", "priority 100"+tracked, "10.0.0.1"),
		}, []string{"vrrp_instance V: f0 is ahead of f1 by 10: the failure of lb (2) alone never moves the address"}},
		{"a fault always moves it", []string{
			scripts + peers + instance("V", "priority 200\ntrack_script {\nlb weight 0\n}", "10.0.0.1"), scripts + peers + instance("V", "priority 100", "10.0.0.1"),
		}, nil},
		{"opposite owners", []string{
			peers + instance("A", "priority 101", "10.0.0.1") + instance("B", "priority 100", "10.0.0.2"), peers + instance("A", "priority 100", "10.0.0.1") + instance("B", "priority 101", "10.0.0.2"),
		}, []string{"vrrp_instance A is wanted on f0 and B on f1, but with ownership together all have one owner: the current owner, as the priorities add up to 201 on f0 and f1; write ownership separate"}},
		{"opposite owners, and one is ahead", []string{
			peers + instance("A", "priority 101", "10.0.0.1") + instance("B", "priority 50", "10.0.0.2"), peers + instance("A", "priority 100", "10.0.0.1") + instance("B", "priority 101", "10.0.0.2"),
		}, []string{"vrrp_instance A is wanted on f0 and B on f1, but with ownership together all have one owner: f1, where the priorities add up to 201, and to 151 on f0"}},
		{"opposite owners apart", []string{
			"raft {\npeers a b c\nownership separate\n}\n" + instance("A", "priority 101", "10.0.0.1") + instance("B", "priority 100", "10.0.0.2"),
			"raft {\npeers a b c\nownership separate\n}\n" + instance("A", "priority 100", "10.0.0.1") + instance("B", "priority 101", "10.0.0.2"),
		}, nil},
		{"lists, numbers and names", []string{
			"raft {\nnode_id x\npeers a b c\n}\n" + instance("V", "priority 101", "10.0.0.1\n10.0.0.3"), "raft {\nnode_id x\npeers a b c\n}\n" + instance("V", "priority 101\nvirtual_router_id 2", "10.0.0.1\n10.0.0.4"),
		}, []string{
			"f0 and f1 have the same node_id x", "vrrp_instance V: the addresses differ, and a cluster has one list: 10.0.0.3 only in f0, 10.0.0.4 only in f1",
			"vrrp_instance V: virtual_router_id is 1 in f0 and 2 in f1", "vrrp_instance V: priority 101 in both f0 and f1",
		}},
		{"VRRP's words", []string{
			instance("V", "vrrp only\npriority 101\nadvert_int 1\nauthentication {\nauth_type PASS\nauth_pass secret1\n}", "10.0.0.1"),
			instance("V", "vrrp only\npriority 100\nadvert_int 2\nauthentication {\nauth_type PASS\nauth_pass secret2\n}", "10.0.0.1"),
		}, []string{"vrrp_instance V: advert_int is 1 in f0 and 2 in f1", "vrrp_instance V: the passwords of authentication differ"}},
		{"routes of one", []string{
			peers + instance("V", "priority 101\nvirtual_routes {\nblackhole 10.1.0.0/16\n}", "10.0.0.1"), peers + instance("V", "priority 100", "10.0.0.1"),
		}, []string{"vrrp_instance V: virtual_routes has 1 lines in f0 and 0 in f1"}},
		{"two autonomous systems", []string{
			peers + tor(65001) + instance("V", "priority 101\nannounce bgp tor", "10.0.0.1"), peers + tor(65002) + instance("V", "priority 100\nannounce bgp tor", "10.0.0.1"),
		}, []string{"bgp tor: local_as is 65002 in f1 and 65001 before"}},
		{"two files say nothing of the number of voters", []string{instance("V", "priority 101", "10.0.0.1"), instance("V", "priority 100", "10.0.0.1")}, nil},
		{"an instance of one", []string{peers + instance("V", "", "10.0.0.1"), peers}, []string{"vrrp_instance V: only in f0"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var nodes []config.NodeFile
			for i, text := range tt.files {
				nodes = append(nodes, config.NodeFile{Name: "f" + string(rune('0'+i)), Config: load(t, text, machine())})
			}
			got := config.Compare(nodes)
			if strings.Contains(strings.Join(got, "\n"), "secret") {
				t.Error("a password is shown")
			}
			if len(got) != len(tt.want) {
				t.Fatalf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(tt.want, "\n"))
			}
			for i, want := range tt.want {
				if !strings.HasPrefix(got[i], want) {
					t.Errorf("got %q, want %q", got[i], want)
				}
			}
		})
	}
}
