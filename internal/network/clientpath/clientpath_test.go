package clientpath

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/service"
)

func TestOnlyLastingLossIsReported(t *testing.T) {
	always := func(one tally) []tally { return slices.Repeat([]tally{one}, keptLooks) }
	for name, tt := range map[string]struct {
		looks []tally
		want  int
	}{
		"a bad cable":    {always(tally{70, 49}), 30},
		"repaired":       {append(always(tally{70, 49}), always(tally{50, 50})[:3]...), 0},
		"slight loss":    {always(tally{52, 50}), 0},
		"UDP is blocked": {always(tally{3, 0}), 0},
		"a follower":     {always(tally{}), 0},
		"a partition":    {[]tally{{100, 20}, {9, 0}, {9, 0}, {9, 0}, {30, 20}}, 0},
		"late replies":   {slices.Repeat([]tally{{90, 50}, {50, 90}}, 3), 0},
	} {
		var m lossMeter
		for _, l := range tt.looks {
			m = m.step(uint64(m.total.sent+l.sent), uint64(m.total.answered+l.answered))
		}
		if got := m.percent(); got != tt.want {
			t.Errorf("%s: %d%%, want %d%%", name, got, tt.want)
		}
	}
}

func TestSocketsThatMissTheVirtualAddress(t *testing.T) {
	s := &state.State{Instances: []state.Instance{{Addresses: []state.Address{{Prefix: netip.MustParsePrefix("192.0.2.10/24")}}}}}
	for listens, want := range map[string]uint16{
		"192.0.2.1:5432":               5432,
		"[::]:80":                      80,
		"0.0.0.0:8404 192.0.2.1:443":   443,
		"0.0.0.0:80 192.0.2.1:8404":    0,
		"0.0.0.0:443 192.0.2.1:80":     0,
		"192.0.2.10:6443 192.0.2.1:80": 0,
		"192.0.2.1:53 192.0.2.1:8053":  0,
		"0.0.0.0:6443 192.0.2.1:80":    0, // statistics on the node's own port 80
		"192.0.2.1:9153":               0, // the metrics of a UDP service
		"192.0.2.1:8080":               0, // an application behind a proxy
		"127.0.0.1:2601 [::1]:2601":    0,
	} {
		var sockets []service.Port
		for text := range strings.FieldsSeq(listens) {
			at := netip.MustParseAddrPort(text)
			sockets = append(sockets, service.Port{Addr: at.Addr(), Number: at.Port()})
		}
		if got, _ := OffVirtual(sockets, &config.Config{}, s); got.Number != want {
			t.Errorf("%s: port %d, want %d", listens, got.Number, want)
		}
		for _, file := range []*config.Config{{VirtualServers: []config.Pos{{}}}, {Instances: []*config.Instance{{KnockPorts: []uint16{80}}}}} {
			if _, found := OffVirtual(sockets, file, s); found {
				t.Errorf("%s is reported with the file %+v", listens, file)
			}
		}
	}
}
