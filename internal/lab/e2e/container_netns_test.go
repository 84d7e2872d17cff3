package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The image's version is the word that stands for it in the documentation and the manifests.
const (
	imageName = "localhost/raftvip:VERSION"
	imageFile = "/raftvip-VERSION-linux-amd64.oci.tar"
)

// withImage puts the image at imageFile on all machines.
func (f *fleet) withImage() {
	f.t.Helper()
	// These are the flags of "make build", whose compiled packages are in the cache.
	get[string](f.t)(shell(f.ctx, repository, `
		exec 9>"$DIR/image.lock"
		flock 9
		[ ! -e "$DIR/image.tar" ] || exit 0
		CGO_ENABLED=0 go build -trimpath -buildvcs=false -tags grpcnotrace -ldflags "-s -w" -o "$DIR/static/" ./cmd/raftvip
		SOURCE_DATE_EPOCH=1700000000 deploy/container/image.sh "$ARCH" VERSION "$DIR/image.tar" "$DIR/static/raftvip"`,
		"DIR="+built.dir, "ARCH="+runtime.GOARCH))
	f.distribute(filepath.Join(built.dir, "image.tar"), imageFile)
}

// withPodman readies Podman and the image on all machines.
func (f *fleet) withPodman() {
	f.t.Helper()
	f.withImage()
	for _, m := range f.machines {
		// A machine has no D-Bus and no cgroup controllers, and its root is an overlay already.
		must(f.t, m.WriteFile("/etc/containers/containers.conf",
			"[containers]\ncgroups = 'disabled'\npids_limit = 0\ndefault_ulimits = ['nofile=1024:1024', 'nproc=16384:16384']\n"+
				"env = ['RAFTVIP_DMI_DIR=/dev/null']\n"+ // Podman mounts a new sysfs, which shows the firmware of a host in a cloud
				"[engine]\nruntime = 'crun'\ncgroup_manager = 'cgroupfs'\n", 0o644))
		f.run(m, "mkdir -p /var/lib/containers && mount -t tmpfs tmpfs /var/lib/containers")
	}
}

// TestImageIsReproducible: neither the time, the place nor the umask of a build is in the image.
func TestImageIsReproducible(t *testing.T) {
	image := func(umask, date string) []byte {
		dir := t.TempDir()
		get[string](t)(shell(t.Context(), repository, `umask $MASK; echo program >"$DIR/raftvip"; chmod +x "$DIR/raftvip"
			touch --date $DATE "$DIR/raftvip"; deploy/container/image.sh arm64 1.0+3 "$DIR/image.tar" "$DIR/raftvip" NOTICE
			sleep 1`, // tar and gzip note times in seconds
			"DIR="+dir, "MASK="+umask, "DATE="+date, "SOURCE_DATE_EPOCH=1700000000"))
		return get[[]byte](t)(os.ReadFile(filepath.Join(dir, "image.tar")))
	}
	if !bytes.Equal(image("022", "2001-01-01"), image("077", "2002-02-02")) {
		t.Error("two builds of the same files differ")
	}
}

// TestContainerGuide: the containers of docs/container.md use the eBPF guard, which outlives a
// container that is killed.
func TestContainerGuide(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 3)
	f.withPodman()
	g := f.guide("docs/container.md").upTo("## Docker Compose")
	g.rest()
	const raftvip = "podman exec raftvip raftvip"
	for _, m := range f.machines {
		if guard := f.waitVoters(m, raftvip, 3).Guard; guard.Kind != "bpf-clsact" {
			t.Errorf("%s: guard %+v", m.Name, guard)
		}
	}
	f.judgeP1()
	killed := f.waitOwner(documentedVIP, f.machines...)
	f.run(killed, "podman kill raftvip && podman wait raftvip")
	others := slices.DeleteFunc(slices.Clone(f.machines), func(m *netlab.Machine) bool { return m == killed })
	f.waitOwner(documentedVIP, others...)
	f.run(killed, "podman start raftvip")
	if guard := f.waitVoters(killed, raftvip, 3).Guard; guard.Kind != "bpf-clsact" || strings.Contains(strings.Join(guard.Warnings, " "), "earlier process") {
		t.Errorf("after the restart: guard %+v", guard)
	}
	// The filters of the killed container must not keep its successor silent.
	for _, m := range others {
		g.enter(m, typedCommand{line: raftvip + " drain --force"})
	}
	f.waitOwner(documentedVIP, killed)
}

// TestContainerWithoutBPF: the guard is nft and status says why; process 1 reaps the orphans of
// a check, and passes SIGTERM on.
func TestContainerWithoutBPF(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 1)
	f.withPodman()
	m := f.machines[0]
	must(t, m.WriteFile("/etc/raftvip/raftvip.conf", `vrrp_script orphan {
    script "/bin/sh -c 'echo >>/var/lib/raftvip/runs; (sleep 0.3; true) & exit 0'"
    interval 0.2
    timeout 60
}
vrrp_instance VI_1 {
    virtual_router_id 51
    virtual_ipaddress { 192.0.2.10/24 }
    track_script { orphan }
}
`, 0o644))
	const options = " --network host --security-opt seccomp=unconfined --cap-drop ALL --cap-add NET_ADMIN,NET_RAW -v /var/lib/raftvip:/var/lib/raftvip" +
		" -v /etc/raftvip:/etc/raftvip:ro -v /bin/busybox:/bin/sh:ro -v /bin/busybox:/bin/sleep:ro " + imageName
	f.run(m, "mkdir -m 700 /var/lib/raftvip && podman load --input "+imageFile)
	f.run(m, "podman run --rm"+options+" init --name lb1 && podman run --detach --name raftvip"+options)
	if guard := f.waitVoters(m, "podman exec raftvip raftvip", 1).Guard; guard.Kind != "nft" || !strings.Contains(strings.Join(guard.Refused, " "), "CAP_BPF") {
		t.Errorf("guard %+v", guard)
	}
	t.Log(f.run(m, "podman exec raftvip raftvip status --verbose | grep -A3 '^guard *nft'"))
	f.waitOwner(documentedVIP, m)
	f.prints(m, "podman exec raftvip raftvip doctor --json", "no nftables rule is known to drop") // the daemon's child has read them

	// A zombie that nobody reaps stays for good, so one look without any is proof.
	f.eventually("50 runs of the check and no zombie", func() error {
		_, err := m.Must(f.ctx, `[ $(wc -l </var/lib/raftvip/runs) -ge 50 ] && ! ps -e -o stat,comm | grep ^Z`)
		return err
	})
	if code := f.run(m, "podman stop --time 60 raftvip >/dev/null && podman wait raftvip"); code != "0\n" {
		t.Errorf("exit code %s", code)
	}
	if left := f.run(m, "ip address show; nft list ruleset"); strings.Contains(left, documentedVIP.String()) || strings.Contains(left, "raftvip") {
		t.Errorf("left after the stop:\n%s", left)
	}
}
