package gcp

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/display"
)

// A holder is an interface of another instance that has an address.
type holder struct {
	instance instance
	nic      nic
}

// holders finds the instances that have the addresses.
func (p *Provider) holders(ctx context.Context, m machine, own nic, some []aliased) ([]holder, error) {
	return p.found.Read(ctx, own.Subnetwork+" "+texts(some), func() ([]holder, error) { return p.search(ctx, m, own, some) })
}

// search looks for the holders in this machine's project and then in the
// configured one. That may be a host project, whose instances the role need not see.
func (p *Provider) search(ctx context.Context, m machine, own nic, some []aliased) ([]holder, error) {
	found, err := p.holdersIn(ctx, m.project, own, some)
	if err != nil || p.project == "" || p.project == m.project {
		return found, err
	}
	more, err := p.holdersIn(ctx, p.project, own, some)
	if cloud.Is(err, message.Auth) && strings.HasPrefix(fullName(own.Network), "projects/"+p.project+"/") {
		return found, nil
	}
	return append(found, more...), err
}

// movable returns an error if the interface has one of the addresses in a way that cannot be undone.
func (h holder) movable(some []aliased) error {
	for _, w := range some {
		attempt := fmt.Sprintf("take %s from %s", w.address, h.instance.Name)
		if h.nic.NetworkIP == w.address.String() {
			return cloud.Fault(attempt, errors.New("it is the primary address of that instance"), message.Config)
		}
		if slices.ContainsFunc(h.nic.Aliases, func(a alias) bool { return a.contains(w.address) && a.address() != w.address }) {
			return cloud.Fault(attempt, errors.New("the address is part of a larger alias range there, which raftvip does not split"), message.Config)
		}
	}
	return nil
}

// holdersIn finds a project's instances that have the addresses. It lists all instances, because
// the API has no lookup by address.
func (p *Provider) holdersIn(ctx context.Context, project string, own nic, some []aliased) ([]holder, error) {
	var found []holder
	query := url.Values{
		"returnPartialSuccess": {"true"}, // a zone that is down must not keep an address from moving
		"fields":               {"nextPageToken,items/*/instances(name,selfLink,networkInterfaces(name,fingerprint,subnetwork,networkIP,aliasIpRanges))"},
	}
	for {
		var page struct {
			NextPageToken string
			Items         map[string]struct{ Instances []instance }
		}
		if err := p.call(ctx, "find the holder of "+texts(some), http.MethodGet, "projects/"+project+"/aggregated/instances?"+query.Encode(), nil, &page); err != nil {
			return nil, err
		}
		for _, zone := range page.Items {
			for _, i := range zone.Instances {
				for _, n := range i.NetworkInterfaces {
					has := len(n.without(some)) < len(some) || slices.ContainsFunc(some, func(w aliased) bool { return w.address.String() == n.NetworkIP })
					if has && fullName(n.Subnetwork) == fullName(own.Subnetwork) {
						found = append(found, holder{i, n})
					}
				}
			}
		}
		if page.NextPageToken == "" {
			return found, nil
		}
		query.Set("pageToken", page.NextPageToken)
	}
}

func texts(some []aliased) string {
	var s []string
	for _, a := range some {
		s = append(s, a.address.String())
	}
	return strings.Join(s, ", ")
}

// takeAliases moves aliases to an interface of this machine. Each change carries the interface's
// observed fingerprint, so the API refuses a change that is late or based on stale aliases.
func (p *Provider) takeAliases(ctx context.Context, m machine, own instance, n nic, some []aliased) (bool, error) {
	missing := n.without(some)
	if len(missing) == 0 && !cloud.Blind(ctx) {
		return false, nil
	}
	if err := n.checkRoom(missing, nil); err != nil {
		return false, err
	}
	holders, err := p.holders(ctx, m, n, some)
	if err != nil && !cloud.SkipRead(ctx, err) { // Google refuses an alias that is in use
		return false, err
	}
	for _, h := range holders {
		rest := slices.DeleteFunc(slices.Clone(h.nic.Aliases), func(a alias) bool {
			return slices.ContainsFunc(missing, func(w aliased) bool { return a.address() == w.address })
		})
		if err := h.movable(missing); err != nil {
			return false, err
		}
		if len(rest) == len(h.nic.Aliases) || fullName(h.instance.SelfLink) == m.path() && h.nic.Name == n.Name {
			continue
		}
		if err := p.setAliases(ctx, "take "+texts(missing)+" from "+h.instance.Name, h.instance, h.nic, rest); err != nil {
			return false, err
		}
	}
	all := slices.Clone(n.Aliases)
	for _, a := range missing {
		all = append(all, alias{Range: netip.PrefixFrom(a.address, 32).String(), Of: a.of})
	}
	err = p.setAliases(ctx, "give "+texts(some)+" to "+m.Name, own, n, all)
	return err == nil, err
}

// maxAliases is Google's limit for the alias ranges of an interface.
const maxAliases = 150

// checkRoom checks that the interface can have the aliases, together with those of other instances.
func (n nic) checkRoom(some []aliased, beside []netip.Addr) error {
	var has, wanted []string
	for _, a := range n.Aliases {
		has = append(has, strings.TrimSuffix(a.Range, "/32"))
	}
	for _, a := range n.without(some) {
		wanted = append(wanted, a.address.String())
	}
	return cloud.Fits("alias ranges on "+n.Name, "Google", maxAliases, has, wanted, display.Strings(beside))
}

// address returns the alias's address, or the zero value if the alias is a larger range.
func (a alias) address() netip.Addr {
	if p, err := netip.ParsePrefix(a.Range); err == nil && p.IsSingleIP() {
		return p.Addr()
	}
	ip, _ := netip.ParseAddr(a.Range)
	return ip
}

func (p *Provider) setAliases(ctx context.Context, attempt string, i instance, n nic, all []alias) error {
	return p.change(ctx, attempt, http.MethodPatch, i.SelfLink+"/updateNetworkInterface?networkInterface="+n.Name, struct {
		Fingerprint string  `json:"fingerprint"`
		Aliases     []alias `json:"aliasIpRanges"`
	}{n.Fingerprint, append([]alias{}, all...)}) // an empty list, not null, which would change nothing
}

// zoneWarning returns a warning if the holder is in another zone than this machine, or "". An alias must
// first be removed from its holder, and that request goes to the holder's zone.
func zoneWarning(m machine, own nic, h holder) string {
	_, rest, _ := strings.Cut(fullName(h.instance.SelfLink), "/zones/")
	zone, _, _ := strings.Cut(rest, "/")
	if zone == last(m.Zone) {
		return ""
	}
	return fmt.Sprintf("%s is in %s and %s in %s, and an alias cannot leave a zone that is down: a zone's outage has no failover; "+
		"use a route, with an address outside the subnets: --cloud %q (docs/cloud/gcp.md)", h.instance.Name, zone, m.Name, last(m.Zone), "gcp route "+last(own.Network))
}

// checkAliases asks whether the machine may change the interfaces, and whether the addresses are of
// the ranges named.
func (p *Provider) checkAliases(ctx context.Context, m machine, n nic, some []aliased) error {
	const update = "compute.instances.updateNetworkInterface"
	holders, err := p.holders(ctx, m, n, some)
	if err != nil {
		return err
	}
	errs := []error{p.permitted(ctx, m.path(), update), p.permitted(ctx, n.Subnetwork, "compute.subnetworks.use")}
	for _, h := range holders {
		if errs = append(errs, h.movable(some)); fullName(h.instance.SelfLink) != m.path() {
			errs = append(errs, p.permitted(ctx, h.instance.SelfLink, update))
		}
		if text := zoneWarning(m, n, h); text != "" {
			cloud.Warn(ctx, text)
		}
	}
	if err := errors.Join(errs...); err != nil {
		return err
	}
	var subnet struct {
		Range     string `json:"ipCidrRange"`
		Secondary []struct {
			Name  string `json:"rangeName"`
			Range string `json:"ipCidrRange"`
		} `json:"secondaryIpRanges"`
	}
	if err := p.call(ctx, "read subnet "+last(n.Subnetwork), http.MethodGet, n.Subnetwork, nil, &subnet); err != nil {
		return err
	}
	ranges := map[string]string{"": subnet.Range}
	for _, s := range subnet.Secondary {
		ranges[s.Name] = s.Range
	}
	for _, a := range some {
		in, err := netip.ParsePrefix(ranges[a.of])
		if err != nil || !in.Contains(a.address) {
			return cloud.Fault("announce "+a.address.String(), fmt.Errorf("range %q of subnet %s (%s) has no such address; use route for addresses outside the range", a.of, last(n.Subnetwork), ranges[a.of]), message.Config)
		}
	}
	return nil
}
