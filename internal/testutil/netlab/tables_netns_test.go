package netlab

import (
	"strings"
	"testing"
)

func TestFilledTablesHaveTheirSizes(t *testing.T) {
	h := ForTest(t, Options{Nodes: 1}).Node(0)
	if err := h.FillTables(t.Context(), Tables{Rules: 80, Blocked: 300, Connections: 4100}); err != nil {
		t.Fatal(err)
	}
	for count, want := range map[string]string{
		"iptables-nft-save -t nat | grep -c default/service":              "80",
		`nft list set inet blocklist blocked | grep -o '100\.64' | wc -l`: "300",
		"ss -Htn state established | wc -l":                               "4100",
		"cat /proc/sys/net/netfilter/nf_conntrack_count":                  "4100",
	} {
		if got, err := h.Exec(t.Context(), "sh", "-c", count); err != nil || strings.TrimSpace(got) != want {
			t.Errorf("%s: %q, want %s: %v", count, got, want, err)
		}
	}
}
