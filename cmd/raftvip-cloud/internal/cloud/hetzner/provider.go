// Package hetzner moves Hetzner Cloud floating IPs and the alias IPs of private networks.
package hetzner

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"
	"github.com/hetznercloud/hcloud-go/v2/hcloud/metadata"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// Provider is a project of Hetzner Cloud, seen from one of its servers.
type Provider struct {
	api      *hcloud.Client
	meta     *metadata.Client
	self     atomic.Int64     // the ID of this server; 0: not asked yet
	moving   cloud.ChangeLock // to move alias IPs
	floating cloud.Memory[[]*hcloud.FloatingIP]
	// networkOf has the *hcloud.Network of each alias that was looked up, by netip.Addr.
	networkOf sync.Map
}

// New returns a provider. It sends nothing yet.
func New(_ context.Context, c message.Cloud, client *http.Client) (cloud.Provider, error) {
	token, err := driver.ReadSecret(c.Credentials)
	if err != nil {
		return nil, err
	}
	api := []hcloud.ClientOption{
		hcloud.WithHTTPClient(client),
		hcloud.WithToken(token),
		hcloud.WithApplication("raftvip", ""),
		hcloud.WithRetryOpts(hcloud.RetryOpts{MaxRetries: 0}),
		hcloud.WithPollOpts(hcloud.PollOpts{BackoffFunc: hcloud.ExponentialBackoffWithOpts(hcloud.ExponentialBackoffOpts{
			Base: 100 * time.Millisecond, Multiplier: 1.5, Cap: time.Second,
		})}),
	}
	if c.Endpoint != "" {
		api = append(api, hcloud.WithEndpoint(c.Endpoint))
	}
	own := *client // the metadata client sets its timeout
	meta := []metadata.ClientOption{metadata.WithHTTPClient(&own)}
	if c.Metadata != "" {
		meta = append(meta, metadata.WithEndpoint(c.Metadata+"/hetzner/v1/metadata"))
	}
	return &Provider{api: hcloud.NewClient(api...), meta: metadata.NewClient(meta...), moving: cloud.NewChangeLock()}, nil
}

// Reads reports whether a request is one of Preflight's empty updates.
func Reads(r *http.Request) bool { return r.Method == http.MethodPut }

// Preflight checks that the objects exist and sends empty updates. These change nothing, but fail
// with a read-only token.
func (p *Provider) Preflight(ctx context.Context, all, beside []message.Address) error {
	s, err := p.fetch(ctx, all, p.findNetworks)
	if err != nil {
		return err
	}
	if err := s.checkRoom(cloud.MovedBy("floating_ip", beside)); err != nil {
		return err
	}
	for _, f := range s.floating {
		_, _, err := p.api.FloatingIP.Update(ctx, f, hcloud.FloatingIPUpdateOpts{})
		if err := refused("change floating IP "+f.Name, err); err != nil {
			return err
		}
	}
	for _, n := range s.networks {
		if err := n.check(s.self.ID, cloud.MovedBy("alias_ip", beside)); err != nil {
			return err
		}
	}
	if len(s.networks) > 0 {
		_, _, err := p.api.Server.Update(ctx, s.self, hcloud.ServerUpdateOpts{})
		return refused(fmt.Sprintf("change server %d", s.self.ID), err)
	}
	return nil
}

// refused returns a fault if an empty update failed for lack of permission.
func refused(attempt string, err error) error {
	if err != nil && class(err) == message.Auth {
		return fault(attempt, err)
	}
	return nil
}

// Observe asks who has the addresses.
func (p *Provider) Observe(ctx context.Context, all []message.Address) (cloud.Location, error) {
	s, err := p.fetch(ctx, all, p.knownNetworks)
	if err != nil {
		return cloud.Location{}, err
	}
	sight := cloud.Location{Here: true, Self: []string{fmt.Sprintf("server %d", s.self.ID)}}
	see := func(holder int64) {
		if holder == s.self.ID {
			return
		}
		sight.Here = false
		if holder != 0 && sight.Holder == "" {
			sight.Holder = fmt.Sprintf("server %d", holder)
		}
	}
	for _, f := range s.floating {
		see(holder(f))
	}
	for _, n := range s.networks {
		if n.status(s.self.ID) != hcloud.NetworkMemberStatusOK {
			see(0)
		}
		for _, a := range n.wanted {
			see(n.holder(a))
		}
	}
	return sight, nil
}

// Ensure assigns the floating IPs, and moves the alias IPs, that are not here.
func (p *Provider) Ensure(ctx context.Context, all []message.Address) (bool, error) {
	// Aliases are written as a whole list without a condition, so only floating IPs move without a read.
	s, unread := p.fetch(ctx, all, p.findNetworks)
	if unread != nil && !cloud.Is(unread, message.Throttled) {
		return false, unread
	}
	changed, err := p.assign(ctx, s)
	err = errors.Join(err, unread)
	for _, n := range s.networks {
		moved, e := p.move(ctx, s.self, n)
		changed, err = changed || moved, errors.Join(err, e)
	}
	return changed, err
}

// A state is where the cloud delivers addresses now.
type state struct {
	self     *hcloud.Server       // only its ID
	project  []*hcloud.FloatingIP // all floating IPs
	floating []*hcloud.FloatingIP // the wanted ones
	networks []network
}

// fetch reads the state of the resources that the announce arguments name. If it cannot
// read the networks, it returns the floating IPs with the error.
func (p *Provider) fetch(ctx context.Context, all []message.Address, networks networkFinder) (state, error) {
	var floating, aliases []message.Address
	for _, a := range all {
		switch {
		case len(a.Words) == 1 && a.Words[0] == "alias_ip":
			aliases = append(aliases, a)
		case (len(a.Words) == 1 || len(a.Words) == 2) && a.Words[0] == "floating_ip":
			floating = append(floating, a)
		default:
			return state{}, cloud.Fault("announce "+a.Address.String(),
				fmt.Errorf("%q: must be floating_ip [NAME] or alias_ip", strings.Join(a.Words, " ")), message.Config)
		}
	}
	s := state{self: &hcloud.Server{ID: p.self.Load()}}
	if s.self.ID == 0 {
		id, err := p.meta.InstanceIDWithContext(ctx)
		if err != nil {
			return state{}, fault("ask the metadata for the ID of this server", err)
		}
		p.self.Store(id)
		s.self.ID = id
	}
	var err error
	if s.project, s.floating, err = p.findFloating(ctx, floating); err != nil {
		return state{}, err
	}
	s.networks, err = networks(ctx, s.self, aliases)
	return s, err
}

// fault classifies an error, which may be nil.
func fault(attempt string, err error) error {
	if err == nil {
		return nil
	}
	return cloud.Fault(attempt, err, class(err))
}

// passing has the codes of conditions that end by themselves.
var passing = []hcloud.ErrorCode{
	hcloud.ErrorCodeIPNotAvailable, hcloud.ErrorCodeLocked, hcloud.ErrorCodeConflict, hcloud.ErrorCodeResourceUnavailable, hcloud.ErrorCodeMaintenance,
}

// class follows the codes in https://docs.hetzner.cloud/#errors, and that of an action that has
// failed.
func class(err error) message.Class {
	var refused hcloud.Error
	var failed hcloud.ActionError
	switch {
	case hcloud.IsError(err, passing...):
		return message.Conflict
	case errors.As(err, &refused) && refused.Response() != nil:
		return cloud.ClassOf(refused.Response().StatusCode)
	case errors.As(err, &failed) && slices.Contains(passing, hcloud.ErrorCode(failed.Code)):
		return message.Conflict
	}
	return message.Retryable
}
