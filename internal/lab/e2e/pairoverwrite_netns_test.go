//go:build nightly

package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestPairNoticesAnS3ServerThatBeginsToOverwrite puts a proxy before SeaweedFS, which drops the
// condition of each PUT after the register was set up.
func TestPairNoticesAnS3ServerThatBeginsToOverwrite(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	p := newPair(t, pairSetup{})
	needRegisterDriver(t)
	nas := p.Lab.Client(0)
	host := nas.Addr4(netlab.Front).String()
	// SeaweedFS puts sockets with fixed names into /tmp.
	get[*netlab.Proc](t)(nas.Start(netlab.Cmd{Name: "weed", Env: []string{"WEED_MASTER_VOLUME_GROWTH_COPY_1=1", "no_proxy=*", "NO_PROXY=*"}, Args: []string{"unshare", "--mount", "sh", "-ec",
		`mount -t tmpfs tmpfs /tmp; cd /tmp
		echo '{"identities": [{"name": "anonymous", "actions": ["Admin", "Read", "Write"]}]}' >users.json
		exec weed server -dir=. -ip="$1" -master.peers=none -master.telemetry=false -s3 -s3.config=users.json`, "sh", host}}))
	var overwrites atomic.Bool
	proxy := &http.Server{Handler: &httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", host+":8333"
			r.Out.Header.Del("Authorization") // it covers the condition
			if overwrites.Load() {
				r.Out.Header.Del("If-None-Match")
			}
		},
		// The driver abandons the slower of two reads, which is not worth a log line.
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
		Transport: &http.Transport{DialContext: func(ctx context.Context, network, address string) (c net.Conn, err error) {
			err = nas.Do(func() (err error) { c, err = new(net.Dialer).DialContext(ctx, network, address); return err })
			return c, err
		}},
	}}
	var l net.Listener
	must(t, nas.Do(func() (err error) { l, err = net.Listen("tcp", host+":9000"); return err }))
	go proxy.Serve(l)
	defer proxy.Close()
	for _, n := range p.Nodes {
		key := get[string](t)(n.WriteFile("credentials", "[default]\naws_access_key_id = lb\naws_secret_access_key = lb\n"))
		exec1(t, n.Host, "chmod", "600", key)
		p.addToRaft(n, "register {\n credentials "+key+"\n}")
		n.Env = append(n.Env, "no_proxy=*", "NO_PROXY=*")
	}
	p.form("lan")
	for _, path := range []string{"pair", "pair/first", "pair/ready"} { // SeaweedFS holds the first writes
		netlab.MustWait(t, time.Minute, "the bucket", func() error {
			_, err := nas.Exec(t.Context(), "curl", "--noproxy", "*", "-fsS", "-X", "PUT", "-d", strings.TrimPrefix(path, "pair"), fmt.Sprintf("http://%s:8333/%s", host, path))
			return err
		})
	}
	run(t, p.a, "tiebreak", "set", "s3://pair?endpoint=http://"+host+":9000")
	p.settled("register", p.a)

	overwrites.Store(true)
	unblock := p.blockPort()
	time.Sleep(4 * pairTimeout)
	for _, n := range p.Nodes {
		if st := get[api.Status](t)(n.Status(t.Context())); st.Tiebreak.Holder != p.a.Name {
			t.Errorf("%s says that %q holds the third vote", n.Name, st.Tiebreak.Holder)
		}
	}
	unblock()
	p.await(p.a, "the peer", func(st api.Status) bool { return st.Cluster.Reachable == 2 })
	if out := run(t, p.a, "tiebreak", "show"); !strings.Contains(out, "has overwritten") {
		t.Errorf("the test does not find the fault:\n%s", out)
	}
}
