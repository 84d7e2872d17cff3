package guard

import (
	"net/netip"
	"strings"
	"testing"
)

// The first repair after "nft flush ruleset" restores the hooks, however large the table is. A user
// namespace may limit the receive buffer, so that the acknowledgements are lost.
func TestNFTRestoresManyGroups(t *testing.T) {
	for name, buffer := range map[string]int{"usual buffer": 0, "small buffer": 32 << 10} {
		t.Run(name, func(t *testing.T) {
			ns, g, b := openNFTGuard(t)
			addDevice(t, ns, "eth0")
			if err := g.Check(); err != nil {
				t.Fatal(err)
			}
			for group := range byte(64) {
				var addrs []netip.Addr
				for i := range byte(64) {
					addrs = append(addrs, netip.AddrFrom16([16]byte{0: 0xfd, 14: group, 15: i}))
				}
				if err := g.Arm(uint32(group), addrs); err != nil {
					t.Fatal(err)
				}
			}
			b.mu.Lock()
			defer b.mu.Unlock()
			if buffer > 0 {
				if err := b.socket.SetReadBuffer(buffer); err != nil {
					t.Fatal(err)
				}
			}
			run(t, ns, "nft", "flush", "ruleset")
			if err := b.restore("table missing"); err != nil {
				t.Error(err)
			}
			if out := run(t, ns, "nft", "list", "chains"); !strings.Contains(out, `hook egress device "eth0"`) || !strings.Contains(out, "gate_63") {
				t.Errorf("the table is incomplete:\n%.300s", out)
			}
		})
	}
}
