// Package aws moves addresses in Amazon VPC: secondary private IPs, elastic IPs and routes.
//
// The AWS SDK finds credentials and signs requests. query.go implements the few EC2 actions needed,
// because the SDK's EC2 package takes 3 GB and minutes to compile.
package aws

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// Provider is a region of AWS, seen from one of its instances.
type Provider struct {
	client       *http.Client
	endpoint     string
	region       string
	credentials  aws.CredentialsProvider
	signer       *v4.Signer
	meta         *imds.Client
	strict       bool
	interfaces   cloud.Memory[[]eni]
	associations cloud.Memory[[]association]
}

// New returns a provider. It asks the metadata for the region and the domain of AWS where these are not
// set.
func New(ctx context.Context, s message.Cloud, client *http.Client) (cloud.Provider, error) {
	p := &Provider{
		client: client, endpoint: s.Endpoint, region: s.Region, strict: s.Strict, signer: v4.NewSigner(),
		// The SDK's own client would use the environment's proxy, and the gate would refuse its PUT.
		meta: imds.New(imds.Options{Endpoint: s.Metadata, HTTPClient: &http.Client{Transport: &http.Transport{}, Timeout: 2 * time.Second}}),
	}
	var err error
	if p.region == "" {
		if p.region, err = p.metadata(ctx, "placement/region"); err != nil {
			return nil, err
		}
	}
	if p.endpoint == "" {
		domain, err := p.metadata(ctx, "services/domain")
		if err != nil {
			return nil, err
		}
		p.endpoint = "https://ec2." + p.region + "." + domain
	}
	if s.Credentials == "" {
		p.credentials = aws.NewCredentialsCache(ec2rolecreds.New(func(o *ec2rolecreds.Options) { o.Client = p.meta }))
		return p, nil
	}
	if _, err := driver.ReadPrivate(s.Credentials); err != nil {
		return nil, err
	}
	file, err := config.LoadDefaultConfig(ctx, config.WithRegion(p.region), config.WithEC2IMDSEndpoint(s.Metadata),
		config.WithSharedConfigFiles([]string{}), config.WithSharedCredentialsFiles([]string{s.Credentials}),
		config.WithEC2RoleCredentialOptions(func(o *ec2rolecreds.Options) { o.Client = p.meta }),
		config.WithSharedConfigProfile(cmp.Or(s.Profile, "default")))
	if err != nil {
		return nil, cloud.Fault("read credentials "+s.Credentials, err, message.Config)
	}
	p.credentials = file.Credentials
	return p, nil
}

// Preflight implements cloud.Provider.
func (p *Provider) Preflight(ctx context.Context, all, beside []message.Address) error {
	w, err := p.parse(all)
	if err != nil {
		return err
	}
	errs := []error{p.checkLimits(ctx, all, beside)}
	for device, addresses := range w.private {
		errs = append(errs, p.checkPrivate(ctx, device, addresses, w.elastic))
	}
	for _, e := range w.elastic {
		errs = append(errs, p.checkElastic(ctx, e))
	}
	for _, r := range w.routes {
		errs = append(errs, p.checkRoutes(ctx, r))
	}
	return errors.Join(errs...)
}

// Observe implements cloud.Provider.
func (p *Provider) Observe(ctx context.Context, all []message.Address) (cloud.Location, error) {
	w, err := p.parse(all)
	if err != nil {
		return cloud.Location{}, err
	}
	sight := cloud.Location{Here: true}
	see := func(own, holder string) { sight.See(own == holder, holder, own) }
	for device, addresses := range w.private {
		own, err := p.nic(ctx, device)
		if err != nil {
			return cloud.Location{}, err
		}
		holders, err := p.holders(ctx, own, addresses)
		if err != nil {
			return cloud.Location{}, err
		}
		for _, a := range addresses {
			see(own.id, holders[a].nic)
		}
		// EC2 lists an address before it has arrived.
		if err := p.delivered(ctx, own, addresses); cloud.Is(err, message.Conflict) {
			see(own.id, "")
		} else if err != nil {
			return cloud.Location{}, err
		}
	}
	for _, e := range w.elastic {
		own, at, err := p.findElastic(ctx, e)
		if err != nil {
			return cloud.Location{}, err
		}
		sight.See(own.id == at.holder(e), at.NIC, own.id)
	}
	for _, r := range w.routes {
		own, found, err := p.findRoutes(ctx, r)
		if err != nil {
			return cloud.Location{}, err
		}
		for _, table := range r.tables {
			see(own.id, found[table].target)
		}
	}
	return sight, nil
}

// Ensure implements cloud.Provider. Private addresses move first: elastic IPs may point to them.
func (p *Provider) Ensure(ctx context.Context, all []message.Address) (changed bool, err error) {
	w, err := p.parse(all)
	if err != nil {
		return false, err
	}
	var errs []error
	did := func(c bool, err error) {
		changed = changed || c
		errs = append(errs, err)
	}
	for device, addresses := range w.private {
		did(p.takePrivate(ctx, device, addresses))
	}
	for _, e := range w.elastic {
		did(p.takeElastic(ctx, e))
	}
	for _, r := range w.routes {
		did(p.takeRoutes(ctx, r))
	}
	return changed, errors.Join(errs...)
}

// wanted holds the parsed announce arguments of the addresses.
type wanted struct {
	private map[string][]netip.Addr // by device
	elastic []elastic
	routes  []routes
}

// An elastic address is to lead to an interface of this machine.
type elastic struct {
	public     netip.Addr
	allocation string
	device     string
	private    netip.Addr // to which it leads; the zero value: the interface's first
}

// routes to a destination are to lead to an interface of this machine.
type routes struct {
	destination netip.Prefix
	device      string
	tables      []string
}

func (p *Provider) parse(all []message.Address) (wanted, error) {
	w := wanted{private: make(map[string][]netip.Addr)}
	for _, a := range all {
		wrong := func(format string, args ...any) error {
			return &message.Error{Class: message.Config, Text: fmt.Sprintf("announce %s %s: ", a.Address, strings.Join(a.Words, " ")) + fmt.Sprintf(format, args...)}
		}
		destination, words, err := a.Destination()
		if err != nil {
			return w, err
		}
		kind, rest := "", []string(nil)
		if len(words) > 0 {
			kind, rest = words[0], words[1:]
		}
		switch {
		case kind == "private_ip" && len(rest) == 0:
			w.private[a.Device] = append(w.private[a.Device], a.Address)
		case kind == "elastic_ip" && (len(rest) == 1 || len(rest) == 3 && rest[1] == "to"):
			e := elastic{public: a.Address, allocation: rest[0], device: a.Device}
			if !strings.HasPrefix(e.allocation, "eipalloc-") {
				return w, wrong("%s is not an allocation ID: must begin with eipalloc-", e.allocation)
			}
			if len(rest) == 3 {
				if e.private, err = netip.ParseAddr(rest[2]); err != nil || !e.private.Is4() {
					return w, wrong("%s: must be a private IPv4 address", rest[2])
				}
			}
			if slices.ContainsFunc(w.elastic, func(o elastic) bool { return o.device == e.device && o.private == e.private }) {
				return w, wrong("another elastic IP leads to the same private address; give each its own with: to PRIVATE")
			}
			w.elastic = append(w.elastic, e)
		case kind == "route" && len(rest) > 0:
			if i := slices.IndexFunc(rest, func(t string) bool { return !strings.HasPrefix(t, "rtb-") }); i >= 0 {
				return w, wrong("%s is not a route table ID: must begin with rtb-", rest[i])
			}
			if p.strict {
				return w, wrong("fencing strict: AWS cannot replace a route conditionally; use a cloud block with fencing fast")
			}
			w.routes = append(w.routes, routes{destination, a.Device, rest})
		default:
			return w, wrong("must be private_ip, elastic_ip ALLOCATION [to PRIVATE] or route TABLE... [destination PREFIX]")
		}
	}
	return w, nil
}
