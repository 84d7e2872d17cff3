package gcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// Routes can only be created and deleted, not changed. Each epoch therefore creates its own route
// before it deletes the others, and a newer epoch's route is preferred. A route that an old owner
// creates late does no harm, and deleting by name never hits a route of a later epoch.

// worst is the priority of epoch 0. Later epochs count down to 5001 and then wrap around. After the
// wrap, the new route takes effect only once the old one is deleted.
const worst = 65000

func priority(epoch uint64) int { return worst - int(epoch%60000) }

// prefix begins the names of the routes to an address that are raftvip's.
func prefix(a netip.Addr) string {
	return "raftvip-" + strings.NewReplacer(".", "-", ":", "-").Replace(a.StringExpanded()) + "-"
}

func (r route) leadsTo(m machine) bool { return strings.HasSuffix(r.Instance, "/"+m.path()) }

// in is the project of the network.
func (p *Provider) in(m machine) string {
	return "projects/" + cmp.Or(p.project, m.project) + "/global/"
}

// findRoutes returns the preferred route to the address, or the zero value, and all routes to it.
func (p *Provider) findRoutes(ctx context.Context, m machine, r routed) (best route, all []route, err error) {
	destination := netip.PrefixFrom(r.address, r.address.BitLen()).String()
	query := url.Values{"filter": {`destRange="` + destination + `"`}}
	var list struct{ Items []route }
	if err := p.call(ctx, "look for routes to "+r.address.String(), http.MethodGet, p.in(m)+"routes?"+query.Encode(), nil, &list); err != nil {
		return best, nil, err
	}
	all = slices.DeleteFunc(list.Items, func(i route) bool { return i.Destination != destination || last(i.Network) != r.network })
	if len(all) == 0 {
		return best, nil, nil
	}
	return slices.MinFunc(all, func(a, b route) int { return cmp.Compare(a.Priority, b.Priority) }), all, nil
}

// takeRoute makes a route to this machine, and then deletes those of other epochs.
func (p *Provider) takeRoute(ctx context.Context, m machine, r routed) (changed bool, err error) {
	best, all, err := p.findRoutes(ctx, m, r)
	if err != nil {
		return false, err
	}
	keep := best.Name
	if !best.leadsTo(m) {
		if keep, err = p.makeRoute(ctx, m, r, best, all); err != nil {
			return false, err
		}
		changed = true
	}
	for _, old := range all {
		if old.Name == keep || !strings.HasPrefix(old.Name, prefix(r.address)) {
			continue
		}
		if err := p.deleteRoute(ctx, m, old.Name); err != nil {
			return changed, err
		}
		changed = true
	}
	return changed, nil
}

func (p *Provider) deleteRoute(ctx context.Context, m machine, name string) error {
	return p.change(ctx, "delete route "+name, http.MethodDelete, p.in(m)+"routes/"+name, nil)
}

// makeRoute makes the route of this epoch, and returns its name.
func (p *Provider) makeRoute(ctx context.Context, m machine, r routed, best route, all []route) (string, error) {
	epoch := driver.PermitOf(ctx).Epoch()
	name := fmt.Sprintf("%s%d", prefix(r.address), epoch)
	attempt := fmt.Sprintf("route %s to %s", r.address, m.Name)
	if i := slices.IndexFunc(all, func(i route) bool { return i.Name == name }); i >= 0 {
		if all[i].leadsTo(m) {
			return "", cloud.Fault(attempt, fmt.Errorf("%s is preferred to %s: delete it", best.Name, name), message.Config)
		}
		// The route is from an earlier cluster: the epochs have restarted.
		if err := p.deleteRoute(ctx, m, name); err != nil {
			return "", err
		}
	}
	return name, p.change(ctx, attempt, http.MethodPost, p.in(m)+"routes", route{
		Name: name, Description: "made by raftvip for the owner of " + r.address.String(), Priority: priority(epoch),
		Network: p.in(m) + "networks/" + r.network, Destination: netip.PrefixFrom(r.address, r.address.BitLen()).String(), Instance: m.path(),
	})
}

// checkRoute checks that the instance may forward IP packets and that the network exists.
func (p *Provider) checkRoute(ctx context.Context, m machine, r routed) error {
	var own instance
	if err := p.call(ctx, "look at "+m.Name, http.MethodGet, m.path(), nil, &own); err != nil {
		return err
	}
	if !own.CanIPForward {
		return cloud.Fault(fmt.Sprintf("route %s to %s", r.address, m.Name), errors.New("the instance was created without canIpForward, so the network drops the packets"), message.Config)
	}
	if err := p.call(ctx, "look for network "+r.network, http.MethodGet, p.in(m)+"networks/"+r.network, nil, &struct{}{}); err != nil {
		return err
	}
	_, _, err := p.findRoutes(ctx, m, r)
	return err
}
