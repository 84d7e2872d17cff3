package tcpconn

import (
	"net/netip"
	"testing"
)

func TestProbeComesFromAClientsPort(t *testing.T) {
	for _, to := range []string{"192.0.2.10", "2001:db8::10"} {
		flow, _ := parseSegment(Probe{Address: netip.MustParseAddr(to)}.frame()[etherSize:])
		if flow.Local.Port() < 1024 || flow.Remote.Addr().String() != to {
			t.Errorf("the probe for %s is %v", to, flow)
		}
	}
}
