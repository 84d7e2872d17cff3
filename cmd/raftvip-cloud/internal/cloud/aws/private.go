package aws

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

// confirmInterval is how often the metadata is polled for a newly assigned address.
const confirmInterval = 200 * time.Millisecond

// A nic is a network interface of this machine.
type nic struct{ id, subnet, mac string }

// nic finds the interface of a device. A device without a MAC address, such as lo, stands for the
// machine's first interface.
func (p *Provider) nic(ctx context.Context, device string) (nic, error) {
	var n nic
	if device != "" {
		i, err := net.InterfaceByName(device)
		if err != nil {
			return n, cloud.Fault("look for device "+device, err, message.Config)
		}
		n.mac = i.HardwareAddr.String()
	}
	var err error
	if n.mac == "" {
		if n.mac, err = p.metadata(ctx, "mac"); err != nil {
			return n, err
		}
	}
	if n.id, err = p.metadata(ctx, n.path("interface-id")); err != nil {
		return n, fmt.Errorf("device %s (%s): %w", device, n.mac, err)
	}
	n.subnet, err = p.metadata(ctx, n.path("subnet-id"))
	return n, err
}

func (n nic) path(item string) string { return "network/interfaces/macs/" + n.mac + "/" + item }

func (p *Provider) metadata(ctx context.Context, path string) (string, error) {
	out, err := p.meta.GetMetadata(ctx, &imds.GetMetadataInput{Path: path})
	if err != nil {
		return "", cloud.Fault("ask the metadata for "+path, err, classOfMetadata(err, message.Config))
	}
	defer out.Content.Close()
	b, err := io.ReadAll(out.Content)
	if err != nil {
		return "", cloud.Fault("ask the metadata for "+path, err, message.Retryable)
	}
	return strings.TrimSpace(string(b)), nil
}

// An eni is a network interface, as EC2 has it.
type eni struct {
	ID          string           `xml:"networkInterfaceId"`
	SourceCheck bool             `xml:"sourceDestCheck"`
	IPv4        []privateAddress `xml:"privateIpAddressesSet>item"`
	IPv6        []string         `xml:"ipv6AddressesSet>item>ipv6Address"`
}

type privateAddress struct {
	Address    string `xml:"privateIpAddress"`
	Primary    bool   `xml:"primary"`
	Public     string `xml:"association>publicIp"`
	Allocation string `xml:"association>allocationId"` // "" for an automatic public address
}

func (i eni) addresses() (all []netip.Addr) {
	listed := slices.Clone(i.IPv6)
	for _, a := range i.IPv4 {
		listed = append(listed, a.Address)
	}
	for _, text := range listed {
		if a, err := netip.ParseAddr(text); err == nil {
			all = append(all, a)
		}
	}
	return all
}

// describe reads an interface of this machine.
func (p *Provider) describe(ctx context.Context, own nic) (eni, error) {
	found, err := p.findInterfaces(ctx, "look at "+own.id, act("DescribeNetworkInterfaces").list("NetworkInterfaceId", own.id))
	if err != nil {
		return eni{}, err
	}
	if len(found) == 0 {
		return eni{}, cloud.Fault("look at "+own.id, errors.New("EC2 does not list it yet"), message.Conflict)
	}
	return found[0], nil
}

// findInterfaces sends a DescribeNetworkInterfaces action.
func (p *Provider) findInterfaces(ctx context.Context, attempt string, ask action) ([]eni, error) {
	return p.interfaces.Read(ctx, fmt.Sprint(ask), func() ([]eni, error) {
		var out struct {
			All []eni `xml:"networkInterfaceSet>item"`
		}
		err := p.call(ctx, attempt, ask, &out)
		return out.All, err
	})
}

// A holding is the interface that has a private address, and the elastic IP that leads to it, or "".
type holding struct{ nic, allocation string }

// holders asks which interfaces of the subnet have the addresses.
func (p *Provider) holders(ctx context.Context, own nic, all []netip.Addr) (map[netip.Addr]holding, error) {
	found := make(map[netip.Addr]holding)
	for name, some := range byFamily(all) {
		ask := act("DescribeNetworkInterfaces").
			with("Filter.1.Name", "subnet-id").list("Filter.1.Value", own.subnet).
			with("Filter.2.Name", name).list("Filter.2.Value", display.Strings(some)...)
		listed, err := p.findInterfaces(ctx, "find the holder of "+display.Join(some, ", "), ask)
		if err != nil {
			return nil, err
		}
		for _, i := range listed {
			for _, a := range i.addresses() {
				found[a] = holding{nic: i.ID}
			}
			for _, a := range i.IPv4 {
				if ip, err := netip.ParseAddr(a.Address); err == nil {
					found[ip] = holding{i.ID, a.Allocation}
				}
				if a.Primary && i.ID != own.id && slices.Contains(display.Strings(some), a.Address) {
					return nil, cloud.Fault("take "+a.Address+" from "+i.ID, errors.New("it is the primary address of that interface and cannot be removed"), message.Config)
				}
			}
		}
	}
	return found, nil
}

// byFamily groups addresses by their DescribeNetworkInterfaces filter.
func byFamily(all []netip.Addr) map[string][]netip.Addr {
	by := make(map[string][]netip.Addr)
	for _, a := range all {
		name := "addresses.private-ip-address"
		if a.Is6() {
			name = "ipv6-addresses.ipv6-address"
		}
		by[name] = append(by[name], a)
	}
	return by
}

// takePrivate assigns the addresses to the device's interface.
func (p *Provider) takePrivate(ctx context.Context, device string, all []netip.Addr) (bool, error) {
	own, err := p.nic(ctx, device)
	if err != nil {
		return false, err
	}
	holders, err := p.holders(ctx, own, all)
	if err != nil && !cloud.SkipRead(ctx, err) {
		return false, err
	}
	missing := slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool {
		return holders[a].nic == own.id && (p.unassigns(a) || !cloud.Blind(ctx))
	})
	for _, some := range byFamily(missing) {
		from := make(map[string][]netip.Addr)
		for _, a := range some {
			if id := holders[a].nic; id != "" && p.unassigns(a) {
				from[id] = append(from[id], a)
			}
		}
		for id, held := range from {
			if err := p.unassign(ctx, id, held); err != nil {
				return false, err
			}
		}
		if err := p.assign(ctx, own, some); err != nil {
			return false, err
		}
	}
	if len(missing) == 0 {
		return false, p.delivered(ctx, own, all) // EC2's list may be ahead of the move, or stale
	}
	return true, p.confirm(ctx, own, all)
}

// unassigns reports whether a move begins by taking the address from its holder. AWS can reassign
// only IPv4 addresses in one step.
func (p *Provider) unassigns(a netip.Addr) bool { return p.strict || a.Is6() }

// unassign takes addresses of one family from another interface.
func (p *Provider) unassign(ctx context.Context, id string, all []netip.Addr) error {
	take := act("UnassignPrivateIpAddresses").list("PrivateIpAddress", display.Strings(all)...)
	if all[0].Is6() {
		take = act("UnassignIpv6Addresses").list("Ipv6Addresses", display.Strings(all)...)
	}
	return p.call(ctx, "take "+display.Join(all, ", ")+" from "+id, take.with("NetworkInterfaceId", id), nil)
}

// assign assigns addresses of one family.
func (p *Provider) assign(ctx context.Context, own nic, all []netip.Addr) error {
	give := act("AssignPrivateIpAddresses").list("PrivateIpAddress", display.Strings(all)...).with("AllowReassignment", strconv.FormatBool(!p.strict))
	if all[0].Is6() {
		give = act("AssignIpv6Addresses").list("Ipv6Addresses", display.Strings(all)...)
	}
	return p.call(ctx, "assign "+display.Join(all, ", ")+" to "+own.id, give.with("NetworkInterfaceId", own.id), nil)
}

// delivered returns a conflict unless the metadata lists the addresses.
func (p *Provider) delivered(ctx context.Context, own nic, all []netip.Addr) error {
	for _, missing := range byFamily(all) {
		item := "local-ipv4s"
		if missing[0].Is6() {
			item = "ipv6s"
		}
		have, err := p.metadata(ctx, own.path(item))
		if err != nil && !cloud.Is(err, message.Config) { // an empty list is 404
			return err
		}
		for text := range strings.FieldsSeq(have) {
			if a, err := netip.ParseAddr(text); err == nil {
				missing = slices.DeleteFunc(missing, func(m netip.Addr) bool { return m == a })
			}
		}
		if len(missing) > 0 {
			return &message.Error{Class: message.Conflict, Text: "the metadata of " + own.id + " does not list " + display.Join(missing, ", ") + " yet"}
		}
	}
	return nil
}

// confirm waits until the metadata lists the addresses, because AWS moves them asynchronously.
func (p *Provider) confirm(ctx context.Context, own nic, all []netip.Addr) error {
	for {
		if err := p.delivered(ctx, own, all); !cloud.Is(err, message.Conflict) {
			return err
		}
		if wait.Sleep(ctx, confirmInterval) != nil {
			return cloud.Fault("wait until "+own.id+" has "+display.Join(all, ", "), context.Cause(ctx), message.Retryable)
		}
	}
}
