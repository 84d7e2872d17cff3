package vip

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// Ping sends ICMP echo requests (RFC 792, RFC 4443) to addr at each interval until ctx ends.
// Unlike Observe, it works across routers, but cannot tell which machine replied, so Holders stays
// empty. It needs CAP_NET_RAW.
func Ping(ctx context.Context, addr netip.Addr, interval time.Duration) (Observation, error) {
	network, any, protocol := "ip4:icmp", "0.0.0.0", unix.IPPROTO_ICMP
	var request, reply icmp.Type = ipv4.ICMPTypeEcho, ipv4.ICMPTypeEchoReply
	if addr.Is6() {
		network, any, protocol = "ip6:ipv6-icmp", "::", unix.IPPROTO_ICMPV6
		request, reply = ipv6.ICMPTypeEchoRequest, ipv6.ICMPTypeEchoReply
	}
	conn, err := icmp.ListenPacket(network, any)
	if err != nil {
		return Observation{}, fmt.Errorf("reach %s: %w", addr, err)
	}
	defer conn.Close()
	id := int(rand.Uint32N(1 << 16))
	w := newWatch(interval)
	buf := make([]byte, 2048)
	for ctx.Err() == nil {
		next := time.Now().Add(interval)
		m := icmp.Message{Type: request, Body: &icmp.Echo{ID: id, Seq: w.seen.Asked & 0xffff}}
		b, err := m.Marshal(nil)
		if err != nil {
			return w.seen, fmt.Errorf("reach %s: %w", addr, err)
		}
		// Without a route, as while it is withdrawn, there is no answer.
		_, err = conn.WriteTo(b, &net.IPAddr{IP: addr.AsSlice(), Zone: addr.Zone()})
		w.seen.Asked++
		if err := conn.SetReadDeadline(next); err != nil {
			return w.seen, fmt.Errorf("reach %s: %w", addr, err)
		}
		for err == nil {
			var n int
			if n, _, err = conn.ReadFrom(buf); err != nil {
				break
			}
			got, bad := icmp.ParseMessage(protocol, buf[:n])
			if bad != nil || got.Type != reply {
				continue
			}
			if e, ok := got.Body.(*icmp.Echo); ok && e.ID == id {
				w.answered()
			}
		}
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			time.Sleep(time.Until(next))
		}
	}
	return w.end(), nil
}
