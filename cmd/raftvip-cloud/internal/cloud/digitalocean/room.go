package digitalocean

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/digitalocean/godo"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// checkRoom refuses an address if this droplet has, or would get, another reserved IP of its family.
func (p *Provider) checkRoom(ctx context.Context, self int, all, beside []message.Address) error {
	for i, a := range all {
		others, err := p.assigned(ctx, self, a.Address.Is6())
		if err != nil {
			return fault("list reserved IPs", err)
		}
		for _, earlier := range slices.Concat(beside, all[:i]) {
			others = append(others, earlier.Address)
		}
		for _, other := range others {
			if other != a.Address && other.Is6() == a.Address.Is6() {
				return cloud.Fault("assign reserved IP "+a.Address.String(), fmt.Errorf("a droplet can have only one of a family, and this droplet has or would get %s", other), message.Config)
			}
		}
	}
	return nil
}

// assigned returns a droplet's reserved IPs of one family.
func (p *Provider) assigned(ctx context.Context, droplet int, ipv6 bool) (found []netip.Addr, err error) {
	see := func(ip string, holder *godo.Droplet) {
		if a, err := netip.ParseAddr(ip); err == nil && holder != nil && holder.ID == droplet {
			found = append(found, a)
		}
	}
	for page := (godo.ListOptions{Page: 1, PerPage: 200}); ; page.Page++ {
		var four []godo.ReservedIP
		var six []godo.ReservedIPV6
		if ipv6 {
			six, _, err = p.api.ReservedIPV6s.List(ctx, &page)
		} else {
			four, _, err = p.api.ReservedIPs.List(ctx, &page)
		}
		for _, r := range four {
			see(r.IP, r.Droplet)
		}
		for _, r := range six {
			see(r.IP, r.Droplet)
		}
		if len(four)+len(six) < page.PerPage {
			return found, err
		}
	}
}
