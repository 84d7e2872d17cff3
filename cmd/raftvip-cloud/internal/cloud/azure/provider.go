// Package azure moves addresses in an Azure virtual network, as IP configurations of network
// interfaces or as routes (https://learn.microsoft.com/rest/api/virtualnetwork/).
//
// It does not use Azure's network SDK, which takes over a minute to compile and drops unknown
// fields when it writes a resource back.
package azure

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/oauth2"
	"golang.org/x/oauth2/clientcredentials"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/bucket"
)

// Provider is a subscription, seen from one of its virtual machines.
type Provider struct {
	client   *http.Client // sends a token with each request
	endpoint string
	project  string // the subscription of the route tables
	self     machine
	// interfaces reads the metadata of this machine's network.
	interfaces func(context.Context) ([]byte, error)
	moving     cloud.ChangeLock // to change network interfaces
	networks   cloud.Memory[network]
	tables     cloud.Memory[routeTable]
	// seen has the IDs of the interfaces that have mattered before, as keys.
	seen sync.Map
}

// A machine is this one, as the metadata have it.
type machine struct {
	ID           string `json:"resourceId"`
	Name         string `json:"name"`
	Group        string `json:"resourceGroupName"`
	Subscription string `json:"subscriptionId"`
	Zone         string `json:"zone"`
}

// New returns a provider. It asks the metadata which machine this is.
func New(ctx context.Context, s message.Cloud, client *http.Client) (cloud.Provider, error) {
	endpoint := strings.TrimRight(cmp.Or(s.Endpoint, "https://management.azure.com"), "/")
	b, err := cloud.Metadata(ctx, client, metadataURL(s.Metadata)+"instance/compute?api-version=2021-02-01", asked)
	if err != nil {
		return nil, err
	}
	p := &Provider{endpoint: endpoint, moving: cloud.NewChangeLock()}
	if err := json.Unmarshal(b, &p.self); err != nil {
		return nil, cloud.Fault("read the metadata of this machine", err, message.Retryable)
	}
	p.interfaces = func(ctx context.Context) ([]byte, error) {
		return cloud.Metadata(ctx, client, metadataURL(s.Metadata)+"instance/network?api-version=2021-02-01", asked)
	}
	p.project = cmp.Or(s.Project, p.self.Subscription)
	p.client, err = cloud.WithTokens(client, func(c *http.Client) (oauth2.TokenSource, error) { return tokenSource(c, s, endpoint) })
	return p, err
}

// asked is the header that the metadata service requires.
var asked = http.Header{"Metadata": {"true"}}

func metadataURL(configured string) string {
	return strings.TrimRight(cmp.Or(configured, "http://169.254.169.254"), "/") + "/metadata/"
}

// tokenSource returns tokens for a resource: those of a credentials file, or else those of the
// machine's identity. The profile is the client ID of one of several identities.
func tokenSource(client *http.Client, s message.Cloud, resource string) (oauth2.TokenSource, error) {
	if s.Credentials != "" {
		return principal(s.Credentials, resource, client)
	}
	query := url.Values{"api-version": {"2018-02-01"}, "resource": {resource + "/"}}
	if s.Profile != "" {
		query.Set("client_id", s.Profile)
	}
	return cloud.MachineToken(client, metadataURL(s.Metadata)+"identity/oauth2/token?"+query.Encode(), asked), nil
}

// tokenPath ends the URL that a service principal gets its tokens from.
const tokenPath = "/oauth2/v2.0/token"

// principal returns a token source for a service principal's secret, in the format that "az ad sp
// create-for-rbac --json-auth" prints.
func principal(file, endpoint string, client *http.Client) (oauth2.TokenSource, error) {
	b, err := driver.ReadPrivate(file)
	if err != nil {
		return nil, err
	}
	var key struct{ ClientID, ClientSecret, TenantID, ActiveDirectoryEndpointURL string }
	if err := json.Unmarshal(b, &key); err != nil {
		return nil, cloud.Fault("read credentials "+file, err, message.Config)
	}
	if key.ClientID == "" || key.ClientSecret == "" || key.TenantID == "" {
		return nil, cloud.Fault("read credentials "+file, errors.New("clientId, clientSecret and tenantId are required"), message.Config)
	}
	c := clientcredentials.Config{
		ClientID: key.ClientID, ClientSecret: key.ClientSecret, AuthStyle: oauth2.AuthStyleInParams,
		TokenURL: strings.TrimRight(cmp.Or(key.ActiveDirectoryEndpointURL, "https://login.microsoftonline.com"), "/") + "/" + key.TenantID + tokenPath,
		Scopes:   []string{endpoint + "/.default"},
	}
	return c.TokenSource(context.WithValue(context.Background(), oauth2.HTTPClient, client)), nil
}

// Reads reports whether a request only fetches a token.
func Reads(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, tokenPath)
}

// wanted holds the parsed announce arguments of the addresses.
type wanted struct {
	configured []configured
	routes     []routed
}

// A configured address is to be an IP configuration of a device's interface.
type configured struct {
	address netip.Addr
	device  string
	public  string // the ID of the public IP that moves with it, or ""
}

// A routed destination is to lead to a device's interface.
type routed struct {
	destination  netip.Prefix
	device       string
	group, table string
}

// inGroup splits [GROUP/]NAME.
func (p *Provider) inGroup(word string) (group, name string) {
	if group, name, ok := strings.Cut(word, "/"); ok {
		return group, name
	}
	return p.self.Group, word
}

func (p *Provider) parse(all []message.Address) (wanted, error) {
	var w wanted
	for _, a := range all {
		switch destination, words, err := a.Destination(); {
		case err != nil:
			return w, err
		case len(words) == 1 && words[0] == "nic_ip":
			w.configured = append(w.configured, configured{a.Address, a.Device, ""})
		case len(words) == 3 && words[0] == "nic_ip" && words[1] == "public":
			group, name := p.inGroup(words[2])
			w.configured = append(w.configured, configured{a.Address, a.Device, networkPath(p.self.Subscription, group) + "publicIPAddresses/" + name})
		case len(words) == 2 && words[0] == "route":
			group, table := p.inGroup(words[1])
			w.routes = append(w.routes, routed{destination, a.Device, group, table})
		default:
			return w, cloud.Fault("announce "+a.Address.String(), message.CloudDrivers["azure"].Usage(a.Words), message.Config)
		}
	}
	return w, nil
}

// fetch parses the announce arguments and reads the network interfaces.
func (p *Provider) fetch(ctx context.Context, all []message.Address) (wanted, network, error) {
	w, err := p.parse(all)
	if err != nil {
		return w, network{}, err
	}
	n, err := p.networks.Read(ctx, fmt.Sprint(all), func() (network, error) { return p.network(ctx, w) })
	return w, n, err
}

// Preflight implements cloud.Provider.
func (p *Provider) Preflight(ctx context.Context, all, beside []message.Address) error {
	w, n, err := p.fetch(ctx, all)
	if err != nil {
		return err
	}
	errs := []error{p.checkConfigured(ctx, n, w.configured, cloud.MovedBy("nic_ip", beside))}
	for _, r := range w.routes {
		errs = append(errs, p.checkRoute(ctx, n, r))
	}
	return errors.Join(errs...)
}

// Observe implements cloud.Provider.
func (p *Provider) Observe(ctx context.Context, all []message.Address) (cloud.Location, error) {
	w, n, err := p.fetch(ctx, all)
	if err != nil {
		return cloud.Location{}, err
	}
	s := cloud.Location{Here: true}
	for _, a := range w.configured {
		own, err := n.own(a.device)
		if err != nil {
			return cloud.Location{}, err
		}
		s.See(own.delivers(a), n.holder(own, a.address).machine(), own.machine())
	}
	for _, r := range w.routes {
		hop, err := n.hop(r)
		if err != nil {
			return cloud.Location{}, err
		}
		found, err := p.findRoute(ctx, r)
		if err != nil {
			return cloud.Location{}, err
		}
		s.See(found.delivers(hop), found.holder(), hop)
	}
	return s, nil
}

// Ensure implements cloud.Provider.
func (p *Provider) Ensure(ctx context.Context, all []message.Address) (changed bool, err error) {
	// Two concurrent changes of an interface would both be based on the same version.
	done, err := p.moving.Take(ctx)
	if err != nil {
		return false, err
	}
	defer done()
	w, n, err := p.fetch(ctx, all)
	if err != nil {
		return false, err
	}
	changed, err = p.takeConfigured(ctx, n, w.configured)
	errs := []error{err}
	for _, r := range w.routes {
		c, err := p.takeRoute(ctx, n, r)
		changed = changed || c
		errs = append(errs, err)
	}
	return changed, errors.Join(errs...)
}

// Register returns the register in a container of Blob Storage
// (https://learn.microsoft.com/rest/api/storageservices/put-blob).
func Register(at register.Location, local register.Local) register.Store {
	client := cloud.TokenClient()
	return bucket.New(local, func(_ context.Context, credentials string) (bucket.Service, error) {
		tokens, err := tokenSource(client, message.Cloud{Credentials: credentials, Metadata: local.Metadata}, "https://storage.azure.com")
		return bucket.Service{
			URL:      cmp.Or(local.Endpoint, "https://"+at.Name+".blob.core.windows.net") + "/" + at.Path,
			IfAbsent: http.Header{"If-None-Match": {"*"}, "X-Ms-Blob-Type": {"BlockBlob"}},
			Absent:   "BlobNotFound", Permissions: "the role Storage Blob Data Contributor on the container",
			Sign: func(r *http.Request, _ []byte) error {
				r.Header.Set("X-Ms-Version", "2023-11-03")
				r.Header.Set("X-Ms-Date", time.Now().UTC().Format(http.TimeFormat))
				return cloud.Authorize(r, tokens)
			},
		}, err
	})
}
