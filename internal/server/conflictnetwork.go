package server

import (
	"context"
	"maps"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// excuseNetwork tests each new claimant until ctx ends. One that answers for any address is the network itself,
// which has replied to this node's own probe.
func (c *ConflictDetector) excuseNetwork(ctx context.Context) {
	for {
		select {
		case s := <-c.suspects:
			if answersAll(ctx, c.host, s.link, s.Addr, s.MAC) {
				c.forget(s.MAC.String())
			}
		case <-ctx.Done():
			return
		}
	}
}

// forget drops the claims of the network's hardware address, and ignores further ones.
func (c *ConflictDetector) forget(mac string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	r := &c.virtualIPs
	maps.DeleteFunc(r.seen, func(by claimant, _ *conflict) bool { return by.mac == mac })
	r.network, r.reported = mac, r.recent(boottime.Now())
}
