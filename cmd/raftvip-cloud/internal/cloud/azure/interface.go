package azure

import (
	"encoding/json"
	"errors"
	"net/netip"
	"path"
	"slices"
	"strings"
)

// A nic is a network interface. Fields that are not declared here are written back unchanged.
type nic struct {
	ID, Name, Etag string
	Properties     struct {
		MAC        string `json:"macAddress"` // as 00-0D-3A-01-02-03
		Primary    bool
		Forwarding bool            `json:"enableIPForwarding"`
		Machine    reference       `json:"virtualMachine"`
		Addresses  []configuration `json:"ipConfigurations"`
		Security   reference       `json:"networkSecurityGroup"`
		State      state           `json:"provisioningState"`
	}
	whole map[string]any
}

// A configuration is an address of a network interface.
type configuration struct {
	Name       string
	Properties struct {
		Address  privateAddress `json:"privateIPAddress"`
		Primary  bool
		Subnet   reference
		Public   reference   `json:"publicIPAddress"`
		Groups   []reference `json:"applicationSecurityGroups"`
		Pools    []reference `json:"loadBalancerBackendAddressPools"`
		NATRules []reference `json:"loadBalancerInboundNatRules"`
		Gateways []reference `json:"applicationGatewayBackendAddressPools"`
	}
}

// balancerLinks names the pools and rules that lead to the configuration. They are recorded in it, and a move deletes it.
func (c *configuration) balancerLinks() (names []string) {
	add := func(kind string, all []reference) {
		for _, r := range all {
			balancer := path.Dir(path.Dir(r.ID)) // the ID ends in BALANCER/TYPE/NAME
			names = append(names, kind+" "+last(balancer)+"/"+last(r.ID))
		}
	}
	add("backend pool", slices.Concat(c.Properties.Pools, c.Properties.Gateways))
	add("NAT rule", c.Properties.NATRules)
	return names
}

// A privateAddress is the zero value for a configuration that has a block of addresses.
type privateAddress struct{ netip.Addr }

// UnmarshalText implements encoding.TextUnmarshaler.
func (a *privateAddress) UnmarshalText(text []byte) error {
	a.Addr, _ = netip.ParseAddr(string(text))
	return nil
}

// UnmarshalJSON implements json.Unmarshaler.
func (n *nic) UnmarshalJSON(b []byte) error {
	type known nic
	if err := json.Unmarshal(b, (*known)(n)); err != nil {
		return err
	}
	if len(n.Properties.Addresses) == 0 {
		return errors.New("the interface has no IP configuration yet")
	}
	return json.Unmarshal(b, &n.whole)
}

// MarshalJSON implements json.Marshaler.
func (n *nic) MarshalJSON() ([]byte, error) { return json.Marshal(n.whole) }

func (n *nic) clone() (*nic, error) {
	b, err := n.MarshalJSON()
	if err != nil {
		return nil, err
	}
	c := new(nic)
	return c, c.UnmarshalJSON(b)
}

func (n *nic) find(a netip.Addr) *configuration {
	i := slices.IndexFunc(n.Properties.Addresses, func(c configuration) bool { return c.Properties.Address.Addr == a })
	if i < 0 {
		return nil
	}
	return &n.Properties.Addresses[i]
}

// delivers reports whether the address, and its public one, are in force on the interface.
func (n *nic) delivers(a configured) bool {
	c := n.find(a.address)
	return c != nil && n.Properties.State.inForce() && (a.public == "" || strings.EqualFold(c.Properties.Public.ID, a.public))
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
	return last(n.Properties.Machine.ID)
}

func (n *nic) remove(some []netip.Addr) {
	n.configurations(func(all []any) []any {
		var left []any
		for i, c := range n.Properties.Addresses {
			if !slices.Contains(some, c.Properties.Address.Addr) {
				left = append(left, all[i])
			}
		}
		return left
	})
}

// add gives an interface the addresses that it lacks, in the subnet and the security groups of its
// first, and attaches their public addresses.
func (n *nic) add(some []configured) {
	like := n.first().Properties
	n.configurations(func(all []any) []any {
		for _, a := range some {
			i := slices.IndexFunc(n.Properties.Addresses, func(c configuration) bool { return c.Properties.Address.Addr == a.address })
			if i < 0 {
				version := "IPv4"
				if a.address.Is6() {
					version = "IPv6"
				}
				i = len(all)
				all = append(all, map[string]any{"name": name(a.address), "properties": map[string]any{
					"privateIPAddress": a.address, "privateIPAddressVersion": version, "privateIPAllocationMethod": "Static",
					"subnet": like.Subnet, "applicationSecurityGroups": append([]reference{}, like.Groups...),
				}})
			}
			if a.public != "" {
				all[i].(map[string]any)["properties"].(map[string]any)["publicIPAddress"] = reference{a.public}
			}
		}
		return all
	})
}

// name returns the name of the resource that raftvip creates for an address.
func name(a netip.Addr) string {
	return "raftvip-" + strings.NewReplacer(".", "-", ":", "-").Replace(a.StringExpanded())
}
