package clientpath

import (
	"slices"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
)

// A detouredCluster reaches every member at one address.
type detouredCluster struct {
	Cluster
	at string
}

func (c *detouredCluster) Detour(string) string { return c.at }

func TestOnlyALastingDetourIsReported(t *testing.T) {
	const old, next, outer = "192.0.2.2:7355", "198.51.100.2:7355", "203.0.113.2:7355"
	cluster := new(detouredCluster)
	w := Watcher{Config: Config{Self: "a", Cluster: cluster}}
	for i, look := range []struct {
		advertised, at string
		want           []Detour
	}{
		{old, "", nil}, {next, old, nil}, {next, old, nil}, {next, old, []Detour{{"b", old, true}}},
		{next, "", nil}, {next, outer, nil}, {next, outer, nil}, {next, outer, []Detour{{"b", outer, false}}},
	} {
		cluster.at = look.at
		s := &state.State{Nodes: map[string]state.NodeRecord{"a": {ID: "a"}, "b": {ID: "b", Address: look.advertised}}}
		if got := w.detours(s); !slices.Equal(got, look.want) {
			t.Errorf("look %d: detours = %+v, want %+v", i, got, look.want)
		}
	}
}

func TestDetourBetweenOwnAddressesIsUntranslated(t *testing.T) {
	const first, second, outer = "192.0.2.1:7355", "198.51.100.1:7355", "203.0.113.1:7355"
	for _, c := range []struct {
		advertised, at string
		want           bool
	}{{first, second, true}, {outer, first, false}, {first, outer, false}} {
		w := Watcher{Config: Config{
			Self: "a", IsOwn: func(address string) bool { return address != outer },
			Reports: func() []Report { return []Report{{Detours: []Detour{{Node: "a", At: c.at}}}} },
		}}
		if got := w.untranslated(&state.State{Nodes: map[string]state.NodeRecord{"a": {Address: c.advertised}}}); got != c.want {
			t.Errorf("advertised %s, reached at %s: untranslated = %v, want %v", c.advertised, c.at, got, c.want)
		}
	}
}
