// Package oci moves secondary private IPs in an Oracle virtual cloud network.
package oci

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// Provider is a tenancy of Oracle Cloud Infrastructure, seen from one of its instances.
type Provider struct {
	settings message.Cloud
	client   *http.Client
	api      atomic.Pointer[api] // nil: not logged in yet
	found    cloud.Memory[private]
}

// New returns a provider. It sends nothing yet.
func New(_ context.Context, c message.Cloud, client *http.Client) (cloud.Provider, error) {
	c.Metadata = strings.TrimRight(cmp.Or(c.Metadata, "http://169.254.169.254"), "/")
	return &Provider{settings: c, client: client}, nil
}

// Preflight checks that the addresses exist and fit, and sends an empty update with an impossible version.
// That changes nothing even if it is accepted, and the kind of refusal shows whether updates are
// permitted.
func (p *Provider) Preflight(ctx context.Context, all, beside []message.Address) error {
	found, err := p.fetch(ctx, all)
	if err != nil {
		return err
	}
	for _, t := range found {
		_, err := p.api.Load().ask(ctx, "update private address "+t.Address, http.MethodPut, "/privateIps/"+t.ID, noVersion, struct{}{}, nil)
		if cloud.Is(err, message.Auth) {
			return err
		}
	}
	wanted := make(map[vnic][]string)
	for _, t := range found {
		wanted[t.to] = append(wanted[t.to], t.Address)
	}
	for to, some := range wanted {
		err = errors.Join(err, p.api.Load().checkRoom(ctx, to, some, beside))
	}
	return err
}

// maxSecondary is Oracle's limit for the secondary IPv4 addresses of a VNIC.
const maxSecondary = 64

// checkRoom checks that a VNIC can have the addresses, together with those of other instances.
func (a *api) checkRoom(ctx context.Context, to vnic, wanted []string, beside []message.Address) error {
	listed, err := a.list(ctx, "list the addresses of "+to.ID, url.Values{"vnicId": {to.ID}, "limit": {"100"}})
	if err != nil {
		return err
	}
	var has, others []string
	for _, p := range listed {
		if !p.Primary {
			has = append(has, p.Address)
		}
	}
	for _, b := range beside {
		if to.Subnet.Contains(b.Address) {
			others = append(others, b.Address.String())
		}
	}
	return cloud.Fits("secondary addresses on "+to.ID, "Oracle", maxSecondary, has, wanted, others)
}

// Observe asks which VNICs have the addresses.
func (p *Provider) Observe(ctx context.Context, all []message.Address) (cloud.Location, error) {
	found, err := p.fetch(ctx, all)
	if err != nil {
		return cloud.Location{}, err
	}
	s := cloud.Location{Here: true}
	for _, t := range found {
		s.See(t.here(), t.VNIC, t.to.ID)
	}
	return s, nil
}

// Ensure moves the addresses that other VNICs have. Each change names the observed version, so the
// API refuses a change that arrives after another node's.
func (p *Provider) Ensure(ctx context.Context, all []message.Address) (changed bool, err error) {
	found, err := p.fetch(ctx, all)
	if err != nil {
		return false, err
	}
	for _, t := range found {
		if t.here() && !cloud.Blind(ctx) {
			continue
		}
		e := cloud.Change(ctx, t.ID, func() error { return p.api.Load().assign(ctx, t.private, t.to.ID) })
		changed, err = changed || e == nil, errors.Join(err, e)
	}
	return changed, err
}

// A target is a private address and the VNIC here that is to have it.
type target struct {
	private
	to vnic
}

func (t target) here() bool { return t.VNIC == t.to.ID }

func (p *Provider) fetch(ctx context.Context, all []message.Address) ([]target, error) {
	for _, a := range all {
		if !slices.Equal(a.Words, []string{"private_ip"}) || a.Address.Is6() {
			return nil, cloud.Fault("announce "+a.Address.String(), fmt.Errorf("%q: must be private_ip, for an IPv4 address", strings.Join(a.Words, " ")), message.Config)
		}
	}
	if p.api.Load() == nil {
		a, err := login(ctx, p.settings, p.client)
		if err != nil {
			return nil, err
		}
		p.api.Store(a)
	}
	b, err := metadata(ctx, p.settings, p.client, "/vnics/")
	if err != nil {
		return nil, err
	}
	var vnics []vnic
	if err := json.Unmarshal(b, &vnics); err != nil {
		return nil, cloud.Fault("read the metadata of this instance", err, message.Retryable)
	}
	var found []target
	for _, a := range all {
		attempt := "look for private address " + a.Address.String()
		i := slices.IndexFunc(vnics, func(v vnic) bool { return v.Subnet.Contains(a.Address) })
		if i < 0 {
			return nil, cloud.Fault(attempt, errors.New("no VNIC of this instance is in its subnet"), message.Config)
		}
		has, err := p.found.Read(ctx, vnics[i].ID+" "+a.Address.String(), func() (private, error) { return p.api.Load().find(ctx, vnics[i].ID, a.Address) })
		if err != nil {
			return nil, err
		}
		found = append(found, target{has, vnics[i]})
	}
	return found, nil
}

// A vnic is as the metadata have it.
type vnic struct {
	ID     string       `json:"vnicId"`
	Subnet netip.Prefix `json:"subnetCidrBlock"`
}

// A private address, of version ETag.
type private struct {
	ID      string `json:"id"`
	Address string `json:"ipAddress"`
	VNIC    string `json:"vnicId"`
	Primary bool   `json:"isPrimary"`
	ETag    string `json:"-"`
}

// find returns the private address that there is in the subnet of a VNIC.
func (a *api) find(ctx context.Context, vnic string, ip netip.Addr) (private, error) {
	attempt := "look for private address " + ip.String()
	var in struct {
		Subnet string `json:"subnetId"`
	}
	if _, err := a.ask(ctx, attempt, http.MethodGet, "/vnics/"+vnic, "", nil, &in); err != nil {
		return private{}, err
	}
	all, err := a.list(ctx, attempt, url.Values{"subnetId": {in.Subnet}, "ipAddress": {ip.String()}})
	if err != nil {
		return private{}, err
	}
	if len(all) == 0 { // Oracle deletes an ephemeral address that is unassigned, or whose instance is terminated
		return private{}, &message.Error{Class: message.Config, Deleted: true, Text: fmt.Sprintf(
			"%s: the subnet has no such address; if it had a reserved public IP, assign that again after you create the address with: "+
				"oci network vnic assign-private-ip --vnic-id %s --ip-address %s", attempt, vnic, ip)}
	}
	one := all[0]
	if one.Primary {
		return one, cloud.Fault(attempt, errors.New("it is the primary address of a VNIC and cannot be moved"), message.Config)
	}
	one.ETag, err = a.ask(ctx, attempt, http.MethodGet, "/privateIps/"+one.ID, "", nil, &one)
	return one, err
}

// assign moves a private address to a VNIC, if it is as it was seen.
func (a *api) assign(ctx context.Context, p private, vnic string) error {
	_, err := a.ask(ctx, fmt.Sprintf("assign private address %s to %s", p.Address, vnic), http.MethodPut, "/privateIps/"+p.ID, p.ETag, map[string]string{"vnicId": vnic}, nil)
	return err
}
