package lan

import (
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/net/bpf"
)

func TestFilterPassesOnlyTheAdvertisements(t *testing.T) {
	mac := make([]byte, 6)
	for _, a := range []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("2001:db8::1")} {
		// The virtual machine lacks the kernel's extensions. Zero is an untagged frame for this host.
		program := slices.Clone(filterOf(packetsOf(a)))
		for i, instruction := range program {
			if _, ok := instruction.(bpf.LoadExtension); ok {
				program[i] = bpf.LoadConstant{Dst: bpf.RegA}
			}
		}
		vm, err := bpf.NewVM(program)
		if err != nil {
			t.Fatal(err)
		}
		for name, tt := range map[string]struct {
			frame  []byte
			passes bool
		}{
			"a unicast":           {unicastFrame(mac, mac, a, a, nil), true},
			"through the gateway": {routedFrame(mac, mac, a, a, nil), true},
			"real VRRP":           {ipPacket{a, a, protoVRRP, vrrpHops}.frame(mac, mac, [6]byte{0x31, 51}, nil), false},
			"other UDP":           {ipPacket{a, a, protoUDP, 64}.frame(mac, mac, [6]byte{notVRRP, 0, 0, 53}, nil), false},
		} {
			if n, err := vm.Run(tt.frame); err != nil || (n > 0) != tt.passes {
				t.Errorf("%s to %v: %d bytes pass, %v", name, a, n, err)
			}
		}
	}
}
