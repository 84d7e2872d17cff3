package route

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/iproute"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestItemsPassBetweenKeepalivedAndRaftvip(t *testing.T) {
	n, ip := inNamespace(t)
	all := func() string { return ip("-N route") + ip("-N -6 route") + ip("-N rule") }
	var items []Item
	for _, line := range []string{"10.1.0.0/24 via 10.0.0.2 dev v0", "fd01::/64 via fd00::2 dev v0", "add 10.2.0.0/24 via 10.0.0.2 dev v0"} {
		ip("route add " + strings.TrimPrefix(line, "add ") + " proto 18")
		r, _, err := iproute.ParseRoute(strings.Fields(line), nil)
		testutil.Must(t, err)
		items = append(items, Item{Route: &r})
	}
	const rule = "from 10.1.0.0/24 table 7 priority 77"
	ip("rule add " + rule + " protocol 18")
	r, _, err := iproute.ParseRule(strings.Fields(rule), nil)
	testutil.Must(t, err)
	items = append(items, Item{Rule: &r})

	before := all()
	for _, i := range items {
		testutil.Must(t, n.Adopt(i))
	}
	if got, want := all(), strings.ReplaceAll(before, "proto 18", "proto 118"); got != want || got == before {
		t.Errorf("after Adopt, the kernel has\n%s\nwant\n%s", got, want)
	}
	ip("route prepend 10.1.0.0/24 via 10.0.0.2 dev v0 proto 18") // a new master adds what it can
	for _, i := range items {
		testutil.Must(t, n.Abandon(i))
	}
	if got := all(); got != before {
		t.Errorf("after Abandon, the kernel has\n%s\nwant\n%s", got, before)
	}
}
