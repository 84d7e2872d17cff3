package hetzner

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/hetznercloud/hcloud-go/v2/hcloud"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// findFloating returns the project's floating IPs, and each that has some of the addresses, once.
func (p *Provider) findFloating(ctx context.Context, all []message.Address) (ips, found []*hcloud.FloatingIP, err error) {
	if len(all) == 0 {
		return nil, nil, nil
	}
	ips, err = p.floating.Read(ctx, "project", func() ([]*hcloud.FloatingIP, error) {
		listed, err := p.api.FloatingIP.All(ctx)
		return listed, fault("list floating IPs", err)
	})
	if err != nil {
		return nil, nil, err
	}
	for _, a := range all {
		i := slices.IndexFunc(ips, func(f *hcloud.FloatingIP) bool { return names(a, f) })
		if i < 0 {
			return nil, nil, cloud.Fault("look for "+strings.Join(a.Words, " "), fmt.Errorf("the project has no such floating IP with the address %s", a.Address), message.Config)
		}
		if !slices.Contains(found, ips[i]) {
			found = append(found, ips[i])
		}
	}
	return ips, found, nil
}

// names reports whether an address belongs to a floating IP. An IPv6 one is a network of 64 bits.
func names(a message.Address, f *hcloud.FloatingIP) bool {
	has := f.IP.Equal(a.Address.AsSlice()) || f.Network != nil && f.Network.Contains(a.Address.AsSlice())
	return has && (len(a.Words) == 1 || a.Words[1] == f.Name)
}

// maxFloating is Hetzner's limit for a server.
const maxFloating = 20

// checkRoom checks that this server can have the floating IPs, together with those of other instances.
func (s state) checkRoom(beside []message.Address) error {
	var has, others []*hcloud.FloatingIP
	for _, f := range s.project {
		if holder(f) == s.self.ID {
			has = append(has, f)
		} else if slices.ContainsFunc(beside, func(a message.Address) bool { return names(a, f) }) {
			others = append(others, f)
		}
	}
	return cloud.Fits("floating IPs on this server", "Hetzner", maxFloating, has, s.floating, others)
}

// holder is the ID of the server that has a floating IP, or 0.
func holder(f *hcloud.FloatingIP) int64 {
	if f.Server == nil {
		return 0
	}
	return f.Server.ID
}

// assign assigns the floating IPs to this server, as many at a time as the API accepts. A running
// action may lock its resources until it ends.
func (p *Provider) assign(ctx context.Context, s state) (changed bool, err error) {
	left := slices.DeleteFunc(slices.Clone(s.floating), func(f *hcloud.FloatingIP) bool { return holder(f) == s.self.ID && !cloud.Blind(ctx) })
	for len(left) > 0 {
		var running []*hcloud.Action
		var locked []*hcloud.FloatingIP
		var why error
		for _, f := range left {
			attempt := fmt.Sprintf("assign floating IP %s to server %d", f.Name, s.self.ID)
			e := cloud.Change(ctx, attempt, func() error {
				action, err := p.reassign(ctx, f, s.self)
				if err == nil {
					running = append(running, action)
				}
				return err
			})
			refused := fault(attempt, e)
			if hcloud.IsError(e, hcloud.ErrorCodeLocked) {
				locked, why = append(locked, f), refused
			} else {
				err = errors.Join(err, refused)
			}
		}
		if len(running) == 0 {
			return changed, errors.Join(err, why)
		}
		changed = true
		if e := fault(fmt.Sprintf("wait for floating IPs of server %d", s.self.ID), p.api.Action.WaitFor(ctx, running...)); e != nil && !cloud.SkipWait(ctx, e) {
			return changed, errors.Join(err, e)
		}
		left = locked
	}
	return changed, err
}

// reassign begins to assign a floating IP. Hetzner's own tools do that directly, but its API description also lists a
// refusal for an assigned one.
func (p *Provider) reassign(ctx context.Context, f *hcloud.FloatingIP, to *hcloud.Server) (*hcloud.Action, error) {
	action, _, err := p.api.FloatingIP.Assign(ctx, f, to)
	if mayBeHere := cloud.Blind(ctx); mayBeHere || !hcloud.IsError(err, "floating_ip_assigned") {
		return action, err
	}
	if action, _, err = p.api.FloatingIP.Unassign(ctx, f); err == nil {
		err = p.api.Action.WaitFor(ctx, action)
	}
	if err == nil {
		action, _, err = p.api.FloatingIP.Assign(ctx, f, to)
	}
	return action, err
}
