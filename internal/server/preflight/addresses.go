package preflight

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/vip"
)

// ProbesAtOnce limits concurrent conflict probes. Each takes 0.6 s and a socket.
const ProbesAtOnce = 100

// Address returns the interface of an address. It rejects an address that has no interface, or that
// another machine answers for (RFC 5227) on a link with neighbours.
func Address(ctx context.Context, host conflict.Prober, links []vip.Link, a state.Address, force bool) (string, error) {
	link, err := vip.Resolve(a.Prefix, a.Dev, "", links)
	if err != nil {
		hint := "give the interface: " + a.Prefix.String() + "@INTERFACE (in a file: dev INTERFACE); in a cloud, use --cloud PROVIDER"
		return "", state.Refuse(state.CodeBadRequest, hint, "%s", strings.Replace(err.Error(), "; name one with dev", "", 1))
	}
	if force {
		return link, nil
	}
	alone := false
	for _, l := range links {
		alone = alone || l.Name == link && l.NoARP
		for _, k := range l.Addresses {
			if k.Prefix.Addr() == a.Prefix.Addr() && k.Protocol != vip.AddrProtocol {
				return "", state.Refuse(state.CodeAddressInUse, "choose an address that is not the address of any machine; if keepalived added it, stop keepalived first, or repeat with --force",
					"address %s is already on %s of this machine", a.Prefix.Addr(), l.Name)
			}
		}
	}
	if alone {
		return link, nil // a loopback or tunnel has no neighbours to ask
	}
	mac, used, err := conflict.InUse(ctx, host, links, link, a.Prefix.Addr())
	switch {
	case errors.Is(err, fs.ErrPermission) && os.Geteuid() != 0:
		return "", fmt.Errorf("cannot check whether %s is in use on the network: %w", a.Prefix.Addr(), err)
	case err != nil:
		return "", state.Refuse(state.CodeBadRequest, "repeat with --force to add it without this check",
			"cannot check whether %s is in use on the network: %s", a.Prefix.Addr(), err)
	case used:
		return "", state.Refuse(state.CodeAddressInUse, inUseHint,
			"address %s is already on another machine: %s answers for it on %s", a.Prefix.Addr(), mac, link)
	}
	return link, nil
}

// What to do about an address that another machine has: in a cluster, and at init.
const (
	inUseHint       = "remove it from that machine first, or repeat with --force"
	inUseAtInitHint = "if that machine runs raftvip, join it: run there \"raftvip token create\", and paste here the line that it prints; " +
		"if it runs keepalived, use raftvip migrate; otherwise choose a free address"
)

// Addresses is Address for commands that run without a daemon. It returns the error of the first
// unusable address, and a warning for each address outside its interface's subnets.
func Addresses(ctx context.Context, addrs []state.Address, force bool) (warnings []string, err error) {
	links, err := machineLinks()
	if err != nil {
		return nil, err
	}
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.SetLimit(ProbesAtOnce)
	on := make([]string, len(addrs))
	for i, a := range addrs {
		tasks.Go(func() (err error) {
			on[i], err = Address(ctx, conflict.Linux{}, links, a, force)
			return err
		})
	}
	switch err := tasks.Wait(); {
	case api.HintOf(err) == inUseHint:
		return nil, api.WithHint(err, inUseAtInitHint)
	case err != nil:
		return nil, err
	}
	for i, a := range addrs {
		if text := OffSubnet(a, on[i], links); text != "" {
			warnings = append(warnings, text)
		}
	}
	return warnings, nil
}

// OffSubnet returns a warning if an address is in no subnet of its interface, or "". That can be
// intended, because a router may have a route to the address. On an interface without a subnet of
// its family, such as a public card without an address, the address's own prefix makes the subnet.
func OffSubnet(a state.Address, name string, links []vip.Link) string {
	for _, l := range links {
		if l.Name != name || l.Reaches(a.Prefix.Addr()) {
			continue
		}
		var subnets []string
		for _, k := range l.Addresses {
			if k.Protocol != vip.AddrProtocol && k.Subnet.Addr().Is4() == a.Prefix.Addr().Is4() && !k.Subnet.IsSingleIP() && !k.Subnet.Addr().IsLinkLocalUnicast() {
				subnets = append(subnets, k.Subnet.String())
			}
		}
		if len(subnets) == 0 && !a.Prefix.IsSingleIP() {
			return ""
		}
		has := "the interface has no subnet of this family"
		if len(subnets) > 0 {
			has = "the interface has " + strings.Join(subnets, ", ")
		}
		return fmt.Sprintf("%s is in no subnet of %s (%s): only machines with a route to it will reach it", a.Prefix.Addr(), name, has)
	}
	return ""
}

// OffSubnets says which addresses of a file are in no subnet of their interface on this
// machine.
func OffSubnets(c *config.Config) (map[netip.Addr]string, error) {
	links, err := machineLinks()
	if err != nil {
		return nil, err
	}
	return offSubnets(placement.InstancesOf(c), c, links), nil
}

func offSubnets(instances []state.Instance, c *config.Config, links []vip.Link) map[netip.Addr]string {
	out := make(map[netip.Addr]string)
	for _, p := range placement.Resolve(instances, c, links, nil) {
		if text := OffSubnet(p.Address, p.Link, links); text != "" && p.Err == nil {
			out[p.Address.Prefix.Addr()] = text
		}
	}
	return out
}

// machineLinks lists this machine's interfaces for a command that runs without a daemon.
func machineLinks() ([]vip.Link, error) {
	host, err := vip.OpenHost()
	if err != nil {
		return nil, err
	}
	defer host.Close()
	return host.Links()
}
