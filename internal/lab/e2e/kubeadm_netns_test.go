//go:build nightly

package e2e

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// withKubeadm readies the machines, and gives them the files that the manual has the reader copy.
func (f *fleet) withKubeadm() {
	f.withEngine("containerd", "kubeadm", "kubelet", "kubectl", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "etcd")
	dir := f.t.TempDir()
	get[string](f.t)(shell(f.ctx, repository, `echo 'int pause(void); int main() { pause(); }' | gcc -static -x c -o "$DIR/raftvip" -
		SOURCE_DATE_EPOCH=1700000000 deploy/container/image.sh amd64 lab "$DIR/lab.tar" "$DIR/raftvip"`, "DIR="+dir))
	f.distribute(filepath.Join(dir, "lab.tar"), "/opt/lab/lab.tar")
	f.distribute("testdata/kubeadm/prepare.sh", "/opt/lab/prepare.sh")
	f.distribute("testdata/kubeadm/kubeadm", "/usr/local/bin/kubeadm")
	for _, file := range []string{"raftvip.conf", "static-pod.yaml", "daemonset.yaml"} {
		f.distribute(filepath.Join(repository, "deploy/kubernetes", file), "/"+file)
	}
	f.runAll("/opt/lab/prepare.sh && echo " + strings.Repeat("5e", 32) + " >secret")
	f.t.Cleanup(func() {
		if f.t.Failed() {
			out, _ := f.machines[0].Run(context.Background(), "journalctl -n 30 -u kubelet; journalctl -n 15 -u raftvip; tail -n 5 /var/log/pods/*/*/*")
			f.t.Log(out)
		}
	})
}

// blocksOf is runnableBlocks with the commands that need Kubernetes.
func blocksOf(t *testing.T, page string) [][]typedCommand {
	return commandBlocks(string(get[[]byte](t)(os.ReadFile(filepath.Join(repository, page)))))
}

func TestEngineKubeadm(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 3)
	lb1, lb3 := f.machines[0], f.machines[2]
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.install()
	f.withKubeadm()
	f.judgeP1()
	g := f.guide("docs/kubernetes.md")
	g.blocks = blocksOf(t, "docs/kubernetes.md")
	setUp, initialise, reset, staticPod, daemonSet := g.take(), g.take(), g.take(), g.take(), g.take()
	typeIn := func(block []typedCommand) {
		for _, c := range block {
			for _, m := range g.on[c.host] {
				g.enter(m, c)
			}
		}
	}
	served := func(when string) {
		t.Log(when)
		f.eventually("a ready API server "+when, func() error {
			_, err := f.lab.Client(0).Exec(f.ctx, "curl", "-fsSk", "--noproxy", "*", "--max-time", "3", "https://192.0.2.10:6443/readyz")
			return err
		})
	}
	typeIn(setUp)
	join := regexp.MustCompile(`(?s)kubeadm join .*?--certificate-key \w+`).FindString(f.run(lb1, initialise[0].line))
	for _, m := range f.machines[1:] {
		f.run(m, join)
	}
	served("after the joins")

	f.prints(lb1, "raftvip status --check", "RAFTVIP OK")
	f.run(lb3, "raftvip transfer lb3")
	typeIn(reset)
	served("after a reset of the owner")
	f.run(lb1, "kubectl delete node lb3")
	f.run(lb3, join)

	// The pods use the data of the package.
	f.runAll("systemctl stop raftvip")
	typeIn(staticPod)
	f.waitVoters(lb1, "raftvip", 3)
	served("behind static pods")
	f.run(lb3, "rm /etc/kubernetes/manifests/raftvip.yaml")
	typeIn(daemonSet)
	f.prints(lb3, "cat /var/log/pods/kube-system_raftvip-?????_*/*/*", "Entering BACKUP STATE")

	for _, m := range []*netlab.Machine{lb3, f.machines[1], lb1} {
		f.run(m, reset[0].line+" && systemctl start raftvip")
	}
	typeIn(initialise)
	served("after a reset of all nodes and a new init")
}
