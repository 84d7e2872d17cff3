package oci

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/oracle/oci-go-sdk/v65/common"
	"github.com/oracle/oci-go-sdk/v65/common/auth"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// An api is the Core Services API of a region. Oracle's SDK only signs the requests. Its Core
// Services package takes 20 s of CPU time to build, which is too much for four requests.
type api struct {
	client *http.Client // signs
	base   string
}

// A signer signs requests with keys.
type signer struct {
	common.HTTPRequestSigner
	next http.RoundTripper
}

// RoundTrip implements http.RoundTripper.
func (s signer) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("Date", time.Now().UTC().Format(http.TimeFormat))
	if err := s.Sign(r); err != nil {
		if r.Body != nil {
			r.Body.Close()
		}
		return nil, keyFault("sign a request", err)
	}
	return s.next.RoundTrip(r)
}

// noVersion is a version that no resource has.
const noVersion = "raftvip-asks-whether-it-may"

// Reads reports whether a request is read-only: a token request for the instance's role, or a
// request of Preflight.
func Reads(r *http.Request) bool {
	return r.Method == http.MethodPost && r.URL.Path == "/v1/x509" || r.Header.Get("If-Match") == noVersion
}

// login returns the API, with a signer that has the keys of a file or the role of this instance.
func login(ctx context.Context, c message.Cloud, client *http.Client) (*api, error) {
	keys, err := keysOf(ctx, c, client)
	if err != nil {
		return nil, err
	}
	region, err := keys.Region()
	if err == nil {
		_, err = keys.PrivateRSAKey()
	}
	if err != nil {
		return nil, keyFault("log in", err)
	}
	host := common.StringToRegion(cmp.Or(c.Region, region)).EndpointForTemplate("iaas", "https://iaas.{region}.{secondLevelDomain}")
	signing := *client
	signing.Transport = signer{common.DefaultRequestSigner(keys), client.Transport}
	return &api{client: &signing, base: strings.TrimRight(cmp.Or(c.Endpoint, host), "/") + "/20160918"}, nil
}

func keysOf(ctx context.Context, c message.Cloud, client *http.Client) (common.ConfigurationProvider, error) {
	if c.Credentials != "" {
		if _, err := driver.ReadPrivate(c.Credentials); err != nil {
			return nil, err
		}
		keys, err := common.ConfigurationProviderFromFileWithProfile(c.Credentials, cmp.Or(c.Profile, "DEFAULT"), "")
		if err == nil {
			_, err = common.IsConfigurationProviderValid(keys)
		}
		if err != nil {
			return nil, cloud.Fault("read credentials "+c.Credentials, err, message.Config)
		}
		return keys, nil
	}
	// The library retries the metadata service for minutes, so check first that the service is
	// there.
	if _, err := metadata(ctx, c, client, "/instance/region"); err != nil {
		return nil, err
	}
	os.Setenv("OCI_METADATA_BASE_URL", c.Metadata+"/opc/v2") // it has no other way to be told
	own := *client
	own.Timeout = 10 * time.Second // it has no deadline of its own
	keys, err := auth.InstancePrincipalConfigurationProviderWithCustomClient(func(common.HTTPRequestDispatcher) (common.HTTPRequestDispatcher, error) {
		return &own, nil
	})
	if err != nil {
		return nil, keyFault("use the role of this instance", err)
	}
	return keys, nil
}

// keyFault converts an error from fetching keys. The library reports a refusal only in its text.
func keyFault(attempt string, err error) error {
	class := message.Retryable
	if strings.Contains(err.Error(), "returned by auth service") {
		class = message.Auth
	}
	return cloud.Fault(attempt, err, class)
}

// metadata reads from the instance metadata service.
func metadata(ctx context.Context, c message.Cloud, client *http.Client, path string) ([]byte, error) {
	return cloud.Metadata(ctx, client, c.Metadata+"/opc/v2"+path, http.Header{"Authorization": {"Bearer Oracle"}})
}

// ask sends a request, decodes the response into into, and returns its version. With match, the API
// refuses a change if the resource has another version.
func (a *api) ask(ctx context.Context, attempt, method, path, match string, body, into any) (etag string, err error) {
	header, err := a.send(ctx, attempt, method, path, match, body, into)
	return header.Get("Etag"), err
}

// maxPages ends a list that a faulty server continues for ever.
const maxPages = 100

// list returns the private addresses that match a query. Even an empty page can have a successor.
func (a *api) list(ctx context.Context, attempt string, query url.Values) (all []private, _ error) {
	for range maxPages {
		var page []private
		header, err := a.send(ctx, attempt, http.MethodGet, "/privateIps?"+query.Encode(), "", nil, &page)
		if err != nil {
			return nil, err
		}
		all = append(all, page...)
		next := header.Get("Opc-Next-Page")
		if next == "" {
			return all, nil
		}
		query.Set("page", next)
	}
	return nil, cloud.Fault(attempt, fmt.Errorf("the list has more than %d pages", maxPages), message.Retryable)
}

// send is ask, and returns all headers of the response.
func (a *api) send(ctx context.Context, attempt, method, path, match string, body, into any) (http.Header, error) {
	header := http.Header{}
	if match != "" {
		header.Set("If-Match", match)
	}
	answer, content, err := cloud.SendJSON(ctx, a.client, attempt, method, a.base+path, header, body)
	if err != nil {
		return nil, err
	}
	if answer.StatusCode != http.StatusOK {
		var says struct{ Code, Message string }
		// A proxy may answer in another format; then only the status is available.
		_ = json.Unmarshal(content, &says)
		class := cloud.ClassOf(answer.StatusCode)
		if says.Code == "NotAuthorizedOrNotFound" {
			class = message.Auth
		}
		return nil, cloud.Fault(attempt, fmt.Errorf("%s %s: %s", answer.Status, says.Code, says.Message), class)
	}
	if into != nil {
		if err := json.Unmarshal(content, into); err != nil {
			return nil, cloud.Fault(attempt, fmt.Errorf("read the answer: %w", err), message.Retryable)
		}
	}
	return answer.Header, nil
}
