package commands

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server/forward"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/server/status"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/vipaddr"
	"github.com/raftvip/raftvip/internal/wait"
)

// Addresses changes the list of virtual addresses, for vip add, vip del and a reload.
type Addresses struct {
	Node     *cluster.Node
	View     *view.View
	Forward  *forward.Forwarder
	Changing *wait.Mutex
	Owners   *status.Owners
	Cloud    *Cloud
	File     interface{ Filed() placement.Filed }
	Host     conflict.Prober
	// Resolver and Links are nil on a witness.
	Resolver *placement.Resolver
	Links    *placement.Links
}

// Configure applies the cluster-wide part of a node's file, on this node if it leads and otherwise
// on the leader. A refusal by the leader is a *state.Refusal.
func (ad *Addresses) Configure(ctx context.Context, in api.ConfigureRequest) (api.Configured, error) {
	return forward.Change(ctx, ad.Forward, api.PathConfig, in, ad.Commit)
}

// Commit is the leader's side of Configure.
func (ad *Addresses) Commit(ctx context.Context, in api.ConfigureRequest) (api.Configured, error) {
	ad.Changing.Lock()
	defer ad.Changing.Unlock()
	log := ad.Node.Group(state.DefaultGroup)
	base, err := readBase(ctx, log)
	if err != nil {
		return api.Configured{}, err
	}
	if in.Seen != "" && in.Seen != placement.ClusterContent(base.state).Hash() {
		return api.Configured{}, errMoved
	}
	c, changes, err := ad.Vet(ctx, base.state, in)
	if err != nil {
		return api.Configured{}, err
	}
	if err := base.check(log); err != nil {
		return api.Configured{}, err
	}
	if err := ad.Node.Apply(ctx, state.Command{Configure: &c}); err != nil {
		return api.Configured{}, err
	}
	return api.Configured{Changes: changes}, nil
}

// proposed returns the cluster's instances after a request.
func (ad *Addresses) proposed(s *state.State, in api.ConfigureRequest) []state.Instance {
	return placement.Proposal(placement.Without(s.Instances, in.Released), in.Configuration.Instances, ad.View.File())
}

// Vet checks a request against a state and the network. It returns the resulting configuration and
// the changes, and applies nothing.
func (ad *Addresses) Vet(ctx context.Context, s *state.State, in api.ConfigureRequest) (c state.Configuration, changes []string, err error) {
	c = in.Configuration
	if err := checkAddresses(c.Instances); err != nil {
		return c, nil, err
	}
	c.Instances = ad.proposed(s, in)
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
	if err := ad.probeNew(ctx, s, c.Instances, in.Force); err != nil {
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

// probeNew probes, in parallel, the addresses that the cluster does not have yet, so that a typing
// error in a file cannot take another machine's address. It skips an address that has no interface
// on this node, because other nodes may use it.
func (ad *Addresses) probeNew(ctx context.Context, s *state.State, instances []state.Instance, force bool) error {
	if ad.Resolver == nil || force {
		return nil
	}
	var tasks errgroup.Group
	tasks.SetLimit(preflight.ProbesAtOnce)
	known, byAPI := view.InstancesByAddress(s), ad.View.File().Delivered(instances, config.ByCloud, config.ByProvider)
	speaks := make(map[string]bool)
	for _, in := range instances {
		speaks[in.Name] = in.VRRP != ""
	}
	for _, p := range placement.Resolve(instances, ad.View.File(), ad.Links.Current(), nil) {
		if speaks[p.Instance] {
			continue // its VRRP master may well have the addresses, and VRRP decides
		}
		if _, ok := known[p.Address.Prefix.Addr()]; ok || p.Err != nil || slices.Contains(byAPI, p.Address.Prefix.Addr()) {
			continue
		}
		a := p.Address
		a.Dev = p.Link
		tasks.Go(func() error {
			_, err := preflight.Address(ctx, ad.Host, ad.Links.Current(), a, false)
			return err
		})
	}
	return tasks.Wait()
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

// Add adds an address after probing that no other machine uses it.
func (ad *Addresses) Add(ctx context.Context, in api.VIPRequest) (api.Done, error) {
	in.Instance = cmp.Or(in.Instance, "default")
	if len(in.Instance) > maxInstanceName || strings.ContainsFunc(in.Instance, func(r rune) bool { return unicode.IsSpace(r) || !unicode.IsPrint(r) }) {
		return api.Done{}, state.Refuse(state.CodeBadRequest, "", "instance %.80q: must be at most %d characters, without spaces", in.Instance, maxInstanceName)
	}
	if err := vipaddr.CheckLink(in.Prefix, in.Dev); err != nil {
		return api.Done{}, state.Refuse(state.CodeBadRequest, "", "virtual address %.80q: %s", in.Prefix, err)
	}
	s := ad.Node.State()
	if err := notANodes(s, in.Prefix.Addr()); err != nil {
		return api.Done{}, err
	}
	group, err := placement.GroupOfNew(ad.View.File(), s.Instances, in.Instance)
	if err != nil {
		return api.Done{}, err
	}
	if by, ok := s.Occupied(in.Instance, group, state.Address{Prefix: in.Prefix, Dev: in.Dev}); ok {
		return api.Done{}, state.Refuse(state.CodeAddressInUse, `see "raftvip vip list"`, "address %s is already in instance %s", in.Prefix, by)
	}
	address := state.Address{Prefix: in.Prefix, Dev: in.Dev, Added: true}
	var done api.Done
	switch {
	case ad.Resolver == nil:
	case ad.View.File().Index().Delivery(in.Instance, in.Prefix.Addr(), in.Dev).ByAPI():
		done.Warnings, err = ad.Cloud.admitToCloud(ctx, s.Settings.Cloud, state.Instance{Name: in.Instance, Addresses: []state.Address{address}})
		if err != nil && !in.Force {
			return api.Done{}, err
		}
	default:
		links := ad.Links.Current()
		link, err := preflight.Address(ctx, ad.Host, links, address, in.Force)
		if err != nil {
			return api.Done{}, err
		}
		if text := preflight.OffSubnet(address, link, links); text != "" {
			done.Warnings = append(done.Warnings, text)
		}
	}
	ad.Changing.Lock() // otherwise a concurrent reload would write its list without the address
	err = ad.Node.Apply(ctx, state.Command{AddVIP: &state.VIPCommand{
		Instance: in.Instance, Group: group, Address: address, GARP: placement.DefaultGARP(),
	}})
	ad.Changing.Unlock()
	for _, t := range ad.View.Groups() {
		if err != nil || t.Name != cmp.Or(group, state.DefaultGroup) {
			continue
		}
		if seen := ad.Owners.Find(ctx, t); seen.Owner == "" {
			done.Warnings = append(done.Warnings, fmt.Sprintf("no node serves %s yet: %s", in.Prefix.Addr(), seen.Why))
		}
	}
	return done, err
}

// onDev writes an address as the command line does.
func onDev(prefix netip.Prefix, dev string) string {
	if dev == "" {
		return prefix.String()
	}
	return prefix.String() + "@" + dev
}

// Delete removes an address from the cluster.
func (ad *Addresses) Delete(ctx context.Context, in api.VIPRequest) (api.Done, error) {
	ad.Changing.Lock()
	defer ad.Changing.Unlock()
	ip, s := in.Prefix.Addr(), ad.Node.State()
	onLink := ip.Is6() && ip.IsLinkLocalUnicast() // each link may have the same link-local address
	_, a, ok := s.AddressOf(ip)
	if ok && in.Exact && (a.Prefix != in.Prefix || in.Dev != "" && a.Dev != in.Dev && !onLink) {
		return api.Done{}, state.Refuse(state.CodeNotFound, "delete it with: raftvip vip del "+ip.String(),
			"there is no virtual address %s; there is %s", onDev(in.Prefix, in.Dev), onDev(a.Prefix, a.Dev))
	}
	if ok && view.CountAddresses(s.Instances) == 1 {
		if err := refuseEmpty(s.Instances, nil, "deleting this address", in.Force); err != nil {
			return api.Done{}, err
		}
	}
	if onLink {
		ip = ip.WithZone(in.Dev)
	}
	return api.Done{}, ad.Node.Apply(ctx, state.Command{DelVIP: &ip})
}

// errMoved means that the cluster's configuration changed after the file was compared with it.
var errMoved = state.Refuse(state.CodeMoved, "try again", "the cluster's configuration changed during this request")
