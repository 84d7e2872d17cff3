// Package openstack moves floating IPs in OpenStack Neutron and adds virtual addresses to the
// allowed address pairs of the owner's port.
package openstack

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gophercloud/gophercloud/v2"
	"github.com/gophercloud/gophercloud/v2/openstack"
	"github.com/gophercloud/gophercloud/v2/openstack/config/clouds"
	"gopkg.in/yaml.v2"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// Provider is a project of an OpenStack cloud, seen from one of its machines.
type Provider struct {
	client   *http.Client
	auth     gophercloud.AuthOptions
	where    gophercloud.EndpointOpts
	metadata string

	network atomic.Pointer[gophercloud.ServiceClient] // nil: not logged in yet
	self    atomic.Pointer[string]                    // the ID of this machine; nil: not asked yet
	moving  cloud.ChangeLock                          // a change of the allowed address pairs holds this lock
	states  cloud.Memory[state]
}

// New returns a provider. It sends nothing yet.
func New(_ context.Context, c message.Cloud, client *http.Client) (cloud.Provider, error) {
	b, err := driver.ReadPrivate(c.Credentials)
	if err != nil {
		return nil, err
	}
	name := cmp.Or(c.Profile, "openstack")
	if lacksAuth(b, name) {
		return nil, cloud.Fault("read credentials "+c.Credentials,
			fmt.Errorf("cloud %q has no auth section; indent auth_url and the credentials below its key auth", name), message.Config)
	}
	// The library also reads OS_INTERFACE, OS_CACERT, OS_CERT and OS_KEY, and clouds-public.yaml for an entry with a profile.
	options := []clouds.ParseOption{clouds.WithCloudsYAML(bytes.NewReader(b)), clouds.WithCloudName(name), clouds.WithRegion(c.Region)}
	if c.Endpoint != "" {
		options = append(options, clouds.WithIdentityEndpoint(c.Endpoint))
	}
	auth, where, tls, err := clouds.Parse(options...)
	if err == nil && (tls.RootCAs != nil || tls.Certificates != nil || tls.InsecureSkipVerify) {
		err = errors.New("cacert, cert, verify, OS_CACERT and OS_CERT have no effect: have the system trust the certificate (update-ca-certificates)")
	}
	if err != nil {
		return nil, cloud.Fault("read credentials "+c.Credentials, err, message.Config)
	}
	auth.AllowReauth = auth.TokenID == ""
	own := *client
	own.Timeout = 10 * time.Second // the library looks for the network service without a deadline
	return &Provider{client: &own, moving: cloud.NewChangeLock(), auth: auth, where: where, metadata: strings.TrimRight(cmp.Or(c.Metadata, "http://169.254.169.254"), "/")}, nil
}

// lacksAuth finds the one mistake at which clouds.Parse panics. That function reports all others.
func lacksAuth(file []byte, name string) bool {
	var all clouds.Clouds
	if yaml.Unmarshal(file, &all) != nil {
		return false
	}
	entry, found := all.Clouds[name]
	return found && entry.AuthInfo == nil
}

// Reads reports whether a request is a login, or an update with which Preflight asks for permission.
func Reads(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasSuffix(r.URL.Path, "/auth/tokens") ||
		r.Header.Get("If-Match") == fmt.Sprint("revision_number=", noRevision)
}

// Observe asks which ports have the floating IPs, and whether the ports here accept the addresses.
func (p *Provider) Observe(ctx context.Context, all []message.Address) (cloud.Location, error) {
	s, err := p.fetch(ctx, all)
	if err != nil {
		return cloud.Location{}, err
	}
	at := cloud.Location{Here: true}
	for _, own := range s.ports {
		at.Self = append(at.Self, "port "+own.ID)
	}
	for _, w := range s.wanted {
		at.See(s.here(w))
	}
	return at, nil
}

// Ensure fixes what Observe finds wrong. The move of a floating IP names the observed revision, so
// the API refuses it after another node's. Neutron ignores the revision for a port's list of pairs.
// That is therefore written only after a fresh read, by one instance at a time.
func (p *Provider) Ensure(ctx context.Context, all []message.Address) (changed bool, err error) {
	if len(cloud.MovedBy("allowed_address_pair", all)) > 0 {
		done, err := p.moving.Take(ctx)
		if err != nil {
			return false, err
		}
		defer done()
	}
	s, err := p.fetch(ctx, all)
	if err != nil {
		return false, err
	}
	missing := make(map[string][]message.Address) // the key is the ID of the port that must accept the addresses
	for _, w := range s.wanted {
		if here, _ := s.here(w); here && (w.floating == nil || !cloud.Blind(ctx)) {
			cloud.Unconfirmed(ctx) // nodes never remove a pair, so Observe can confirm a remembered one
			continue
		}
		port, e := s.port(w.Address)
		switch {
		case e != nil:
		case w.floating != nil:
			e = cloud.Change(ctx, w.floating.ID, func() error { return p.assign(ctx, s.network, w, port) })
			changed = changed || e == nil
		case cloud.Blind(ctx):
			e = &message.Error{Class: message.Throttled, Text: "allow " + w.Address.Address.String() + ": a rate limit keeps the pairs of port " + port.ID + " from being read"}
		default:
			missing[port.ID] = append(missing[port.ID], w.Address)
		}
		err = errors.Join(err, e)
	}
	for _, port := range s.ports {
		if more := missing[port.ID]; more != nil {
			e := p.accept(ctx, s.network, port, more)
			changed, err = changed || e == nil, errors.Join(err, e)
		}
	}
	return changed, err
}

// login returns a client of the network service, which logs in again when its token has expired.
func (p *Provider) login(ctx context.Context) (*gophercloud.ServiceClient, error) {
	if n := p.network.Load(); n != nil {
		return n, nil
	}
	attempt := "log in at " + p.auth.IdentityEndpoint
	provider, err := openstack.NewClient(p.auth.IdentityEndpoint)
	if err != nil {
		return nil, cloud.Fault(attempt, err, message.Config)
	}
	provider.HTTPClient = *p.client
	provider.UserAgent.Prepend("raftvip")
	if err := openstack.Authenticate(ctx, provider, p.auth); err != nil {
		return nil, fault(attempt, err)
	}
	n, err := openstack.NewNetworkV2(provider, p.where)
	if err != nil {
		return nil, fault("look for the network service in the catalog", err)
	}
	p.network.Store(n)
	return n, nil
}

// id returns this machine's ID.
func (p *Provider) id(ctx context.Context) (string, error) {
	if id := p.self.Load(); id != nil {
		return *id, nil
	}
	b, err := cloud.Metadata(ctx, p.client, p.metadata+"/openstack/latest/meta_data.json", nil)
	if err != nil {
		return "", err
	}
	var says struct{ UUID string }
	if err := json.Unmarshal(b, &says); err != nil || says.UUID == "" {
		return "", cloud.Fault("read the metadata of this machine", errors.New("the metadata has no uuid"), message.Retryable)
	}
	p.self.Store(&says.UUID)
	return says.UUID, nil
}

func fault(attempt string, err error) error {
	cause := err
	if login, ok := errors.AsType[*gophercloud.ErrUnableToReauthenticate](err); ok {
		cause = login.ErrReauth
	}
	class := message.Retryable
	var refused gophercloud.ErrUnexpectedResponseCode
	var missing *gophercloud.ErrEndpointNotFound
	switch {
	case errors.As(cause, &refused):
		class = cloud.ClassOf(refused.Actual)
	case errors.As(cause, &missing):
		class = message.Config
	}
	return cloud.Fault(attempt, err, class)
}

// parse tells whether an address is a floating IP by its words.
func parse(a message.Address) (floating bool, err error) {
	switch {
	case slices.Equal(a.Words, []string{"floating_ip"}):
		return true, nil
	case slices.Equal(a.Words, []string{"allowed_address_pair"}):
		return false, nil
	}
	return false, cloud.Fault("announce "+a.Address.String(),
		fmt.Errorf("%q: must be floating_ip or allowed_address_pair", strings.Join(a.Words, " ")), message.Config)
}
