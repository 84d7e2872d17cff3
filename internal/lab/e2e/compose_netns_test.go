//go:build nightly

package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// withEngine installs Debian's packages of a container engine in the machines, the image, and at /opt/lab
// some programs of "make bin/containers". The machines pull nothing.
func (f *fleet) withEngine(packages string, programs ...string) {
	f.withImage()
	for _, name := range programs {
		f.distribute(filepath.Join(repository, "bin/containers/bin", name), "/opt/lab/"+name)
	}
	// An overlay cannot carry another. An engine must not reach what is global in the kernel.
	f.runAll(`set -e
		for dir in docker containerd kubelet; do mkdir -p /var/lib/$dir; mount -t tmpfs tmpfs /var/lib/$dir; done
		mount -o remount,bind,ro /sys
		[ ! -e /proc/sysrq-trigger ] || mount --bind /dev/null /proc/sysrq-trigger
		mount --make-rshared /
		ln -s null /dev/kmsg
		rm -f /etc/resolv.conf /usr/local/bin/docker && touch /etc/resolv.conf`)
	f.installInside(packages)
}

func TestEngineCompose(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 2)
	lb1, lb2 := f.machines[0], f.machines[1]
	must(t, f.lab.RouteVia(f.ctx, f.lab.Client(0)))
	f.withEngine("docker.io", "docker-compose")
	for _, file := range []string{"compose.yaml", "raftvip/raftvip.conf"} {
		f.distribute(filepath.Join(repository, "deploy/compose", file), "/"+file)
	}
	// BusyBox stands for the application, and serves the name of its host.
	f.runAll(`set -e
		chmod 644 raftvip/raftvip.conf; echo COMPOSE_PROJECT_NAME=site >.env
		mkdir -p ~/.docker/cli-plugins /app; ln -sf /opt/lab/docker-compose ~/.docker/cli-plugins/
		cp /bin/busybox /app; hostname >/app/index.html
		tar -cC /app . | docker import --change 'CMD ["/busybox", "sh", "-c", "trap exit TERM; /busybox httpd -f & wait"]' - nginx:stable
		echo ` + strings.Repeat("5e", 32) + ` >secret`)
	servedBy := func(address, name string) {
		t.Helper()
		f.eventually(name+" to serve "+address, func() error {
			_, err := f.lab.Client(0).Exec(f.ctx, "sh", "-c", "curl -sS --noproxy '*' --max-time 1 http://"+address+" | grep "+name)
			return err
		})
	}
	const status = "docker compose exec -T raftvip raftvip status"
	g := f.guide("docs/container.md").from("## Docker Compose")
	g.next()
	servedBy("192.0.2.10", "lb1")
	g.next()
	servedBy("192.0.2.10", "lb2")
	g.next()
	servedBy("192.0.2.20", "lb")

	f.prints(lb2, status+" --check", "RAFTVIP OK")
	f.run(lb2, "docker compose down --volumes && chown nobody raftvip/secret")
	f.prints(lb2, "docker compose run --rm --no-deps -T raftvip run 2>&1 || true", "make root the owner")
	f.run(lb2, "chown root raftvip/secret && docker compose up --detach")
	f.prints(lb2, status+" --check", "RAFTVIP OK")
	f.run(lb1, "docker rm --force site-raftvip-1")
	servedBy("192.0.2.20", "lb2")
	g.next()
	f.run(lb1, "ip address add 192.0.2.20/24 dev eth0")
	f.waitOwner(f.lab.VIP4(20), lb1)
}
