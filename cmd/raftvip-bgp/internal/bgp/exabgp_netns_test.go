//go:build nightly

package bgp

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestExaBGPUnderstandsOurRoutes: a third program understands what routers are told.
func TestExaBGPUnderstandsOurRoutes(t *testing.T) {
	l := newLab(t)
	dir := t.TempDir()
	heard, config := filepath.Join(dir, "heard"), filepath.Join(dir, "exabgp.conf")
	l.must(os.WriteFile(heard, nil, 0o666))
	l.must(os.WriteFile(config, fmt.Appendf(nil, `process heard {
    run /bin/sh -c 'cat >> %s';
    encoder json;
}
neighbor %v {
    router-id %v;
    local-address %v;
    local-as 65000;
    peer-as 65001;
    passive;
    listen 179;
    api {
        processes [ heard ];
        receive { parsed; update; }
    }
}
`, heard, l.Node(0).Addr4(netlab.Front), l.router.Addr4(netlab.Front), l.router.Addr4(netlab.Front)), 0o600))
	_, err := l.router.Start(netlab.Cmd{Args: []string{"exabgp", config}, Env: []string{"exabgp.daemon.drop=false", "exabgp.daemon.user=root", "exabgp.api.cli=false"}})
	l.must(err)
	hears := func(what string) {
		t.Helper()
		netlab.MustWait(t, 20*time.Second, "ExaBGP to hear "+what, func() error {
			b, err := os.ReadFile(heard)
			if err == nil && !strings.Contains(string(b), what) {
				err = fmt.Errorf("%s", b)
			}
			return err
		})
	}
	n := l.start(l.Node(0), l.settings())
	n.own(7)
	hears(`"` + vip.String() + `/32"`)
	hears(`"med": `)
	l.must(n.in.Close())
	hears(`"withdraw"`)
}
