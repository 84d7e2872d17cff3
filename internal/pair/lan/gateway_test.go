package lan

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/vip"
)

// A senderLog is a Network and its Socket. It records the sender address of each question.
type senderLog struct {
	Network
	Socket
	senders []string
}

func (n *senderLog) Listen(vip.Link, Kind, func()) (Socket, error) { return n, nil }

func (n *senderLog) Send(frame []byte) error {
	const arpLen = 28
	packet := frame[neighbor.EtherLen:]
	sender := netip.AddrFrom16([16]byte(packet[8:]))
	if len(packet) == arpLen {
		sender = netip.AddrFrom4([4]byte(packet[14:]))
	}
	n.senders = append(n.senders, sender.String())
	return nil
}

type memberAt struct {
	Node
	addr string
}

func (n memberAt) Advertise() string { return n.addr + ":7355" }

func (memberAt) LastKnownState() *state.State {
	return &state.State{Instances: []state.Instance{{Addresses: []state.Address{
		{Prefix: netip.MustParsePrefix("192.0.2.100/24")}, {Prefix: netip.MustParsePrefix("10.0.0.100/24")},
	}}}}
}

func TestQuestionToTheGatewayClaimsNoOtherMachinesAddress(t *testing.T) {
	const virtual, member, duplicate = "192.0.2.100", "203.0.113.1", "2001:db8::dad"
	link := func(name, prefixes string) vip.Link {
		l := vip.Link{Name: name, Running: true, MAC: []byte{2, 0, 0, 0, 0, 1}}
		for text := range strings.FieldsSeq(prefixes) {
			l.Addresses = append(l.Addresses, vip.KernelAddress{Prefix: netip.MustParsePrefix(text), DADFailed: strings.HasPrefix(text, duplicate)})
		}
		return l
	}
	for name, tt := range map[string]struct{ gateway, onLink, elsewhere, want string }{
		"in its subnet":          {"192.0.2.254", "198.51.100.1/24 192.0.2.1/24", "", "192.0.2.1"},
		"a /32":                  {"192.0.2.254", "fe80::2/64 192.0.2.100/24 192.0.2.1/32", "", "192.0.2.1"},
		"an unnumbered link":     {"192.0.2.254", "192.0.2.100/24", "172.17.0.1/16 203.0.113.1/32", member},
		"an inside LAN":          {"192.0.2.254", "192.0.2.100/24", "172.17.0.1/16 10.0.0.1/24", "10.0.0.1"},
		"only a virtual address": {"192.0.2.254", "192.0.2.100/24", "172.17.0.1/16", ""},
		"a link-local gateway":   {"fe80::1", "2001:db8::2/64 fe80::2/64", "", "fe80::2"},
		"another prefix":         {"2001:db8::1", "2001:db8:1::2/64 fe80::2/64", "", "fe80::2"},
		"no link-local address":  {"fe80::1", "169.254.0.2/16 2001:db8::2/64", "", "2001:db8::2"},
		"a duplicate address":    {"2001:db8::1", "2001:db8::dad/64 fe80::2/64", "", "fe80::2"},
		"no IPv6 address":        {"2001:db8::1", "192.0.2.1/24", "203.0.113.1/32", ""},
	} {
		var network senderLog
		w := newWire(&Config{
			Network: &network, Now: func() time.Duration { return 0 },
			Links:     func() []vip.Link { return []vip.Link{link("eth1", tt.elsewhere), link("eth0", tt.onLink)} },
			IsVirtual: func(a netip.Addr) bool { return a.String() == virtual },
			Node:      memberAt{addr: member},
		}, nil)
		err := w.askGateway(Gateway{Link: "eth0", Addr: netip.MustParseAddr(tt.gateway)}, nil)
		if got := strings.Join(network.senders, " "); got != tt.want || (err != nil) != (tt.want == "") {
			t.Errorf("%s: asked from %q (%v), want %q", name, got, err, tt.want)
		}
	}
}
