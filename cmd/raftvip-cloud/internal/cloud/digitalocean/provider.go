// Package digitalocean assigns DigitalOcean reserved IPs to this droplet.
package digitalocean

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/digitalocean/godo"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/internal/wait/backoff"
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
	return &Provider{api: api, client: client, metadata: strings.TrimRight(cmp.Or(c.Metadata, "http://169.254.169.254"), "/")}, nil
}

// Preflight checks that the reserved IPs exist and fit, and that the token may assign them.
func (p *Provider) Preflight(ctx context.Context, all, beside []message.Address) error {
	self, _, err := p.fetch(ctx, all)
	if err != nil {
		return err
	}
	err = p.checkRoom(ctx, self, all, beside)
	for _, a := range all {
		err = errors.Join(err, p.mayAssign(ctx, a))
	}
	return err
}

// mayAssign asks for an action of a type that does not exist, because the API has no dry run. The
// scope reserved_ip:update applies to the endpoint, whatever the type.
func (p *Provider) mayAssign(ctx context.Context, a message.Address) error {
	path := "v2/reserved_ips/"
	if a.Address.Is6() {
		path = "v2/reserved_ipv6/"
	}
	r, err := p.api.NewRequest(ctx, http.MethodPost, path+a.Address.String()+"/actions", godo.ActionRequest{"type": "raftvip_preflight"})
	if err == nil {
		_, err = p.api.Do(cloud.Harmless(ctx), r, nil)
	}
	if err := fault("check the token's scope reserved_ip:update", err); cloud.Is(err, message.Auth) {
		return err
	}
	return nil
}

// Observe asks which droplets the reserved IPs are assigned to.
func (p *Provider) Observe(ctx context.Context, all []message.Address) (cloud.Location, error) {
	self, found, err := p.fetch(ctx, all)
	if err != nil {
		return cloud.Location{}, err
	}
	name := func(droplet int) string {
		if droplet == 0 {
			return ""
		}
		return fmt.Sprintf("droplet %d", droplet)
	}
	s := cloud.Location{Here: true}
	for _, r := range found {
		s.See(r.droplet == self, name(r.droplet), name(self))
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
		attempt := fmt.Sprintf("assign reserved IP %s to droplet %d", r.Address.Address, self)
		err = errors.Join(err, cloud.Change(ctx, attempt, func() error { return p.assign(ctx, attempt, r, self) }))
	}
	return changed, err
}

// assign assigns a reserved IP to this droplet and waits for the result.
func (p *Provider) assign(ctx context.Context, attempt string, r reserved, self int) error {
	a := r.Address
	assign := p.api.ReservedIPActions.Assign
	if a.Address.Is6() {
		assign = p.api.ReservedIPV6Actions.Assign
	}
	action, _, err := assign(ctx, a.Address.String(), self)
	if refused := fault(attempt, err); r.locked && cloud.Is(refused, message.Config) {
		return cloud.Fault(attempt, err, message.Conflict)
	} else if refused != nil {
		return refused
	}
	if err := fault(attempt, p.wait(ctx, action, a, self)); !cloud.SkipWait(ctx, err) {
		return err
	}
	return nil
}

// wait waits until an action has brought a reserved IP to this droplet.
func (p *Provider) wait(ctx context.Context, action *godo.Action, a message.Address, self int) error {
	const firstPoll = 100 * time.Millisecond
	for pause := firstPoll; action.Status == godo.ActionInProgress; pause = backoff.Next(pause, firstPoll, time.Second) {
		if wait.Sleep(ctx, pause) != nil {
			return ctx.Err()
		}
		next, _, err := p.api.Actions.Get(ctx, action.ID)
		if err != nil {
			break // those of some addresses cannot be asked for; where the address is tells as well
		}
		action = next
	}
	now, err := p.find(ctx, a)
	if err != nil || now.droplet == self {
		return err
	}
	class := message.Conflict // the action still runs, or the read lags
	if action.Status == "errored" {
		class = message.Retryable
	}
	return &message.Error{Class: class, Text: fmt.Sprintf("action %d is %s, but the address has not moved", action.ID, action.Status)}
}

// A reserved IP and the ID of the droplet that it is assigned to, or 0.
type reserved struct {
	message.Address
	droplet int
	locked  bool // by a pending action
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
		r, err := p.find(ctx, a)
		if err := fault("look for reserved IP "+a.Address.String(), err); err != nil && !cloud.SkipRead(ctx, err) {
			return 0, nil, err
		}
		found = append(found, r)
	}
	return self, found, nil
}

// find reads a reserved IP. With an error it returns the address as unassigned.
func (p *Provider) find(ctx context.Context, a message.Address) (reserved, error) {
	found := reserved{Address: a}
	var droplet *godo.Droplet
	if a.Address.Is6() {
		r, _, err := p.api.ReservedIPV6s.Get(ctx, a.Address.String())
		if err != nil {
			return found, err
		}
		droplet = r.Droplet
	} else {
		r, _, err := p.api.ReservedIPs.Get(ctx, a.Address.String())
		if err != nil {
			return found, err
		}
		droplet, found.locked = r.Droplet, r.Locked
	}
	if droplet != nil {
		found.droplet = droplet.ID
	}
	return found, nil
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

// fault classifies an error, which may be nil.
func fault(attempt string, err error) error {
	if err == nil {
		return nil
	}
	class := message.Retryable
	if refused, ok := errors.AsType[*godo.ErrorResponse](err); ok {
		class = cloud.ClassOf(refused.Response.StatusCode)
		if refused.Response.StatusCode == http.StatusUnprocessableEntity && strings.Contains(refused.Message, "pending event") {
			class = message.Conflict // another assignment is under way
		}
	}
	return cloud.Fault(attempt, err, class)
}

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
