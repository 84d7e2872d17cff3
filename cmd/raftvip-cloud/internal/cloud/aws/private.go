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
	var out enis
	if err := p.call(ctx, "look at "+own.id, act("DescribeNetworkInterfaces").list("NetworkInterfaceId", own.id), &out); err != nil {
		return eni{}, err
	}
	if len(out.All) == 0 {
		return eni{}, cloud.Fault("look at "+own.id, errors.New("EC2 does not list it yet"), message.Conflict)
	}
	return out.All[0], nil
}

type enis struct {
	All []eni `xml:"networkInterfaceSet>item"`
}

// holders asks which interfaces of the subnet have the addresses.
func (p *Provider) holders(ctx context.Context, own nic, all []netip.Addr) (map[netip.Addr]string, error) {
	found := make(map[netip.Addr]string)
	for name, some := range byFamily(all) {
		ask := act("DescribeNetworkInterfaces").
			with("Filter.1.Name", "subnet-id").list("Filter.1.Value", own.subnet).
			with("Filter.2.Name", name).list("Filter.2.Value", texts(some)...)
		var out enis
		if err := p.call(ctx, "find the holder of "+strings.Join(texts(some), ", "), ask, &out); err != nil {
			return nil, err
		}
		for _, i := range out.All {
			for _, a := range i.addresses() {
				found[a] = i.ID
			}
			for _, a := range i.IPv4 {
				if a.Primary && i.ID != own.id && slices.Contains(texts(some), a.Address) {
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

func texts(all []netip.Addr) []string {
	var s []string
	for _, a := range all {
		s = append(s, a.String())
	}
	return s
}

// checkPrivate returns an error if the addresses could not be assigned to the device's interface.
func (p *Provider) checkPrivate(ctx context.Context, device string, all []netip.Addr) error {
	own, err := p.nic(ctx, device)
	if err != nil {
		return err
	}
	for _, a := range all {
		item := "subnet-ipv4-cidr-block"
		if a.Is6() {
			item = "subnet-ipv6-cidr-blocks"
		}
		blocks, err := p.metadata(ctx, own.path(item))
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(strings.Fields(blocks), func(s string) bool {
			block, err := netip.ParsePrefix(s)
			return err == nil && block.Contains(a)
		}) {
			return &message.Error{Class: message.Config, Text: fmt.Sprintf("%s is not in subnet %s (%s) of %s; use route to move an address between subnets",
				a, own.subnet, strings.Join(strings.Fields(blocks), ", "), own.id)}
		}
	}
	if _, err = p.holders(ctx, own, all); err != nil {
		return err
	}
	return p.checkRoom(ctx, own, all)
}

// checkRoom compares the number of addresses with the limit of the instance type.
func (p *Provider) checkRoom(ctx context.Context, own nic, wanted []netip.Addr) error {
	described, err := p.describe(ctx, own)
	if err != nil {
		return err
	}
	kind, err := p.metadata(ctx, "instance-type")
	if err != nil {
		return err
	}
	var limits struct {
		IPv4 int `xml:"instanceTypeSet>item>networkInfo>ipv4AddressesPerInterface"`
		IPv6 int `xml:"instanceTypeSet>item>networkInfo>ipv6AddressesPerInterface"`
	}
	cloud.Optional(ctx, p.call(ctx, "check the address limit of "+kind, act("DescribeInstanceTypes").list("InstanceType", kind), &limits))
	all := append(described.addresses(), wanted...)
	slices.SortFunc(all, netip.Addr.Compare)
	for _, some := range byFamily(slices.Compact(all)) {
		limit := limits.IPv4
		if some[0].Is6() {
			limit = limits.IPv6
		}
		if limit > 0 && len(some) > limit {
			return cloud.Fault("assign addresses to "+own.id, fmt.Errorf("it would have %d of one family, and %s allows %d; use a larger instance type or route", len(some), kind, limit), message.Config)
		}
	}
	return nil
}

// takePrivate assigns the addresses to the device's interface.
func (p *Provider) takePrivate(ctx context.Context, device string, all []netip.Addr) (bool, error) {
	own, err := p.nic(ctx, device)
	if err != nil {
		return false, err
	}
	holders, err := p.holders(ctx, own, all)
	if err != nil && !p.blind(err) {
		return false, err
	}
	missing := slices.DeleteFunc(slices.Clone(all), func(a netip.Addr) bool { return holders[a] == own.id })
	for _, some := range byFamily(missing) {
		from := make(map[string][]netip.Addr)
		for _, a := range some {
			// AWS reassigns IPv4 addresses by itself, and IPv6 addresses never.
			if id := holders[a]; id != "" && (p.strict || a.Is6()) {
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
	return true, p.confirm(ctx, own, missing)
}

// unassign takes addresses of one family from another interface.
func (p *Provider) unassign(ctx context.Context, id string, all []netip.Addr) error {
	take := act("UnassignPrivateIpAddresses").list("PrivateIpAddress", texts(all)...)
	if all[0].Is6() {
		take = act("UnassignIpv6Addresses").list("Ipv6Addresses", texts(all)...)
	}
	return p.call(ctx, "take "+strings.Join(texts(all), ", ")+" from "+id, take.with("NetworkInterfaceId", id), nil)
}

// assign assigns addresses of one family.
func (p *Provider) assign(ctx context.Context, own nic, all []netip.Addr) error {
	give := act("AssignPrivateIpAddresses").list("PrivateIpAddress", texts(all)...).with("AllowReassignment", strconv.FormatBool(!p.strict))
	if all[0].Is6() {
		give = act("AssignIpv6Addresses").list("Ipv6Addresses", texts(all)...)
	}
	return p.call(ctx, "assign "+strings.Join(texts(all), ", ")+" to "+own.id, give.with("NetworkInterfaceId", own.id), nil)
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
			return &message.Error{Class: message.Conflict, Text: "the metadata of " + own.id + " does not list " + strings.Join(texts(missing), ", ") + " yet"}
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
		select {
		case <-ctx.Done():
			return cloud.Fault("wait until "+own.id+" has "+strings.Join(texts(all), ", "), context.Cause(ctx), message.Retryable)
		case <-time.After(confirmInterval):
		}
	}
}
