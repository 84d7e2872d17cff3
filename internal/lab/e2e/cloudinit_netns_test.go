//go:build nightly

package e2e

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// firstBoot runs the stages of cloud-init on a machine with an example as its user data. words
// are pairs of a placeholder and its value.
func (f *fleet) firstBoot(m *netlab.Machine, example string, words ...string) error {
	f.t.Helper()
	const seed = "/var/lib/cloud/seed/nocloud/"
	text := string(get[[]byte](f.t)(os.ReadFile(filepath.Join(repository, "deploy", "cloud-init", example))))
	f.run(m, "rm -rf /var/lib/cloud /run/cloud-init /etc/cloud && dpkg-deb --fsys-tarfile /tmp/cloud-init.deb | tar --extract -C / ./usr ./etc/cloud")
	for path, content := range map[string]string{
		seed + "user-data": strings.NewReplacer(words...).Replace(text),
		seed + "meta-data": "instance-id: " + m.Name,
		// The other modules would resize disks and set up SSH, users and the network.
		"/etc/cloud/cloud.cfg.d/99-lab.cfg": "datasource_list: [NoCloud]\nnetwork: {config: disabled}\n" +
			"cloud_init_modules: [write-files]\ncloud_config_modules: [runcmd]\ncloud_final_modules: [scripts-user]\n",
	} {
		must(f.t, m.WriteFile(path, content, 0o600))
	}
	f.run(m, "cloud-init schema --config-file "+seed+"user-data")
	_, err := m.Must(f.ctx, "cloud-init init --local && cloud-init init && cloud-init modules --mode config && cloud-init modules --mode final")
	return err
}

// TestCloudInitBootstrapsACluster: three machines found a cluster from the same user data, and a fourth joins
// with a token. A package with another checksum is not installed.
func TestCloudInitBootstrapsACluster(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 4)
	get[string](t)(shell(f.ctx, repository, "make bin/cloud-init.deb"))
	f.distribute(filepath.Join(repository, "bin", "cloud-init.deb"), "/tmp/cloud-init.deb")
	deb := quickDeb(t, "1.0")
	f.distribute(deb, "/tmp/raftvip.deb")
	const url = "file:///tmp/raftvip.deb"
	sum := fmt.Sprintf("%x", sha256.Sum256(get[[]byte](t)(os.ReadFile(deb))))

	founders, late := f.machines[:3], f.machines[3]
	secret := pki.NewSecret()
	for _, m := range founders {
		must(t, f.firstBoot(m, "peers.yaml", "PACKAGE_URL", url, "PACKAGE_SHA256", sum, "CLUSTER_SECRET", secret.Text()))
	}
	f.waitVoters(founders[0], "raftvip", 3)
	f.waitOwner(documentedVIP, founders...)
	g := f.guide("docs/cloud-init.md")
	g.rest()

	if f.firstBoot(late, "join.yaml", "PACKAGE_URL", url, "PACKAGE_SHA256", strings.Repeat("0", 64)) == nil {
		t.Error("cloud-init reports no error for a wrong checksum")
	}
	f.run(late, "! command -v raftvip")
	g.enter(founders[0], typedCommand{line: "raftvip token create"})
	must(t, f.firstBoot(late, "join.yaml", "PACKAGE_URL", url, "PACKAGE_SHA256", sum, "JOIN_TOKEN", g.token))
	f.waitVoters(late, "raftvip", 4)
}
