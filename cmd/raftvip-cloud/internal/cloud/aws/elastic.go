package aws

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// An association is the current target of an elastic IP.
type association struct {
	Public  string `xml:"publicIp"`
	ID      string `xml:"associationId"` // "": nowhere
	NIC     string `xml:"networkInterfaceId"`
	Private string `xml:"privateIpAddress"`
}

// holder is the interface that e leads to as it should, or whatever it leads to otherwise.
func (a association) holder(e elastic) string {
	if e.private.IsValid() && a.Private != e.private.String() && a.NIC != "" {
		return a.NIC + " at " + a.Private
	}
	return a.NIC
}

func (p *Provider) findElastic(ctx context.Context, e elastic) (nic, association, error) {
	own, err := p.nic(ctx, e.device)
	if err != nil {
		return own, association{}, err
	}
	attempt := "look for " + e.allocation
	found, err := p.associations.Read(ctx, e.allocation, func() ([]association, error) {
		var out struct {
			All []association `xml:"addressesSet>item"`
		}
		err := p.call(ctx, attempt, act("DescribeAddresses").list("AllocationId", e.allocation), &out)
		return out.All, err
	})
	if err != nil {
		return own, association{}, err
	}
	if len(found) != 1 {
		return own, association{}, cloud.Fault(attempt, errors.New("there is no such elastic address"), message.Config)
	}
	at := found[0]
	if at.Public != e.public.String() {
		return own, at, cloud.Fault("announce "+e.public.String(), fmt.Errorf("%s is %s", e.allocation, at.Public), message.Config)
	}
	return own, at, nil
}

// checkElastic asks whether the elastic IP may be associated. It leaves out the target private
// address, which may also move and may not be here yet.
func (p *Provider) checkElastic(ctx context.Context, e elastic) error {
	own, at, err := p.findElastic(ctx, e)
	if err == nil {
		err = p.checkTarget(ctx, own, e)
	}
	if err != nil {
		return err
	}
	if p.strict && at.ID != "" {
		err := p.call(ctx, "disassociate "+e.public.String(), act("DisassociateAddress").with("AssociationId", at.ID).dryRun(), nil)
		if cloud.Is(err, message.Auth) {
			return err
		}
	}
	ask := act("AssociateAddress").with("AllocationId", e.allocation).with("NetworkInterfaceId", own.id).with("AllowReassociation", "true")
	return p.call(ctx, "associate "+e.public.String(), ask.dryRun(), nil)
}

func (e elastic) leadsTo(a privateAddress) bool {
	return a.Address == e.private.String() || a.Primary && !e.private.IsValid()
}

// checkTarget refuses a private address that has another elastic IP, which EC2 would disassociate.
func (p *Provider) checkTarget(ctx context.Context, own nic, e elastic) error {
	described, err := p.describe(ctx, own)
	if err != nil && !cloud.Is(err, message.Auth) {
		return err
	}
	cloud.Optional(ctx, err)
	for _, to := range described.IPv4 {
		switch {
		case !e.leadsTo(to) || to.Public == "" || to.Allocation == e.allocation:
		case to.Allocation == "":
			cloud.Warn(ctx, fmt.Sprintf("%s replaces this node's automatic public address %s, and the node may get none back after a move; add: to PRIVATE", e.public, to.Public))
		default:
			return cloud.Fault("associate "+e.public.String(), fmt.Errorf("it would displace %s from %s; name another private address with: to PRIVATE", to.Public, to.Address), message.Config)
		}
	}
	return nil
}

// associateTimeout limits the wait for the answer to AssociateAddress, which is lost if the request
// changes the public source of its own connection.
const associateTimeout = 5 * time.Second

// takeElastic associates an elastic IP with this machine. With fencing strict it first removes the
// observed association by its ID, and then associates the address only if it is still free.
func (p *Provider) takeElastic(ctx context.Context, e elastic) (bool, error) {
	own, at, err := p.findElastic(ctx, e)
	here := at.holder(e) == own.id
	if err != nil || here && !cloud.Blind(ctx) {
		return false, err
	}
	if err := p.checkTarget(ctx, own, e); err != nil {
		return false, err
	}
	if p.strict && at.ID != "" && !here {
		err := p.call(ctx, fmt.Sprintf("take %s from %s", e.public, at.NIC), act("DisassociateAddress").with("AssociationId", at.ID), nil)
		// The association may have ended with the move of its private address. If it has not, EC2 refuses the next step.
		if err != nil && !(cloud.Blind(ctx) && cloud.Is(err, message.Conflict)) {
			return false, err
		}
	}
	give := act("AssociateAddress").with("AllocationId", e.allocation).with("NetworkInterfaceId", own.id).with("AllowReassociation", strconv.FormatBool(!p.strict))
	if e.private.IsValid() {
		give.with("PrivateIpAddress", e.private.String())
	}
	ctx, cancel := context.WithTimeout(ctx, associateTimeout)
	defer cancel()
	err = p.call(ctx, fmt.Sprintf("associate %s with %s", e.public, own.id), give, nil)
	return err == nil, err
}
