package lan

import (
	"bytes"
	"net/netip"
	"testing"
)

func TestStationsBelongToOnePeer(t *testing.T) {
	front := Station{"02:00:00:00:00:01", netip.MustParseAddr("192.0.2.1")}
	back := Station{"02:00:00:00:00:02", netip.MustParseAddr("198.51.100.1")}
	saved := stations{Node: "b", ByLink: map[string]Station{"eth0": front}}
	for name, tt := range map[string]struct {
		node, link string
		told       Station
		onEth0     Station
		unsaved    bool
	}{
		"the same again":     {"b", "eth0", front, front, false},
		"no station":         {"b", "eth0", Station{}, front, false},
		"a new address":      {"b", "eth0", back, back, true},
		"a second link":      {"b", "eth1", back, front, true},
		"a replaced machine": {"c", "eth1", back, Station{}, true},
	} {
		if got := saved.with(tt.node, tt.link, tt.told); got.of(tt.node, "eth0") != tt.onEth0 || got.unsaved != tt.unsaved {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestFramesShowTheirPath(t *testing.T) {
	mac, sent := make([]byte, 6), []byte("payload")
	for _, addr := range []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")} {
		for want, frame := range map[path][]byte{
			byUnicast: unicastFrame(mac, mac, addr, addr.Next(), sent),
			byGateway: routedFrame(mac, mac, addr, addr.Next(), sent),
		} {
			if got, via := unwrap(frame, packetsOf(addr)); !bytes.Equal(got, sent) || via != want {
				t.Errorf("%v: %q by path %d, want path %d", addr, got, via, want)
			}
			if got, _ := unwrap(frame[:20], packetsOf(addr)); got != nil {
				t.Errorf("%v: a short frame has %q", addr, got)
			}
		}
	}
}
