// Package gcp moves addresses in a Google Cloud VPC, as alias IP ranges or as routes
// (https://cloud.google.com/compute/docs/reference/rest/v1).
package gcp

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/jwt"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/bucket"
)

// Provider is a project, seen from one of its instances.
type Provider struct {
	client    *http.Client // sends a token with each request
	plain     *http.Client
	endpoint  string
	manager   string // the endpoint of Resource Manager
	metadata  string
	project   string           // another project of a Shared VPC, or ""
	moving    cloud.ChangeLock // to change network interfaces
	instances cloud.Memory[instance]
	found     cloud.Memory[[]holder]
}

// platformScope is the OAuth scope of the tokens. IAM roles decide what they permit.
const platformScope = "https://www.googleapis.com/auth/cloud-platform"

// New returns a provider. It sends nothing yet.
func New(_ context.Context, s message.Cloud, client *http.Client) (cloud.Provider, error) {
	p := &Provider{
		plain: client, project: s.Project, moving: cloud.NewChangeLock(),
		endpoint: strings.TrimRight(s.Endpoint, "/"), metadata: metadataURL(s.Metadata),
	}
	p.manager = cmp.Or(p.endpoint, "https://cloudresourcemanager.googleapis.com/v1")
	p.endpoint = cmp.Or(p.endpoint, "https://compute.googleapis.com/compute/v1")
	var err error
	p.client, err = cloud.WithTokens(client, func(c *http.Client) (oauth2.TokenSource, error) {
		return tokenSource(c, s.Credentials, s.Metadata, platformScope)
	})
	return p, err
}

func metadataURL(configured string) string {
	return strings.TrimRight(cmp.Or(configured, "http://169.254.169.254"), "/") + "/computeMetadata/v1/"
}

// tokenSource returns the tokens of a credentials file, or else the machine's, whose scopes are fixed.
func tokenSource(client *http.Client, credentials, metadata, scope string) (oauth2.TokenSource, error) {
	if credentials != "" {
		return account(credentials, scope, client)
	}
	return cloud.MachineToken(client, metadataURL(metadata)+"instance/service-accounts/default/token", flavor), nil
}

// flavor is the header that the metadata server requires, to prevent forged browser requests.
var flavor = http.Header{"Metadata-Flavor": {"Google"}}

// account returns a token source for a service account key.
func account(file, scope string, client *http.Client) (oauth2.TokenSource, error) {
	attempt := "read credentials " + file
	b, err := driver.ReadPrivate(file)
	if err != nil {
		return nil, err
	}
	var key struct {
		Type     string
		Email    string `json:"client_email"`
		ID       string `json:"private_key_id"`
		Key      string `json:"private_key"`
		TokenURL string `json:"token_uri"`
	}
	if err := json.Unmarshal(b, &key); err != nil {
		return nil, cloud.Fault(attempt, err, message.Config)
	}
	if key.Type != "service_account" {
		return nil, cloud.Fault(attempt, fmt.Errorf("type %q: must be a key of a service_account", key.Type), message.Config)
	}
	c := jwt.Config{Email: key.Email, PrivateKeyID: key.ID, PrivateKey: []byte(key.Key), TokenURL: key.TokenURL, Scopes: []string{scope}}
	return c.TokenSource(context.WithValue(context.Background(), oauth2.HTTPClient, client)), nil
}

// A machine is this one, as the metadata have it.
type machine struct {
	Name              string
	Zone              string // projects/NUMBER/zones/NAME
	NetworkInterfaces []struct{ MAC string }
	project           string
}

func (m machine) path() string {
	return "projects/" + m.project + "/zones/" + last(m.Zone) + "/instances/" + m.Name
}

// last is the last part of a URL, the name of what it is of.
func last(url string) string { return url[strings.LastIndex(url, "/")+1:] }

// fullName is a link without the API's host and version: projects/PROJECT/...
func fullName(link string) string { return link[max(strings.Index(link, "projects/"), 0):] }

func (p *Provider) self(ctx context.Context) (machine, error) {
	var m machine
	b, err := cloud.Metadata(ctx, p.plain, p.metadata+"instance/?recursive=true", flavor)
	if err != nil {
		return m, err
	}
	if err := json.Unmarshal(b, &m); err != nil {
		return m, cloud.Fault("read the metadata of this machine", err, message.Retryable)
	}
	b, err = cloud.Metadata(ctx, p.plain, p.metadata+"project/project-id", flavor)
	m.project = string(b)
	return m, err
}

// interfaceOf returns the index of a device's network interface. A device without a MAC address,
// such as lo, stands for the machine's first interface.
func (m machine) interfaceOf(device string) (int, error) {
	if device == "" {
		return 0, nil
	}
	d, err := net.InterfaceByName(device)
	if err != nil {
		return 0, cloud.Fault("look for device "+device, err, message.Config)
	}
	if len(d.HardwareAddr) == 0 {
		return 0, nil
	}
	for i, n := range m.NetworkInterfaces {
		if strings.EqualFold(n.MAC, d.HardwareAddr.String()) {
			return i, nil
		}
	}
	return 0, cloud.Fault("look for device "+device, errors.New("the device is not a network interface of the instance"), message.Config)
}

// wanted holds the parsed announce arguments of the addresses.
type wanted struct {
	aliases map[string][]aliased // by device
	routes  []routed
}

// An aliased address is to be an alias, of the subnet's range of this name; "": its primary one.
type aliased struct {
	address netip.Addr
	of      string
}

// A routed destination is to lead to this machine, for the instances of a network that have the tag,
// or for all if that is "".
type routed struct {
	destination  netip.Prefix
	network, tag string
}

func parse(all []message.Address) (wanted, error) {
	w := wanted{aliases: make(map[string][]aliased)}
	for _, a := range all {
		destination, words, err := a.Destination()
		words, tag := message.CutOption(words, "tag")
		switch {
		case err != nil:
			return w, err
		case len(a.Words) == 1 && a.Words[0] == "alias_ip" && a.Address.Is4():
			w.aliases[a.Device] = append(w.aliases[a.Device], aliased{address: a.Address})
		case len(a.Words) == 2 && a.Words[0] == "alias_ip" && a.Address.Is4():
			w.aliases[a.Device] = append(w.aliases[a.Device], aliased{a.Address, a.Words[1]})
		case len(words) == 2 && words[0] == "route":
			w.routes = append(w.routes, routed{destination, words[1], tag})
		default:
			return w, cloud.Fault("announce "+a.Address.String(),
				fmt.Errorf("%q: must be alias_ip [RANGE], for IPv4, or route NETWORK [tag TAG] [destination PREFIX]", strings.Join(a.Words, " ")), message.Config)
		}
	}
	return w, nil
}

// each has one function carried out for the aliases of each device, and another for each route.
func (p *Provider) each(ctx context.Context, all []message.Address, aliases func(machine, instance, nic, []aliased) error, route func(routing) error) error {
	w, err := parse(all)
	if err != nil {
		return err
	}
	m, err := p.self(ctx)
	if err != nil {
		return err
	}
	own, err := p.instances.Read(ctx, m.path(), func() (own instance, err error) {
		err = p.call(ctx, "look at "+m.Name, http.MethodGet, m.path(), nil, &own)
		return own, err
	})
	if err != nil {
		return err
	}
	var errs []error
	for device, some := range w.aliases {
		i, err := m.interfaceOf(device)
		if err != nil {
			return err
		}
		if i >= len(own.NetworkInterfaces) {
			return cloud.Fault("look at "+m.Name, fmt.Errorf("it has no network interface %d", i), message.Retryable)
		}
		errs = append(errs, aliases(m, own, own.NetworkInterfaces[i], some))
	}
	for _, r := range w.routes {
		found, err := p.findRoutes(ctx, m, own, r)
		if err == nil || cloud.SkipRead(ctx, err) { // an epoch's route does not depend on the others
			err = route(found)
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

// Preflight implements cloud.Provider.
func (p *Provider) Preflight(ctx context.Context, all, beside []message.Address) error {
	return p.each(ctx, all, func(m machine, own instance, n nic, some []aliased) error {
		var others []netip.Addr
		for _, a := range cloud.MovedBy("alias_ip", beside) {
			if i, err := m.interfaceOf(a.Device); err == nil && i < len(own.NetworkInterfaces) && own.NetworkInterfaces[i].Name == n.Name {
				others = append(others, a.Address)
			}
		}
		return errors.Join(n.checkRoom(some, others), p.checkAliases(ctx, m, n, some))
	}, func(r routing) error { return p.checkRoute(ctx, r) })
}

// Observe implements cloud.Provider.
func (p *Provider) Observe(ctx context.Context, all []message.Address) (cloud.Location, error) {
	s := cloud.Location{Here: true}
	err := p.each(ctx, all, func(m machine, own instance, n nic, some []aliased) error {
		missing := n.without(some)
		if s.See(len(missing) == 0, "", own.Name); len(missing) == 0 {
			return nil
		}
		holders, err := p.holders(ctx, m, n, missing)
		for _, h := range holders {
			s.See(false, h.instance.Name)
		}
		return err
	}, func(r routing) error {
		here, holder := r.location()
		s.See(here, holder, r.own.Name, r.wanted.Address)
		return nil
	})
	return s, err
}

// Ensure implements cloud.Provider.
func (p *Provider) Ensure(ctx context.Context, all []message.Address) (changed bool, err error) {
	// Two concurrent changes of an interface would both carry the same fingerprint.
	done, err := p.moving.Take(ctx)
	if err != nil {
		return false, err
	}
	defer done()
	err = p.each(ctx, all, func(m machine, own instance, n nic, some []aliased) error {
		c, err := p.takeAliases(ctx, m, own, n, some)
		changed = changed || c
		return err
	}, func(r routing) error {
		c, err := p.takeRoute(ctx, r)
		changed = changed || c
		return err
	})
	return changed, err
}

// contains tells whether an alias is, or has, the address.
func (a alias) contains(ip netip.Addr) bool {
	if p, err := netip.ParsePrefix(a.Range); err == nil {
		return p.Contains(ip)
	}
	return a.Range == ip.String()
}

// without returns the addresses in some that the interface lacks.
func (n nic) without(some []aliased) []aliased {
	return slices.DeleteFunc(slices.Clone(some), func(w aliased) bool {
		return slices.ContainsFunc(n.Aliases, func(a alias) bool { return a.contains(w.address) })
	})
}

// Register returns the register in a bucket of Cloud Storage. It uses the XML API, whose
// If-None-Match applies only to reads (https://cloud.google.com/storage/docs/request-preconditions).
func Register(at register.Location, local register.Local) register.Store {
	client := cloud.TokenClient()
	return bucket.New(local, func(_ context.Context, credentials string) (bucket.Service, error) {
		tokens, err := tokenSource(client, credentials, local.Metadata, "https://www.googleapis.com/auth/devstorage.read_write")
		return bucket.Service{
			URL:      cmp.Or(local.Endpoint, "https://storage.googleapis.com") + "/" + at.Name + "/" + at.Path,
			IfAbsent: http.Header{"X-Goog-If-Generation-Match": {"0"}},
			Absent:   "NoSuchKey", Permissions: "the role Storage Object User on the bucket, and an access scope that allows writing",
			Sign: func(r *http.Request, _ []byte) error { return cloud.Authorize(r, tokens) },
		}, err
	})
}
