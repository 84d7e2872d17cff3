package aws

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// checkPrivate returns an error if the addresses could not be assigned to the device's interface.
// named are the elastic IPs that the driver associates afterwards.
func (p *Provider) checkPrivate(ctx context.Context, device string, all []netip.Addr, named []elastic) error {
	own, err := p.nic(ctx, device)
	if err != nil {
		return err
	}
	holders, err := p.holders(ctx, own, all)
	if err != nil {
		return err
	}
	var trials []trial
	for _, a := range all {
		block, err := p.blockOf(ctx, own, a)
		if err != nil {
			return err
		}
		held := holders[a]
		if p.strict && held.allocation != "" && !slices.ContainsFunc(named, func(e elastic) bool { return e.allocation == held.allocation }) {
			return cloud.Fault("move "+a.String(), fmt.Errorf("fencing strict would cut off its elastic IP; add that to the instance with: elastic_ip %s to %s", held.allocation, a), message.Config)
		}
		if t := (trial{block.Masked().Addr(), held.nic}); !slices.Contains(trials, t) {
			trials = append(trials, t)
		}
	}
	for _, t := range trials {
		err = errors.Join(err, p.mayAssign(ctx, own, t))
	}
	return err
}

// blockOf returns the subnet's range that has the address.
func (p *Provider) blockOf(ctx context.Context, own nic, a netip.Addr) (netip.Prefix, error) {
	item := "subnet-ipv4-cidr-block"
	if a.Is6() {
		item = "subnet-ipv6-cidr-blocks"
	}
	blocks, err := p.metadata(ctx, own.path(item))
	if err != nil {
		return netip.Prefix{}, err
	}
	for text := range strings.FieldsSeq(blocks) {
		if block, err := netip.ParsePrefix(text); err == nil && block.Contains(a) {
			return block, nil
		}
	}
	return netip.Prefix{}, &message.Error{Class: message.Config, Text: fmt.Sprintf("%s is not in subnet %s (%s) of %s; use route to move an address between subnets",
		a, own.subnet, strings.Join(strings.Fields(blocks), ", "), own.id)}
}

// A trial stands in for the dry run that EC2 lacks for private addresses. It is a move of the
// subnet's first address, which AWS reserves and no interface can have.
type trial struct {
	reserved netip.Addr
	holder   string // of the real address, or ""
}

// mayAssign returns an error if EC2 refuses a trial for lack of permission.
func (p *Provider) mayAssign(ctx context.Context, own nic, t trial) error {
	ctx, reserved := cloud.Harmless(ctx), []netip.Addr{t.reserved}
	err := p.assign(ctx, own, reserved)
	if !cloud.Is(err, message.Auth) && t.holder != "" && p.unassigns(t.reserved) {
		err = p.unassign(ctx, t.holder, reserved)
	}
	if cloud.Is(err, message.Auth) {
		return fmt.Errorf("check the permission with a reserved address: %w", err)
	}
	return nil
}
