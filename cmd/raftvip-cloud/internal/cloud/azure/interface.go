package azure

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// A nic is a network interface. Fields that are not declared here are written back unchanged.
type nic struct {
	ID, Name, Etag string
	Properties     struct {
		MAC        string `json:"macAddress"` // as 00-0D-3A-01-02-03
		Primary    bool
		Forwarding bool                `json:"enableIPForwarding"`
		Machine    struct{ ID string } `json:"virtualMachine"`
		Addresses  []configuration     `json:"ipConfigurations"`
	}
	whole map[string]any
}

// A configuration is an address of a network interface.
type configuration struct {
	Name       string
	Properties struct {
		Address netip.Addr `json:"privateIPAddress"`
		Primary bool
		Subnet  struct{ ID string }
		Public  *struct{ ID string } `json:"publicIPAddress"`
		Groups  any                  `json:"applicationSecurityGroups"`
	}
}

// UnmarshalJSON implements json.Unmarshaler.
func (n *nic) UnmarshalJSON(b []byte) error {
	type known nic
	if err := json.Unmarshal(b, (*known)(n)); err != nil {
		return err
	}
	return json.Unmarshal(b, &n.whole)
}

// MarshalJSON implements json.Marshaler.
func (n *nic) MarshalJSON() ([]byte, error) { return json.Marshal(n.whole) }

func (n *nic) find(a netip.Addr) *configuration {
	i := slices.IndexFunc(n.Properties.Addresses, func(c configuration) bool { return c.Properties.Address == a })
	if i < 0 {
		return nil
	}
	return &n.Properties.Addresses[i]
}

// first returns the primary configuration, which every interface has.
func (n *nic) first() configuration {
	i := slices.IndexFunc(n.Properties.Addresses, func(c configuration) bool { return c.Properties.Primary })
	return n.Properties.Addresses[max(i, 0)]
}

// configurations are those of the whole, to be changed.
func (n *nic) configurations(change func([]any) []any) {
	p := n.whole["properties"].(map[string]any)
	p["ipConfigurations"] = change(p["ipConfigurations"].([]any))
}

// machine is the name of the machine that an interface is of, or its own; "": there is none.
func (n *nic) machine() string {
	switch {
	case n == nil:
		return ""
	case n.Properties.Machine.ID == "":
		return n.Name
	}
	return n.Properties.Machine.ID[strings.LastIndex(n.Properties.Machine.ID, "/")+1:]
}

// A network is all network interfaces of the subscription that this machine may see.
type network struct {
	self machine
	all  []*nic
}

func (p *Provider) network(ctx context.Context) (network, error) {
	n := network{self: p.self}
	for next := "/subscriptions/" + p.self.Subscription + "/providers/Microsoft.Network/networkInterfaces"; next != ""; {
		var page struct {
			Value    []*nic
			NextLink string
		}
		if err := p.get(ctx, "list network interfaces", next, &page); err != nil {
			return n, err
		}
		n.all = append(n.all, page.Value...)
		next = page.NextLink
	}
	n.all = slices.DeleteFunc(n.all, func(i *nic) bool { return len(i.Properties.Addresses) == 0 }) // it is being made
	return n, nil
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
	return nil, cloud.Fault(attempt, fmt.Errorf("%s has no network interface that its role may read", n.self.Name), message.Config)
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

// check returns an error if the address could not be moved to this machine.
func (n network) check(a message.Address) error {
	own, err := n.own(a.Device)
	if err != nil {
		return err
	}
	from := n.holder(own, a.Address)
	if from == nil || from == own {
		return nil
	}
	attempt := fmt.Sprintf("take %s from %s", a.Address, from.Name)
	switch c := from.find(a.Address).Properties; {
	case c.Primary:
		return cloud.Fault(attempt, errors.New("it is the primary address of that interface and cannot be removed"), message.Config)
	case c.Public != nil:
		return cloud.Fault(attempt, errors.New("a public address is attached to it and would be cut off: use a load balancer"), message.Config)
	}
	return nil
}

// takeConfigured moves IP configurations to this machine.
func (p *Provider) takeConfigured(ctx context.Context, n network, all []message.Address) (changed bool, err error) {
	gain, lose := make(map[*nic][]netip.Addr), make(map[*nic][]netip.Addr)
	for _, a := range all {
		if err := n.check(a); err != nil {
			return false, err
		}
		own, err := n.own(a.Device)
		if err != nil {
			return false, err
		}
		from := n.holder(own, a.Address)
		if from == own {
			continue
		}
		gain[own] = append(gain[own], a.Address)
		if from != nil {
			lose[from] = append(lose[from], a.Address)
		}
	}
	for i, some := range lose {
		i.remove(some)
		if err := p.put(ctx, fmt.Sprintf("take %s from %s", some, i.Name), i.ID, i.Etag, i); err != nil {
			return changed, err
		}
		changed = true
	}
	for i, some := range gain {
		i.add(some)
		if err := p.put(ctx, fmt.Sprintf("give %s to %s", some, i.Name), i.ID, i.Etag, i); err != nil {
			return changed, err
		}
		changed = true
	}
	return changed, nil
}

func (n *nic) remove(some []netip.Addr) {
	n.configurations(func(all []any) []any {
		var left []any
		for i, c := range n.Properties.Addresses {
			if !slices.Contains(some, c.Properties.Address) {
				left = append(left, all[i])
			}
		}
		return left
	})
}

// add gives an interface addresses in the subnet and the security groups of its first.
func (n *nic) add(some []netip.Addr) {
	like := n.first().Properties
	n.configurations(func(all []any) []any {
		for _, a := range some {
			version := "IPv4"
			if a.Is6() {
				version = "IPv6"
			}
			all = append(all, map[string]any{"name": name(a), "properties": map[string]any{
				"privateIPAddress": a, "privateIPAddressVersion": version, "privateIPAllocationMethod": "Static",
				"subnet": like.Subnet, "applicationSecurityGroups": like.Groups,
			}})
		}
		return all
	})
}

// name returns the name of the resource that raftvip creates for an address.
func name(a netip.Addr) string {
	return "raftvip-" + strings.NewReplacer(".", "-", ":", "-").Replace(a.StringExpanded())
}
