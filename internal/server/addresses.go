package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/vipaddr"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

// Configure applies the cluster-wide part of a node's file, on this node if it leads and otherwise
// on the leader. A refusal by the leader is a *state.Refusal.
func (srv *Server) Configure(ctx context.Context, in api.ConfigureRequest) (api.Configured, error) {
	return askChange(ctx, srv, api.PathConfig, in, srv.configure)
}

// configure is the leader's side of Configure.
func (srv *Server) configure(ctx context.Context, in api.ConfigureRequest) (api.Configured, error) {
	srv.changing.Lock()
	defer srv.changing.Unlock()
	log := srv.Node.Group(state.DefaultGroup)
	base, err := readBase(ctx, log)
	if err != nil {
		return api.Configured{}, err
	}
	if in.Seen != "" && in.Seen != placement.ClusterContent(base.state).Hash() {
		return api.Configured{}, errMoved
	}
	c, changes, err := srv.Vet(ctx, base.state, in)
	if err != nil {
		return api.Configured{}, err
	}
	if err := base.check(log); err != nil {
		return api.Configured{}, err
	}
	if err := srv.Node.Apply(ctx, state.Command{Configure: &c}); err != nil {
		return api.Configured{}, err
	}
	return api.Configured{Changes: changes}, nil
}

// proposed returns the cluster's instances after a request.
func (srv *Server) proposed(s *state.State, in api.ConfigureRequest) []state.Instance {
	return placement.Proposal(placement.Without(s.Instances, in.Released), in.Configuration.Instances, srv.file())
}

// Vet checks a request against a state and the network. It returns the resulting configuration and
// the changes, and applies nothing.
func (srv *Server) Vet(ctx context.Context, s *state.State, in api.ConfigureRequest) (c state.Configuration, changes []string, err error) {
	c = in.Configuration
	if err := checkAddresses(c.Instances); err != nil {
		return c, nil, err
	}
	c.Instances = srv.proposed(s, in)
	if err := refuseEmpty(s.Instances, slices.Concat(c.Instances, in.Released), "the file", in.Force); err != nil {
		return c, nil, err
	}
	if err := placement.RefuseMerged(s.Instances, c.Instances); err != nil {
		return c, nil, err
	}
	for _, ip := range (&state.State{Instances: c.Instances}).VirtualAddresses() {
		if err := notANodes(s, ip); err != nil {
			return c, nil, err
		}
	}
	if err := srv.probeNew(ctx, s, c.Instances, in.Force); err != nil {
		return c, nil, err
	}
	heartbeat := cmp.Or(c.Heartbeat, s.Heartbeat.Configured)
	return c, placement.Changes(placement.ContentOf(s.Instances, s.Heartbeat.Configured), placement.ContentOf(c.Instances, heartbeat), nil), nil
}

// checkAddresses rejects invalid virtual addresses before they are probed.
func checkAddresses(instances []state.Instance) error {
	for _, in := range instances {
		for _, a := range in.Addresses {
			if err := vipaddr.Check(a.Prefix); err != nil {
				return state.Refuse(state.CodeBadRequest, "", "instance %.80q: virtual address %.80q: %s", in.Name, a.Prefix, err)
			}
		}
	}
	return nil
}

// probesAtOnce limits concurrent conflict probes. Each takes 0.6 s and a socket.
const probesAtOnce = 100

// probeNew probes, in parallel, the addresses that the cluster does not have yet, so that a typing
// error in a file cannot take another machine's address. It skips an address that has no interface
// on this node, because other nodes may use it.
func (srv *Server) probeNew(ctx context.Context, s *state.State, instances []state.Instance, force bool) error {
	if srv.Resolver == nil || force {
		return nil
	}
	var tasks errgroup.Group
	tasks.SetLimit(probesAtOnce)
	known, byAPI := instancesByAddress(s), srv.file().Delivered(instances, config.ByCloud, config.ByProvider)
	speaks := make(map[string]bool)
	for _, in := range instances {
		speaks[in.Name] = in.VRRP != ""
	}
	for _, p := range placement.Resolve(instances, srv.file(), srv.Links.Current(), nil) {
		if speaks[p.Instance] {
			continue // its VRRP master may well have the addresses, and VRRP decides
		}
		if _, ok := known[p.Address.Prefix.Addr()]; ok || p.Err != nil || slices.Contains(byAPI, p.Address.Prefix.Addr()) {
			continue
		}
		a := p.Address
		a.Dev = p.Link
		tasks.Go(func() error {
			_, err := probe(ctx, srv.Host, srv.Links.Current(), a, false)
			return err
		})
	}
	return tasks.Wait()
}

// instancesByAddress maps each virtual address to the first instance that has it.
func instancesByAddress(s *state.State) map[netip.Addr]state.Instance {
	out := make(map[netip.Addr]state.Instance)
	for _, in := range slices.Backward(s.Instances) {
		for _, a := range in.Addresses {
			out[a.Prefix.Addr()] = in
		}
	}
	return out
}

// notANodes rejects a member's own address as a virtual address: the owner would cut that member
// off.
func notANodes(s *state.State, ip netip.Addr) error {
	for _, n := range s.SortedNodes() {
		if at, err := netip.ParseAddrPort(n.Address); err == nil && at.Addr().Unmap() == ip {
			return state.Refuse(state.CodeAddressInUse, "choose an address that is not the address of any machine",
				"address %s is the address of node %s", ip, n.Name)
		}
	}
	return nil
}

// maxInstanceName is the longest name of an instance that vip add makes.
const maxInstanceName = 64

// vipAdd adds an address after probing that no other machine uses it.
func (srv *Server) vipAdd(ctx context.Context, in api.VIPRequest) (api.Done, error) {
	in.Instance = cmp.Or(in.Instance, "default")
	if len(in.Instance) > maxInstanceName || strings.ContainsFunc(in.Instance, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }) {
		return api.Done{}, state.Refuse(state.CodeBadRequest, "", "instance %.80q: must be at most %d characters, without spaces", in.Instance, maxInstanceName)
	}
	if err := vipaddr.CheckLink(in.Prefix, in.Dev); err != nil {
		return api.Done{}, state.Refuse(state.CodeBadRequest, "", "virtual address %.80q: %s", in.Prefix, err)
	}
	s := srv.Node.State()
	if err := notANodes(s, in.Prefix.Addr()); err != nil {
		return api.Done{}, err
	}
	group, err := placement.GroupOfNew(srv.file(), s.Instances, in.Instance)
	if err != nil {
		return api.Done{}, err
	}
	if by, ok := s.Occupied(in.Instance, group, state.Address{Prefix: in.Prefix, Dev: in.Dev}); ok {
		return api.Done{}, state.Refuse(state.CodeAddressInUse, `see "raftvip vip list"`, "address %s is already in instance %s", in.Prefix, by)
	}
	address := state.Address{Prefix: in.Prefix, Dev: in.Dev, Added: true}
	var done api.Done
	switch {
	case srv.Resolver == nil:
	case srv.file().Index().Delivery(in.Instance, in.Prefix.Addr(), in.Dev).ByAPI():
		done.Warnings, err = srv.admitToCloud(ctx, s.Settings.Cloud, state.Instance{Name: in.Instance, Addresses: []state.Address{address}})
		if err != nil && !in.Force {
			return api.Done{}, err
		}
	default:
		links := srv.Links.Current()
		link, err := probe(ctx, srv.Host, links, address, in.Force)
		if err != nil {
			return api.Done{}, err
		}
		if text := offSubnet(address, link, links); text != "" {
			done.Warnings = append(done.Warnings, text)
		}
	}
	srv.changing.Lock() // otherwise a concurrent reload would write its list without the address
	err = srv.Node.Apply(ctx, state.Command{AddVIP: &state.VIPCommand{
		Instance: in.Instance, Group: group, Address: address, GARP: placement.DefaultGARP(),
	}})
	srv.changing.Unlock()
	for _, t := range srv.groups() {
		if err != nil || t.Name != cmp.Or(group, state.DefaultGroup) {
			continue
		}
		if seen := srv.viewOwnership(ctx, t); seen.owner == "" {
			done.Warnings = append(done.Warnings, fmt.Sprintf("no node serves %s yet: %s", in.Prefix.Addr(), seen.why))
		}
	}
	return done, err
}

// probe returns the interface of an address. It rejects an address that has no interface, or that
// another machine answers for (RFC 5227) on a link with neighbours.
func probe(ctx context.Context, host conflict.Prober, links []vip.Link, a state.Address, force bool) (string, error) {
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

// ProbeAddresses is probe for commands that run without a daemon. It returns the error of the first
// unusable address, and a warning for each address outside its interface's subnets.
func ProbeAddresses(ctx context.Context, addrs []state.Address, force bool) (warnings []string, err error) {
	links, err := machineLinks()
	if err != nil {
		return nil, err
	}
	tasks, ctx := errgroup.WithContext(ctx)
	tasks.SetLimit(probesAtOnce)
	on := make([]string, len(addrs))
	for i, a := range addrs {
		tasks.Go(func() (err error) {
			on[i], err = probe(ctx, Linux{}, links, a, force)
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
		if text := offSubnet(a, on[i], links); text != "" {
			warnings = append(warnings, text)
		}
	}
	return warnings, nil
}

// onDev writes an address as the command line does.
func onDev(prefix netip.Prefix, dev string) string {
	if dev == "" {
		return prefix.String()
	}
	return prefix.String() + "@" + dev
}

func (srv *Server) vipDel(ctx context.Context, in api.VIPRequest) (api.Done, error) {
	srv.changing.Lock()
	defer srv.changing.Unlock()
	ip, s := in.Prefix.Addr(), srv.Node.State()
	onLink := ip.Is6() && ip.IsLinkLocalUnicast() // each link may have the same link-local address
	_, a, ok := s.AddressOf(ip)
	if ok && in.Exact && (a.Prefix != in.Prefix || in.Dev != "" && a.Dev != in.Dev && !onLink) {
		return api.Done{}, state.Refuse(state.CodeNotFound, "delete it with: raftvip vip del "+ip.String(),
			"there is no virtual address %s; there is %s", onDev(in.Prefix, in.Dev), onDev(a.Prefix, a.Dev))
	}
	if ok && countAddresses(s.Instances) == 1 {
		if err := refuseEmpty(s.Instances, nil, "deleting this address", in.Force); err != nil {
			return api.Done{}, err
		}
	}
	if onLink {
		ip = ip.WithZone(in.Dev)
	}
	return api.Done{}, srv.Node.Apply(ctx, state.Command{DelVIP: &ip})
}

func (srv *Server) vips(ctx context.Context) []api.VIP {
	s := srv.Node.LastKnownState()
	owners := make(map[string]string) // by group
	shown := srv.shownGroups()
	for i, seen := range wait.InParallel(shown, func(t GroupView) ownershipView {
		if countAddresses(t.State().Instances) == 0 {
			return ownershipView{}
		}
		return srv.viewOwnership(ctx, t)
	}) {
		owners[shown[i].Name] = seen.owner
	}
	var out []api.VIP
	for _, in := range s.Instances {
		for _, a := range in.Addresses {
			out = append(out, api.VIP{Prefix: a.Prefix, Instance: in.Name, Excluded: a.Excluded, Dev: a.Dev, Owner: owners[s.HoldingGroup(a.Prefix.Addr(), cmp.Or(in.Group, state.DefaultGroup))]})
		}
	}
	return out
}

// errMoved means that the cluster's configuration changed after the file was compared with it.
var errMoved = state.Refuse(state.CodeMoved, "try again", "the cluster's configuration changed during this request")

// offSubnet returns a warning if an address is in no subnet of its interface, or "". That can be
// intended, because a router may have a route to the address.
func offSubnet(a state.Address, name string, links []vip.Link) string {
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
		if text := offSubnet(p.Address, p.Link, links); text != "" && p.Err == nil {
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
