package settings

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

func TestPageOnEachNodesOwnAddress(t *testing.T) {
	for _, c := range []struct{ set, advertised, want string }{
		{"node:7356", "192.0.2.11:7355", "192.0.2.11:7356"},
		{"node:7356", "[2001:db8::11]:7355", "[2001:db8::11]:7356"},
		{"node:7356", "", ""},
		{":7356", "192.0.2.11:7355", ":7356"},
		{"", "192.0.2.11:7355", ""},
	} {
		if got := (Node{state.Settings{StatusPage: c.set}, config.Default("lb1")}).PageAt(c.advertised); got != c.want {
			t.Errorf("with --status-page %s, PageAt(%q) = %q, want %q", c.set, c.advertised, got, c.want)
		}
	}
}

func TestPageOnANameOfTheLoopbackGetsAWarning(t *testing.T) {
	for _, c := range []struct {
		set, advertised string
		warns           bool
	}{
		{"node:7356", "localhost:7355", true},
		{"node:7356", "192.0.2.11:7355", false},
		{"node:7356", "127.0.0.2:7355", false},
		{"node:7356", "", false},
		{"localhost:7356", "localhost:7355", false},
		{":7356", "localhost:7355", false},
		{"", "localhost:7355", false},
	} {
		got := Node{state.Settings{StatusPage: c.set}, config.Default("lb1")}.PageWarnings("lb1", c.advertised)
		if warns := len(got) == 1 && strings.Contains(got[0], "lb1 serves the status page only on 127.0.0.1"); warns != c.warns || len(got) > 0 && !c.warns {
			t.Errorf("with --status-page %s, PageWarnings(%q) = %q; want a warning: %t", c.set, c.advertised, got, c.warns)
		}
	}
}

func TestDrainNamesTheTimeOfAStop(t *testing.T) {
	for drain, want := range map[Value[string]]string{
		{Is: "25s", Source: byDefault}: "a stop or an upgrade of raftvip drains for only 3.6s, unless you set --drain 25s",
		{Is: "25s", Source: bySet}:     "",
		{Is: "1h", Source: bySet}:      "a stop or an upgrade of raftvip drains for only 25s",
	} {
		if got := drainAtStop(drain); got != want {
			t.Errorf("drainAtStop(%+v) = %q, want %q", drain, got, want)
		}
	}
}
