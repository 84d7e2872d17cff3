package netlab

import (
	"context"
	"fmt"
	"net/netip"
)

// SecurePort makes the switch drop a host's IPv4 packets on the front network, unless their source is the
// host's own address or the allowed one.
func (l *Lab) SecurePort(ctx context.Context, h *Host, allowed netip.Addr) error {
	_, err := l.sw.Exec(ctx, "nft", fmt.Sprintf("add table bridge security; add chain bridge security ports { type filter hook prerouting priority 0; };"+
		"add rule bridge security ports iif %d ip saddr != { %v, %v } drop", h.ports[Front], h.Addr4(Front), allowed))
	return err
}
