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

// findFloating returns each floating IP that has some of the addresses, once: an IPv6 one is a
// network of 64 bits.
func (p *Provider) findFloating(ctx context.Context, all []message.Address) ([]*hcloud.FloatingIP, error) {
	if len(all) == 0 {
		return nil, nil
	}
	ips, err := p.api.FloatingIP.All(ctx)
	if err != nil {
		return nil, fault("list floating IPs", err)
	}
	var found []*hcloud.FloatingIP
	for _, a := range all {
		i := slices.IndexFunc(ips, func(f *hcloud.FloatingIP) bool {
			has := f.IP.Equal(a.Address.AsSlice()) || f.Network != nil && f.Network.Contains(a.Address.AsSlice())
			return has && (len(a.Words) == 1 || a.Words[1] == f.Name)
		})
		if i < 0 {
			return nil, cloud.Fault("look for "+strings.Join(a.Words, " "), fmt.Errorf("the project has no such floating IP with the address %s", a.Address), message.Config)
		}
		if !slices.Contains(found, ips[i]) {
			found = append(found, ips[i])
		}
	}
	return found, nil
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
	left := slices.DeleteFunc(slices.Clone(s.floating), func(f *hcloud.FloatingIP) bool { return holder(f) == s.self.ID })
	for len(left) > 0 {
		var running []*hcloud.Action
		var locked []*hcloud.FloatingIP
		var why error
		for _, f := range left {
			action, _, e := p.api.FloatingIP.Assign(ctx, f, s.self)
			if e == nil {
				running = append(running, action)
				continue
			}
			refused := fault(fmt.Sprintf("assign floating IP %s to server %d", f.Name, s.self.ID), e)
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
		if e := p.api.Action.WaitFor(ctx, running...); e != nil {
			return changed, errors.Join(err, fault(fmt.Sprintf("wait for floating IPs of server %d", s.self.ID), e))
		}
		left = locked
	}
	return changed, err
}
