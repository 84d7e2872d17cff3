package azure

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A network is the network interfaces of this machine and of those that have the wanted addresses.
type network struct {
	self machine
	all  []*nic
}

// network looks in this machine's resource group, and in the whole subscription only if something is
// missing there. Lists can lag by minutes, so each interface that matters is read again by its ID.
func (p *Provider) network(ctx context.Context, w wanted) (network, error) {
	n := network{self: p.self}
	err := p.search(ctx, &n, w, networkPath(p.self.Subscription, p.self.Group))
	if err == nil && !n.complete(w) {
		err = p.unlisted(ctx, &n)
	}
	readsGroup := err == nil
	if cloud.Is(err, message.Auth) || readsGroup && !n.complete(w) {
		err = p.search(ctx, &n, w, "/subscriptions/"+p.self.Subscription+"/providers/Microsoft.Network/")
	}
	if _, unknown := n.own(""); readsGroup && unknown == nil && cloud.Is(err, message.Auth) {
		return n, nil // the role may cover only the resource group, and Azure refuses an address that is in use
	}
	return n, err
}

func (p *Provider) search(ctx context.Context, n *network, w wanted, scope string) error {
	entries, err := list[json.RawMessage](ctx, p, "list network interfaces", scope+"networkInterfaces")
	if err != nil {
		return err
	}
	for _, entry := range entries {
		var listed nic
		if listed.UnmarshalJSON(entry) != nil || !n.needs(&listed, w) {
			continue // an unreadable interface of another machine must not stop a move
		}
		if err := p.add(ctx, n, listed.ID); err != nil {
			return err
		}
	}
	return nil
}

// unlisted adds the interfaces that a lagging list may have missed: those that have mattered before,
// and those that this machine's own resource names, if the role may read that.
func (p *Provider) unlisted(ctx context.Context, n *network) error {
	var vm struct {
		Properties struct {
			NetworkProfile struct{ NetworkInterfaces []reference }
		}
	}
	if _, err := n.own(""); err != nil {
		_ = p.get(ctx, "read this machine", p.endpoint+p.self.ID+"?api-version=2024-07-01", &vm) // own reports what is missing
	}
	for _, i := range vm.Properties.NetworkProfile.NetworkInterfaces {
		p.seen.Store(i.ID, true)
	}
	for id := range p.seen.Range {
		if err := p.add(ctx, n, id.(string)); err != nil {
			return err
		}
	}
	return nil
}

// add reads an interface by its ID, unless the network has it already.
func (p *Provider) add(ctx context.Context, n *network, id string) error {
	if slices.ContainsFunc(n.all, func(known *nic) bool { return strings.EqualFold(known.ID, id) }) {
		return nil
	}
	var fresh nic
	switch err := p.get(ctx, "read network interface "+last(id), id, &fresh); {
	case err == nil:
		n.all = append(n.all, &fresh)
		p.seen.Store(id, true)
	case cloud.Is(err, message.Config): // it was deleted
		p.seen.Delete(id)
	default:
		return err
	}
	return nil
}

func (n network) needs(i *nic, w wanted) bool {
	return strings.EqualFold(i.Properties.Machine.ID, n.self.ID) ||
		slices.ContainsFunc(w.configured, func(a configured) bool { return i.find(a.address) != nil })
}

// complete reports whether each device's interface and each address's holder is known.
func (n network) complete(w wanted) bool {
	for _, a := range w.configured {
		if own, err := n.own(a.device); err != nil || n.holder(own, a.address) == nil {
			return false
		}
	}
	for _, r := range w.routes {
		if _, err := n.own(r.device); err != nil {
			return false
		}
	}
	return true
}

// own finds the interface of a device. A device without a MAC address, such as lo, stands for the
// machine's primary interface.
func (n network) own(device string) (*nic, error) {
	attempt := "look for the network interface of device " + device
	mac := ""
	if device != "" {
		d, err := net.InterfaceByName(device)
		if err != nil {
			return nil, cloud.Fault(attempt, err, message.Config)
		}
		mac = strings.ReplaceAll(d.HardwareAddr.String(), ":", "-")
	}
	for _, i := range n.all {
		if strings.EqualFold(i.Properties.Machine.ID, n.self.ID) &&
			(mac == "" && i.Properties.Primary || mac != "" && strings.EqualFold(i.Properties.MAC, mac)) {
			return i, nil
		}
	}
	return nil, cloud.Fault(attempt, fmt.Errorf("none is listed for %s; a new machine appears within minutes, otherwise its role lacks Microsoft.Network/networkInterfaces/read", n.self.Name), message.Conflict)
}

// holder is the interface in the subnet of own that has the address, or nil.
func (n network) holder(own *nic, a netip.Addr) *nic {
	at := slices.IndexFunc(n.all, func(i *nic) bool {
		return strings.EqualFold(i.first().Properties.Subnet.ID, own.first().Properties.Subnet.ID) && i.find(a) != nil
	})
	if at < 0 {
		return nil
	}
	return n.all[at]
}
