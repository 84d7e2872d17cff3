package service

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

func TestRenamedInstanceKeepsItsNamedPorts(t *testing.T) {
	prefix := netip.MustParsePrefix("192.0.2.10/24")
	file := &config.Config{Instances: []*config.Instance{
		{Name: "WWW", Addresses: []config.Address{{Prefix: prefix}}, KnockPorts: []uint16{443}},
		{Name: "DB", KnockPorts: []uint16{5432}},
	}}
	if got := namedFor([]state.Instance{{Name: "WEB", Addresses: []state.Address{{Prefix: prefix}}}}, file); !slices.Equal(got, []uint16{443}) {
		t.Errorf("got %v, want only 443", got)
	}
}
