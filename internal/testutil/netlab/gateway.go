package netlab

import "context"

// RouteVia makes a host on the front network the IPv4 default gateway of all nodes. The host
// answers ARP, and forwards nothing.
func (l *Lab) RouteVia(ctx context.Context, gateway *Host) error {
	for _, h := range l.Nodes() {
		if _, err := h.Exec(ctx, "ip", "route", "replace", "default", "via", gateway.Addr4(Front).String()); err != nil {
			return err
		}
	}
	return nil
}
