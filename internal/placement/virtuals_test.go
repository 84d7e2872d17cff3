package placement

import (
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

func TestVirtualsFollowTheFileAndTheState(t *testing.T) {
	p := netip.MustParsePrefix("192.0.2.10/24")
	empty := &config.Config{}
	file := &config.Config{Instances: []*config.Instance{{Addresses: []config.Address{{Prefix: p}}}}}
	cluster := &state.State{Instances: []state.Instance{{Addresses: []state.Address{{Prefix: p}}}}}
	var v Virtuals
	for i, c := range []struct {
		file  *config.Config
		state *state.State
		want  bool
	}{{empty, nil, false}, {file, nil, true}, {empty, nil, false}, {empty, cluster, true}, {empty, &state.State{}, false}} {
		if got := v.Has(p.Addr(), c.file, c.state); got != c.want {
			t.Errorf("step %d: Has(%v) = %v, want %v", i, p.Addr(), got, c.want)
		}
	}
}
