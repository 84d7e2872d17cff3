//go:build nightly

package openstack_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/cloudtest"
	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud/openstack"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/cloudfake"
)

// The network service is Debian's neutron-server, without a network beneath; identity and metadata
// are fakes.
func TestNeutronServerAcceptsTheDriversRequests(t *testing.T) {
	neutron := startNeutron(t)
	mux := http.NewServeMux()
	mux.Handle("/", cloudfake.NewOpenStack(nil))
	mux.Handle("/network/", http.StripPrefix("/network", &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(neutron.url)
		identify(r.Out)
	}}))
	server := httptest.NewServer(mux)
	defer server.Close()

	public := neutron.create("network", object{"name": "public", "router:external": true})
	neutron.create("subnet", object{"network_id": public, "ip_version": 4, "cidr": "198.51.100.0/24"})
	private := neutron.create("network", object{"name": "private"})
	subnet := neutron.create("subnet", object{"network_id": private, "ip_version": 4, "cidr": "10.0.0.0/24"})
	router := neutron.create("router", object{"name": "router", "external_gateway_info": object{"network_id": public}})
	neutron.ask(http.MethodPut, "routers/"+router+"/add_router_interface", object{"subnet_id": subnet})
	ports := make(map[string]string)
	for _, machine := range []string{"a", "b"} {
		ports[machine] = neutron.create("port", object{
			"network_id": private, "device_id": machine, "device_owner": "compute:nova",
			"allowed_address_pairs": []object{{"ip_address": "10.0.0.60"}},
		})
	}
	neutron.create("floatingip", object{"floating_network_id": public, "floating_ip_address": "198.51.100.7"})

	node := func(machine string, via http.RoundTripper) cloud.Provider {
		s := message.Cloud{Metadata: server.URL + "/machine/" + machine, Credentials: filepath.Join(t.TempDir(), "clouds.yaml")}
		if err := os.WriteFile(s.Credentials, fmt.Appendf(nil, cloudsYAML, server.URL), 0o600); err != nil {
			t.Fatal(err)
		}
		p, err := openstack.New(t.Context(), s, &http.Client{Transport: via})
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	floating := []message.Address{cloudtest.Address("198.51.100.7", "floating_ip")}
	b := node("b", http.DefaultTransport)
	sees := func(want cloud.Location) {
		t.Helper()
		if got, err := b.Observe(t.Context(), floating); got.Here != want.Here || got.Holder != want.Holder || err != nil {
			t.Errorf("b sees %+v, %v; want %+v", got, err, want)
		}
	}
	sees(cloud.Location{})
	a := node("a", http.DefaultTransport)
	for _, want := range []bool{true, false} {
		if changed, err := a.Ensure(t.Context(), floating); changed != want || err != nil {
			t.Errorf("a takes the floating IP: %v, %v", changed, err)
		}
	}
	sees(cloud.Location{Holder: "port " + ports["a"]})
	if changed, err := b.Ensure(t.Context(), floating); !changed || err != nil {
		t.Errorf("b takes it: %v, %v", changed, err)
	}
	sees(cloud.Location{Here: true})

	// What a has seen is not so any more when its change arrives.
	neutron.ask(http.MethodPut, "floatingips/"+neutron.ids["floatingip"], object{"floatingip": object{"port_id": nil}})
	late := node("a", before(func(r *http.Request) {
		if r.Method == http.MethodPut {
			if _, err := b.Ensure(t.Context(), floating); err != nil {
				t.Error(err)
			}
		}
	}))
	_, err := late.Ensure(t.Context(), floating)
	if refused := (*message.Error)(nil); !errors.As(err, &refused) || refused.Class != message.Conflict {
		t.Errorf("a late change: %v", err)
	}
	sees(cloud.Location{Here: true})

	pair := []message.Address{cloudtest.Address("10.0.0.50", "allowed_address_pair")}
	if changed, err := a.Ensure(t.Context(), pair); !changed || err != nil {
		t.Errorf("a allows an address: %v, %v", changed, err)
	}
	var has struct {
		Port struct {
			Pairs []struct {
				IP string `json:"ip_address"`
			} `json:"allowed_address_pairs"`
		}
	}
	if err := json.Unmarshal(neutron.ask(http.MethodGet, "ports/"+ports["a"], nil), &has); err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, p := range has.Port.Pairs {
		all = append(all, p.IP)
	}
	if slices.Sort(all); !slices.Equal(all, []string{"10.0.0.50", "10.0.0.60"}) {
		t.Errorf("the port of a allows %v", all)
	}

	// Preflight finds a missing permission and the limit of pairs, and changes nothing.
	everything := func() string {
		return string(neutron.ask(http.MethodGet, "floatingips", nil)) + string(neutron.ask(http.MethodGet, "ports/"+ports["a"], nil))
	}
	was := everything()
	pairs := cloudtest.Addresses("10.0.0.70", 9, "allowed_address_pair")
	for _, tt := range []struct {
		role string
		all  []message.Address
		want message.Class
	}{
		{"member", floating, ""}, {"reader", floating, message.Auth},
		{"member", pairs[:8], ""}, {"reader", pairs[:8], message.Auth}, {"member", pairs, message.Config},
	} {
		err := node("a", before(func(r *http.Request) { r.Header.Set("X-Roles", "reader,"+tt.role) })).Preflight(t.Context(), tt.all, nil)
		if tt.want == "" && err != nil || tt.want != "" && !cloud.Is(err, tt.want) {
			t.Errorf("preflight of %d %s as %s: %v; want class %q", len(tt.all), tt.all[0].Words, tt.role, err, tt.want)
		}
	}
	if now := everything(); now != was {
		t.Errorf("preflight has changed\n%s\nto\n%s", was, now)
	}
}

// before is called with each request before it is sent.
type before func(*http.Request)

func (f before) RoundTrip(r *http.Request) (*http.Response, error) {
	f(r)
	return http.DefaultTransport.RoundTrip(r)
}

type object map[string]any

// identify does what Keystone's part of Neutron does with a token.
func identify(r *http.Request) {
	r.Header.Set("X-Project-Id", "project")
	r.Header.Set("X-User-Id", "user")
	r.Header.Set("X-Roles", cmp.Or(r.Header.Get("X-Roles"), "admin,member,reader"))
}

// A neutron is a network service that believes the roles that a request claims.
type neutron struct {
	t   *testing.T
	url *url.URL
	ids map[string]string // of what was created last, by kind
}

const neutronConf = `
[DEFAULT]
bind_host = 127.0.0.1
bind_port = %[2]d
auth_strategy = noauth
core_plugin = ml2
service_plugins = router
transport_url = fake:/
state_path = %[1]s
api_workers = 1
rpc_workers = 0
api_paste_config = %[1]s/paste.ini
[oslo_policy]
policy_file = %[1]s/policy.yaml
[database]
connection = sqlite:///%[1]s/neutron.sqlite
[oslo_concurrency]
lock_path = %[1]s
[ml2]
type_drivers = local
tenant_network_types = local
mechanism_drivers =
extension_drivers = port_security
`

// Its migrations do not run on SQLite, so the tables are made as they are at the end.
const neutronTables = `
import sys
from sqlalchemy import create_engine
from neutron.db.migration.models import head
head.get_metadata().create_all(create_engine("sqlite:///%s/neutron.sqlite" % sys.argv[1]))
`

func startNeutron(t *testing.T) *neutron {
	dir := t.TempDir()
	free, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	port := free.Addr().(*net.TCPAddr).Port
	free.Close()
	conf := filepath.Join(dir, "neutron.conf")
	if err := os.WriteFile(conf, fmt.Appendf(nil, neutronConf, dir, port), 0o600); err != nil {
		t.Fatal(err)
	}
	paste, err := os.ReadFile("/etc/neutron/api-paste.ini")
	testutil.Must(t, err)
	testutil.WriteFile(t, dir+"/paste.ini", strings.Replace(string(paste), " fake_project_id ", " keystonecontext ", 1), 0o600)
	testutil.WriteFile(t, dir+"/policy.yaml", `{"update_floatingip": "role:member", "update_port:allowed_address_pairs": "role:member"}`, 0o600)
	if out, err := exec.Command("/usr/bin/python3", "-c", neutronTables, dir).CombinedOutput(); err != nil {
		t.Fatalf("make the tables: %v\n%s", err, out)
	}
	var log bytes.Buffer
	cmd := exec.Command("neutron-server", "--config-file", conf)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &log, &log, &syscall.SysProcAttr{Setpgid: true} // it has workers
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("neutron-server:\n%s", log.Bytes()[max(0, log.Len()-3000):])
		}
	})
	n := &neutron{t: t, url: &url.URL{Scheme: "http", Host: fmt.Sprintf("127.0.0.1:%d", port)}, ids: make(map[string]string)}
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(time.Second) {
		_, err := n.try(http.MethodGet, "networks", nil)
		if err == nil {
			return n
		}
		if time.Now().After(end) {
			t.Fatalf("neutron-server does not answer: %v", err)
		}
	}
}

func (n *neutron) ask(method, path string, body any) []byte {
	n.t.Helper()
	b, err := n.try(method, path, body)
	if err != nil {
		n.t.Fatal(err)
	}
	return b
}

func (n *neutron) try(method, path string, body any) ([]byte, error) {
	b, err := json.Marshal(body)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequest(method, n.url.String()+"/v2.0/"+path, bytes.NewReader(b))
	if err != nil {
		return nil, err
	}
	identify(r)
	r.Header.Set("Content-Type", "application/json")
	answer, err := http.DefaultClient.Do(r)
	if err != nil {
		return nil, err
	}
	defer answer.Body.Close()
	out, err := io.ReadAll(answer.Body)
	if err == nil && answer.StatusCode >= http.StatusBadRequest {
		err = fmt.Errorf("%s %s: %s %s", method, path, answer.Status, out)
	}
	return out, err
}

// create makes a network, subnet, router, port or floatingip, and returns its ID.
func (n *neutron) create(kind string, with object) string {
	n.t.Helper()
	with["tenant_id"] = "project"
	var made map[string]struct{ ID string }
	if err := json.Unmarshal(n.ask(http.MethodPost, kind+"s", object{kind: with}), &made); err != nil {
		n.t.Fatal(err)
	}
	n.ids[kind] = made[kind].ID
	return made[kind].ID
}
