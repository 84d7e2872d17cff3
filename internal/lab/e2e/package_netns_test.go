package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// EnvRoots names directories with whole systems in which packages are tested too, separated
// by colons: "make package-roots" makes them.
const EnvRoots = "RAFTVIP_ROOTS"

const forced = "$(rpm --force-debian --version >/dev/null 2>&1 && echo --force-debian)"

// A packager is how a package manager is told what to do; %s is a file.
type packager struct{ format, install, remove, purge string }

var (
	dpkg = packager{"deb", "dpkg --install %s", "dpkg --remove raftvip", "dpkg --purge raftvip"}
	// Debian's rpm knows nothing of what dpkg has installed, and that of Debian 12 wants to be forced.
	rpm = packager{"rpm", "rpm " + forced + " --nodeps -U %s", "rpm " + forced + " -e raftvip raftvip-bgp", ""}
)

// TestPackageInstallsUpgradesAndPurges: a package does what its users expect of one, from the first installation to the
// last trace.
func TestPackageInstallsUpgradesAndPurges(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	files := packagesOf(t, "deb", "raftvip", "1.0", "1.1")
	t.Parallel() // only now, because the build would stall other tests
	t.Run("here", func(t *testing.T) { livesWith(t, "/", dpkg, files) })
	for _, root := range filepath.SplitList(os.Getenv(EnvRoots)) {
		t.Run(filepath.Base(root), func(t *testing.T) { livesWith(t, root, dpkg, files) })
		t.Run(filepath.Base(root)+" with rpm", func(t *testing.T) { livesWith(t, root, rpm, packagesOf(t, "rpm", "raftvip raftvip-bgp", "1.0", "1.1")) })
	}
}

// packagesOf builds the packages of some programs in each version from a source archive, for this machine's processor.
func packagesOf(t *testing.T, format, programs string, versions ...string) (files [][]string) {
	t.Helper()
	source := sourceArchive(t)
	for _, v := range versions {
		dir := t.TempDir()
		cmd := exec.Command("make", "-C", source, map[string]string{"deb": "deb", "rpm": "packages"}[format], "DIST="+dir, "PROGRAMS="+programs,
			"ARCHES="+get[string](t)(goarch()), "FORMATS="+format, "PACKAGE_VERSION="+v)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		made := get[[]string](t)(filepath.Glob(dir + "/*." + format))
		if len(made) != len(strings.Fields(programs)) {
			t.Fatalf("%d packages of version %s", len(made), v)
		}
		files = append(files, made)
	}
	return files
}

func goarch() (string, error) {
	out, err := exec.Command("go", "env", "GOHOSTARCH").Output()
	return strings.TrimSpace(string(out)), err
}

// mayOwn waits until each machine sees each of them as one that may own.
func mayOwn(ctx context.Context, t *testing.T, machines []*netlab.Machine) {
	t.Helper()
	for _, m := range machines {
		netlab.MustWait(t, time.Minute, "all nodes to be eligible", func() error {
			o, err := m.Run(ctx, "raftvip status --json")
			if err != nil {
				return err
			}
			var st api.Status
			if err := json.Unmarshal([]byte(o.Stdout), &st); err != nil {
				return err
			}
			for _, n := range st.Nodes {
				if !n.Eligible {
					return fmt.Errorf("%s: %s %s", m.Name, n.Name, n.Why)
				}
			}
			return nil
		})
	}
}

func livesWith(t *testing.T, root string, p packager, files [][]string) {
	lab := netlab.ForTest(t, netlab.Options{})
	ctx := bounded(t, 5*time.Minute)
	installs := func(m *netlab.Machine, version int) error {
		for i, file := range files[version] {
			if err := m.Install(file, fmt.Sprintf("/root/raftvip%d.%s", i, p.format), 0o644); err != nil {
				return err
			}
		}
		line := fmt.Sprintf(p.install, "/root/raftvip?."+p.format)
		out, err := m.Must(ctx, line)
		t.Logf("%s# %s\n%s", m.Name, line, out)
		return err
	}
	machines := get[[]*netlab.Machine](t)(BootFrom(ctx, lab, root, func(m *netlab.Machine) error { return installs(m, 0) }))
	lb1, lb2, lb3 := machines[0], machines[1], machines[2]
	does := func(m *netlab.Machine, line string) string { t.Helper(); return get[string](t)(m.Must(ctx, line)) }
	owns := func(m *netlab.Machine) { t.Helper(); get[*netlab.Host](t)(lab.WaitOwner(ctx, vip4, m.Host)) }

	// Enabled, and not started before there is something to do.
	does(lb1, "systemctl is-enabled raftvip && ! systemctl is-active raftvip && ! systemctl is-enabled raftvip-witness")
	does(lb1, "getent group raftvip")
	does(lb1, "man raftvip >/dev/null && man raftvip.conf >/dev/null || ! command -v man")
	does(lb1, "systemd-analyze verify raftvip.service raftvip-witness.service")
	out := does(lb1, "raftvip init --now --vip "+vip4.String()+"/24")
	ticket := get[Ticket](t)(TicketFrom(out))
	for _, m := range machines[1:] {
		does(m, "raftvip join lb1 --now --token "+ticket.Token)
	}
	owns(lb1)

	// An upgrade keeps what was configured and what was stopped, and restarts the daemon once.
	does(lb1, "echo '# mine' >>/etc/raftvip/raftvip.conf")
	does(lb3, "systemctl stop raftvip")
	must(t, installs(lb3, 1))
	does(lb3, "! systemctl is-active raftvip && systemctl start raftvip")
	for _, m := range machines[:2] {
		mayOwn(ctx, t, machines)
		const stops = "journalctl --sync; journalctl -u raftvip | grep -c 'systemd.*: Stopping raftvip' || true"
		must(t, installs(m, 1))
		if got := strings.TrimSpace(does(m, stops)); got != "1" {
			t.Errorf("the upgrade has restarted the daemon of %s %s times, want once", m.Name, got)
		}
	}
	mayOwn(ctx, t, machines)
	does(lb1, "grep -q mine /etc/raftvip/raftvip.conf && raftvip version | grep 1.1 && raftvip status")
	if moves := does(lb2, "raftvip history"); strings.Contains(moves, "election:") {
		t.Errorf("an upgrade was a failure:\n%s", moves)
	}

	// What is removed answers no more, and takes part again when it is back.
	does(lb2, "raftvip transfer lb1 || raftvip status | grep -q 'lb1 serves'")
	owns(lb1)
	does(lb1, p.remove)
	owns(lb2)
	if left := does(lb1, "ip address show; ls /sys/fs/bpf; pgrep -a raftvip || true"); strings.Contains(left, vip4.String()) || strings.Contains(left, "raftvip") {
		t.Errorf("left after the removal:\n%s", left)
	}
	must(t, installs(lb1, 1))
	does(lb1, "systemctl is-active raftvip && raftvip status")
	if p.purge == "" {
		return
	}
	does(lb1, p.purge)
	does(lb1, "! ls -d /var/lib/raftvip /etc/raftvip /etc/systemd/system/*/raftvip.service /usr/sbin/raftvip")
	must(t, installs(lb1, 1))
	does(lb1, "systemctl is-enabled raftvip && ! systemctl is-active raftvip")
	does(lb1, "systemctl start raftvip && systemctl status raftvip | grep 'Status: .*belongs to no cluster yet'")
}
