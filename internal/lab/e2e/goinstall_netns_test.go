package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestInitInstallsItsUnits: on a machine that has only the program, as after "go install",
// "init --now" leaves a service that runs and starts at boot.
func TestInitInstallsItsUnits(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	path := binary(t)
	t.Parallel()
	const program = "/root/go/bin/raftvip"
	lab := netlab.ForTest(t, netlab.Options{Nodes: 1})
	ctx := bounded(t, 3*time.Minute)
	m := get[[]*netlab.Machine](t)(BootFrom(ctx, lab, "/", func(m *netlab.Machine) error { return m.Install(path, program, 0o755) }))[0]
	get[string](t)(m.Must(ctx, program+" init --vip "+vip4.String()+"/24@eth0 --now"))
	get[string](t)(m.Must(ctx, "systemctl is-enabled raftvip && systemctl is-active raftvip"))
	netlab.MustWait(t, 30*time.Second, "the address", func() error {
		if out, err := m.Must(ctx, "ip -brief address"); err != nil || strings.Contains(out, vip4.String()) {
			return err
		}
		return errNotYet
	})
}
