// Package digitalocean assigns DigitalOcean reserved IPs to this droplet.
package digitalocean

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/digitalocean/godo"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// Provider is a team of DigitalOcean, seen from one of its droplets.
type Provider struct {
	api      *godo.Client
	client   *http.Client
	metadata string
	self     atomic.Int64 // the ID of this droplet; 0: not asked yet
}

// New returns a provider. It sends nothing yet.
func New(_ context.Context, c message.Cloud, client *http.Client) (cloud.Provider, error) {
	token, err := driver.ReadSecret(c.Credentials)
	if err != nil {
		return nil, err
	}
	options := []godo.ClientOpt{godo.SetUserAgent("raftvip"), godo.SetRequestHeaders(map[string]string{"Authorization": "Bearer " + token})}
	if c.Endpoint != "" {
		options = append(options, godo.SetBaseURL(strings.TrimRight(c.Endpoint, "/")+"/"))
	}
	api, err := godo.New(client, options...)
	if err != nil {
		return nil, cloud.Fault("cloud "+c.Name+": endpoint", err, message.Config)
	}
	p := &Provider{api: api, client: client, metadata: "http://169.254.169.254"}
	if c.Metadata != "" {
		p.metadata = strings.TrimRight(c.Metadata, "/")
	}
	return p, nil
}

// Preflight checks that the reserved IPs exist and fit. It cannot check the token's permission to assign
// them, because the API has no dry run.
func (p *Provider) Preflight(ctx context.Context, all []message.Address) error {
	self, _, err := p.fetch(ctx, all)
	if err != nil {
		return err
	}
	return p.checkRoom(ctx, self, all)
}

// Observe asks which droplets the reserved IPs are assigned to.
func (p *Provider) Observe(ctx context.Context, all []message.Address) (cloud.Location, error) {
	self, found, err := p.fetch(ctx, all)
	if err != nil {
		return cloud.Location{}, err
	}
	i := slices.IndexFunc(found, func(r reserved) bool { return r.droplet != self })
	if i < 0 {
		return cloud.Location{Here: true}, nil
	}
	var s cloud.Location
	if found[i].droplet != 0 {
		s.Holder = fmt.Sprintf("droplet %d", found[i].droplet)
	}
	return s, nil
}

// Ensure assigns the reserved IPs that are not here, one after the other: a droplet takes part in
// one action at a time.
func (p *Provider) Ensure(ctx context.Context, all []message.Address) (changed bool, err error) {
	self, found, err := p.fetch(ctx, all)
	if err != nil {
		return false, err
	}
	for _, r := range found {
		if r.droplet == self {
			continue
		}
		changed = true
		if e := p.assign(ctx, r.Address, self); e != nil {
			err = errors.Join(err, fault(fmt.Sprintf("assign reserved IP %s to droplet %d", r.Address.Address, self), e))
		}
	}
	return changed, err
}

// assign assigns a reserved IP to this droplet and waits for the result.
func (p *Provider) assign(ctx context.Context, a message.Address, self int) error {
	assign := p.api.ReservedIPActions.Assign
	if a.Address.Is6() {
		assign = p.api.ReservedIPV6Actions.Assign
	}
	action, _, err := assign(ctx, a.Address.String(), self)
	if err != nil {
		return err
	}
	for pause := 100 * time.Millisecond; action.Status == godo.ActionInProgress; pause = min(2*pause, time.Second) {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-time.After(pause):
		}
		next, _, err := p.api.Actions.Get(ctx, action.ID)
		if err != nil {
			break // those of some addresses cannot be asked for; where the address is tells as well
		}
		action = next
	}
	droplet, err := p.holder(ctx, a)
	if err == nil && droplet != self {
		err = fmt.Errorf("action %d is %s, but the address has not moved", action.ID, action.Status)
	}
	return err
}

// A reserved IP and the ID of the droplet that it is assigned to, or 0.
type reserved struct {
	message.Address
	droplet int
}

// fetch returns this droplet's ID and the current assignments of the reserved IPs.
func (p *Provider) fetch(ctx context.Context, all []message.Address) (self int, found []reserved, err error) {
	for _, a := range all {
		if !slices.Equal(a.Words, []string{"reserved_ip"}) {
			return 0, nil, cloud.Fault("announce "+a.Address.String(), fmt.Errorf("%q: must be reserved_ip", strings.Join(a.Words, " ")), message.Config)
		}
	}
	if self, err = p.droplet(ctx); err != nil {
		return 0, nil, err
	}
	for _, a := range all {
		droplet, err := p.holder(ctx, a)
		if err != nil {
			return 0, nil, fault("look for reserved IP "+a.Address.String(), err)
		}
		found = append(found, reserved{a, droplet})
	}
	return self, found, nil
}

// holder is the ID of the droplet that a reserved IP is assigned to, or 0.
func (p *Provider) holder(ctx context.Context, a message.Address) (int, error) {
	var droplet *godo.Droplet
	if a.Address.Is6() {
		r, _, err := p.api.ReservedIPV6s.Get(ctx, a.Address.String())
		if err != nil {
			return 0, err
		}
		droplet = r.Droplet
	} else {
		r, _, err := p.api.ReservedIPs.Get(ctx, a.Address.String())
		if err != nil {
			return 0, err
		}
		droplet = r.Droplet
	}
	if droplet == nil {
		return 0, nil
	}
	return droplet.ID, nil
}

// droplet returns this droplet's ID.
func (p *Provider) droplet(ctx context.Context) (int, error) {
	if id := p.self.Load(); id != 0 {
		return int(id), nil
	}
	b, err := cloud.Metadata(ctx, p.client, p.metadata+"/metadata/v1/id", nil)
	if err != nil {
		return 0, err
	}
	id, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		return 0, cloud.Fault("read the ID of this droplet", err, message.Retryable)
	}
	p.self.Store(int64(id))
	return id, nil
}

func fault(attempt string, err error) error {
	class := message.Retryable
	var refused *godo.ErrorResponse
	if errors.As(err, &refused) {
		class = cloud.ClassOf(refused.Response.StatusCode)
		if refused.Response.StatusCode == http.StatusUnprocessableEntity && strings.Contains(refused.Message, "pending event") {
			class = message.Conflict // another assignment is under way
		}
	}
	return cloud.Fault(attempt, err, class)
}
