package config_test

import (
	"fmt"
	"strings"
	"testing"
)

func TestLinkLocalAndUnnumberedNeighbors(t *testing.T) {
	block := func(name, neighbor, more string) string {
		return fmt.Sprintf("bgp %s {\nlocal_as 1\nneighbor %s {\nremote_as 2\n%s\n}\n}\n", name, neighbor, more)
	}
	for text, want := range map[string]string{
		block("a", "fe80::1%eth0", ""):                                          "neighbor fe80::1%eth0 {",
		block("a", "interface eth0", ""):                                        "neighbor interface eth0 {",
		block("a", "2001:db8::1%eth0", ""):                                      "neighbor 2001:db8::1%eth0: must be",
		block("a", "interface eth0", "multihop 2"):                              "multihop and source are not allowed",
		block("a", "10.0.0.1", "bfd {\n}") + block("b", "10.0.0.2", "bfd {\n}"): "bgp a uses BFD too",
	} {
		if got := strings.Join(understood(t, []byte(text)), "\n"); !strings.Contains(got, want) {
			t.Errorf("%s: want %q in\n%s", text, want, got)
		}
	}
}
