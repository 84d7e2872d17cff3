//go:build vm

package main

import (
	"cmp"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/register/registertest"
	"github.com/raftvip/raftvip/internal/testutil"
)

// nfsServer exports /export with the usual root_squash. The server ends with the guest.
const nfsServer = `
modprobe -a nfsd nfsv3 nfsv4
mkdir -p /export /var/lib/nfs/v4recovery /run/rpcbind
touch /var/lib/nfs/etab /var/lib/nfs/rmtab
echo _rpc:x:100:100::/:/bin/false >>/etc/passwd
mount -t tmpfs -o mode=755 tmpfs /export
mkdir /export/3 /export/4.2 /export/closed
chown 65534 /export/3 /export/4.2
mount -t nfsd nfsd /proc/fs/nfsd
rpcbind
exportfs -i -o rw,sync,fsid=0,no_subtree_check 127.0.0.1:/export
rpc.mountd
rpc.nfsd --grace-time 10 4
`

func TestRegisterOnNFS(t *testing.T) {
	if os.Getenv("RAFTVIP_VM") != "1" {
		t.Skip("changes the whole machine: make kernels")
	}
	if out, err := exec.Command("sh", "-exc", nfsServer).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for version, export := range map[string]string{"3": ":/export", "4.2": ":/"} {
		t.Run(version, func(t *testing.T) {
			// With nosharecache each mount caches names and attributes by itself, as two nodes do.
			node := func(dir string) *register.Client {
				at := t.TempDir()
				testutil.Must(t, syscall.Mount(export, at, "nfs", 0, "addr=127.0.0.1,clientaddr=127.0.0.1,proto=tcp,nolock,nosharecache,vers="+version))
				t.Cleanup(func() { testutil.Must(t, syscall.Unmount(at, syscall.MNT_DETACH)) })
				// This write waits for the end of the server's grace period.
				testutil.Must(t, cmp.Or(os.WriteFile(at+"/3/ready", nil, 0o600), os.Remove(at+"/3/ready")))
				return fileClient(t, at+"/"+dir)
			}
			registertest.Conformance(t, node(version), node(version), 20)
			if _, err := node("closed").Create(t.Context(), "a", "lb1"); err == nil || !strings.Contains(err.Error(), "maps root to") {
				t.Errorf("got %v, want advice on root_squash", err)
			}
		})
	}
}
