package e2e

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

func TestPackageVersionsSortAsTheirReleases(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	older := "0"
	for _, release := range []string{"0.9.0", "1.0.0-dev", "1.0.0-rc.1", "1.0.0-rc.2-dev", "1.0.0-rc.2", "1.0.0"} {
		cmd := exec.Command("env", "-u", "PACKAGE_VERSION", "make", "--silent", "--no-print-directory", "-C", repository, "RELEASE="+release, "--eval", "version: ; @echo $(PACKAGE_VERSION)", "version")
		version := strings.TrimSpace(string(get[[]byte](t)(cmd.Output())))
		if err := exec.Command("dpkg", "--compare-versions", older, "lt", version).Run(); err != nil {
			t.Errorf("%s has the package version %q, want one after %q: %v", release, version, older, err)
		}
		older = version
	}
}
