package gcp

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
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

// priority counts down with the epochs and then wraps around. After the wrap, the new route takes
// effect only once the old one is deleted. A route to a wider prefix has to beat the network's own
// default route, whose priority is 1000.
func (r routed) priority(epoch uint64) int {
	if r.destination.IsSingleIP() {
		return 65000 - int(epoch%60000)
	}
	return 999 - int(epoch%900)
}

// prefix begins the names of raftvip's routes to the destination.
func (r routed) prefix() string {
	return "raftvip-" + strings.NewReplacer(".", "-", ":", "-").Replace(r.destination.Addr().StringExpanded()) + "-"
}

// name is that of an epoch's route. It must be unique in the project and has at most 63 characters,
// so the network is in it as a checksum.
func (r routed) name(epoch uint64) string {
	sum := crc32.ChecksumIEEE(fmt.Appendln(nil, r.network, r.destination, r.tag))
	return fmt.Sprintf("%s%06x-%d", r.prefix(), sum>>8, epoch)
}

// ours reports whether raftvip made a route for the same instances.
func (r routed) ours(other route) bool {
	return strings.HasPrefix(other.Name, r.prefix()) && strings.Join(other.Tags, " ") == r.tag
}

// A routing is the routes that compete for a destination, and the one that would lead here.
type routing struct {
	routed
	own     instance
	project string // of the network, as projects/NAME
	wanted  route
	all     []route // the preferred one first
}

func (r routing) leadsHere(other route) bool {
	here, _ := netip.ParseAddr(r.wanted.Address) // the zero value if the next hop is given by name
	hop, err := netip.ParseAddr(other.Address)
	return err == nil && hop == here || fullName(other.Instance) == fullName(r.own.SelfLink)
}

// location tells where the preferred routes lead. Routes of equal priority share the traffic.
func (r routing) location() (here bool, holder string) {
	for _, other := range r.all {
		if other.Priority == r.all[0].Priority && !r.leadsHere(other) {
			return false, cmp.Or(last(other.Instance), other.Address, "route "+other.Name)
		}
	}
	return len(r.all) > 0, ""
}

// unrivalled returns an error if a route that raftvip may not delete would win against an epoch's.
func (r routing) unrivalled(epoch uint64) error {
	for _, other := range r.all {
		if !r.ours(other) && other.Priority <= r.priority(epoch) {
			return cloud.Fault("route "+r.destination.String(), fmt.Errorf("the route %s is preferred; delete it, or give it a priority above %d", other.Name, r.priority(0)), message.Config)
		}
	}
	return nil
}

// plan finds the network among this machine's interfaces, and the next hop in it.
func (p *Provider) plan(m machine, own instance, r routed) (routing, error) {
	var in nic
	for _, n := range own.NetworkInterfaces {
		if last(n.Network) == r.network && (in.Network == "" || strings.HasPrefix(fullName(n.Network), "projects/"+cmp.Or(p.project, m.project)+"/")) {
			in = n
		}
	}
	found := routing{routed: r, own: own, wanted: route{
		Description: "made by raftvip for the owner of " + r.destination.String(),
		Network:     fullName(in.Network), Destination: r.destination.String(), Tags: strings.Fields(r.tag),
	}}
	found.project, _, _ = strings.Cut(found.wanted.Network, "/global/")
	// Only an instance of the route's own project can be named. A Shared VPC needs its address.
	switch {
	case found.project == "projects/"+m.project:
		found.wanted.Instance = m.path()
	case r.destination.Addr().Is4():
		found.wanted.Address = in.NetworkIP
	default:
		found.wanted.Address = in.IPv6Address
	}
	if found.wanted.Instance+found.wanted.Address == "" {
		return found, cloud.Fault("route "+r.destination.String(), fmt.Errorf("%s has no internal address of that family in network %s", m.Name, r.network), message.Config)
	}
	return found, nil
}

func (p *Provider) findRoutes(ctx context.Context, m machine, own instance, r routed) (routing, error) {
	found, err := p.plan(m, own, r)
	if err != nil {
		return found, err
	}
	query := url.Values{"filter": {`destRange="` + found.wanted.Destination + `"`}}
	for {
		var page struct {
			Items         []route
			NextPageToken string
		}
		if err := p.call(ctx, "look for routes to "+found.wanted.Destination, http.MethodGet, found.project+"/global/routes?"+query.Encode(), nil, &page); err != nil {
			return found, err
		}
		for _, other := range page.Items {
			applies := len(other.Tags) == 0 || slices.Contains(other.Tags, r.tag)
			if applies && other.Destination == found.wanted.Destination && fullName(other.Network) == found.wanted.Network {
				found.all = append(found.all, other)
			}
		}
		if page.NextPageToken == "" {
			slices.SortFunc(found.all, func(a, b route) int { return cmp.Compare(a.Priority, b.Priority) })
			return found, nil
		}
		query.Set("pageToken", page.NextPageToken)
	}
}

// takeRoute makes a route to this machine, and then deletes those of other epochs.
func (p *Provider) takeRoute(ctx context.Context, r routing) (changed bool, err error) {
	epoch := driver.PermitOf(ctx).Epoch()
	keep := route{Name: r.name(epoch), Priority: r.priority(epoch)}
	if here, _ := r.location(); here && !cloud.Blind(ctx) {
		keep = r.all[0]
	} else if changed, err = p.makeRoute(ctx, r, epoch); err != nil {
		return false, err
	}
	if cloud.Blind(ctx) {
		cloud.Unconfirmed(ctx) // another route may be preferred; the next move deletes the old ones
		return changed, nil
	}
	for _, old := range r.all {
		if old.Name == keep.Name || !r.ours(old) {
			continue
		}
		switch err := p.deleteRoute(ctx, r, old.Name); {
		case err == nil:
			changed = true
		case old.Priority > keep.Priority && (cloud.Is(err, message.Auth) || cloud.Is(err, message.Throttled)):
			cloud.Warn(ctx, "cannot "+err.Error()) // the address has arrived nevertheless
		default:
			return changed, err
		}
	}
	return changed, nil
}

func (p *Provider) deleteRoute(ctx context.Context, r routing, name string) error {
	return p.change(ctx, "delete route "+name, http.MethodDelete, r.project+"/global/routes/"+name, nil)
}

// makeRoute makes the route of an epoch, unless an earlier attempt has.
func (p *Provider) makeRoute(ctx context.Context, r routing, epoch uint64) (made bool, err error) {
	if err := r.unrivalled(epoch); err != nil {
		return false, err
	}
	r.wanted.Name, r.wanted.Priority = r.name(epoch), r.priority(epoch)
	if i := slices.IndexFunc(r.all, func(other route) bool { return other.Name == r.wanted.Name }); i >= 0 {
		if r.leadsHere(r.all[i]) {
			return false, nil
		}
		// The route is from an earlier cluster: the epochs have restarted.
		if err := p.deleteRoute(ctx, r, r.wanted.Name); err != nil {
			return false, err
		}
	}
	err = p.change(ctx, fmt.Sprintf("route %s to %s", r.destination, r.own.Name), http.MethodPost, r.project+"/global/routes", r.wanted)
	return err == nil, err
}

// checkRoute checks that a route of any epoch may be made, would be preferred, and would deliver.
func (p *Provider) checkRoute(ctx context.Context, r routing) error {
	if !r.own.CanIPForward {
		return cloud.Fault(fmt.Sprintf("route %s to %s", r.destination, r.own.Name), errors.New("the instance was created without canIpForward, so the network drops the packets"), message.Config)
	}
	applies := r.tag == "" || slices.Contains(r.own.Tags.Items, r.tag)
	if r.destination.Bits() == 0 && applies && fullName(r.own.NetworkInterfaces[0].Network) == r.wanted.Network {
		cloud.WarnOwnRoute(ctx, "network "+r.network, "limit the route to a tag that only the clients have")
	}
	var hop error
	if r.wanted.Instance != "" {
		hop = p.permitted(ctx, r.wanted.Instance, "compute.instances.use")
	}
	return errors.Join(r.unrivalled(0), hop, p.permitted(ctx, r.project, "compute.routes.create", "compute.routes.delete", "compute.networks.updatePolicy"))
}
