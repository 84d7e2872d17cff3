//go:build nightly

package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// balancers are the README's pair, with HAProxy in front of a backend.
type balancers struct {
	*fleet
	lb1, lb2 *netlab.Machine
}

func newBalancers(t *testing.T) balancers {
	netlab.Require(t, netlab.Deploy)
	binary(t)
	t.Parallel()
	f := bootFleet(t, netlab.Options{Nodes: 2, Clients: 2})
	f.install()
	backend := f.lab.Client(1)
	stop := get[func() error](t)(ServeTraffic(backend))
	t.Cleanup(func() { must(t, stop()) })
	must(t, f.lab.RouteVia(t.Context(), f.lab.Client(0)))
	for _, m := range f.machines {
		must(t, StartBalancer(f.ctx, m, backend.Addr4(netlab.Front)))
		// A long timeout keeps a busy machine from moving the address by itself.
		must(t, m.WriteFile(ownFile, "raft {\n heartbeat_timeout 2s\n}\nvrrp_instance V {\n virtual_ipaddress { 192.0.2.10/24 }\n}\n", 0o640))
	}
	f.found(f.machines, "--service haproxy")
	f.judgeP1()
	b := balancers{f, f.machines[0], f.machines[1]}
	b.settle()
	return b
}

// settle returns the nodes by their roles, once both are ready.
func (b balancers) settle() (owner, standby *netlab.Machine) {
	b.t.Helper()
	for _, m := range b.machines {
		b.run(m, "raftvip status --wait 2m")
	}
	if b.waitOwner(documentedVIP, b.machines...) == b.lb1 {
		return b.lb1, b.lb2
	}
	return b.lb2, b.lb1
}

// losesNothing fails the test if a request fails during some work.
func (b balancers) losesNothing(what string, work func()) {
	b.t.Helper()
	began := time.Now()
	seen := get[Traffic](b.t)(TrafficDuring(b.lab.Client(0), documentedVIP, func() error { work(); return nil }))
	b.t.Logf("%s: %d of %d requests failed in %v", what, len(seen.Failures), seen.Requests, time.Since(began).Round(time.Second))
	if len(seen.Failures) > 0 {
		b.t.Errorf("%s:\n%v", what, errors.Join(seen.Failures[:min(len(seen.Failures), 10)]...))
		for _, m := range b.machines {
			b.t.Log(b.run(m, fmt.Sprintf("journalctl -o short-precise --since @%d -u 'raftvip*' -u haproxy | cut -c8-220", began.Unix())))
		}
	}
}

// awaitDrained waits until the previous owner has no connection left.
func (b balancers) awaitDrained(m *netlab.Machine) {
	b.t.Helper()
	b.eventually("the end of the drain", func() error {
		_, err := m.Must(b.ctx, "! ip -o address | grep -F "+documentedVIP.String()+"/")
		return err
	})
}

func TestMaintenanceOfAMonth(t *testing.T) {
	b := newBalancers(t)
	b.distribute(quickDeb(t, "1.1"), "/tmp/next.deb")
	b.run(b.lb1, "raftvip set --prefer lb1")
	// Without the image's policy, the package restarts the daemon as on a server.
	r := Routine{b.lab, documentedVIP, b.lb1, b.lb2, RaftvipRoutine("rm -f /usr/sbin/policy-rc.d && was=$(systemctl show -p MainPID raftvip) && " +
		"dpkg --install /tmp/next.deb && test $was != $(systemctl show -p MainPID raftvip)")}
	must(t, r.Settle(b.ctx))
	for _, c := range r.Chores() {
		b.losesNothing(c.Name, func() { must(t, c.Do(b.ctx)) })
	}
	t.Log(b.run(b.lb1, "raftvip history"))
}

func TestMaintenanceEndsKeepAlives(t *testing.T) {
	b := newBalancers(t)
	b.run(b.lb1, "raftvip set --prefer lb1")
	b.waitOwner(documentedVIP, b.lb1)
	b.settle()
	b.losesNothing("drain", func() {
		if said := b.run(b.lb2, "raftvip drain lb1 --wait 2>&1"); !strings.Contains(said, "has reloaded haproxy") {
			t.Errorf("drain says:\n%s", said)
		}
	})
	b.losesNothing("undrain", func() {
		b.run(b.lb1, "raftvip undrain")
		b.waitOwner(documentedVIP, b.lb1)
		b.awaitDrained(b.lb2)
	})
	b.losesNothing("a restart and the return", func() {
		b.run(b.lb1, "systemctl restart haproxy")
		b.waitOwner(documentedVIP, b.lb1)
		b.awaitDrained(b.lb2)
	})
}

const (
	newestWorker = "pgrep --newest --exact haproxy"
	// reloadHAProxy waits for the new worker, which systemctl does not.
	reloadHAProxy = "was=$(" + newestWorker + ") && systemctl reload haproxy && while [ $(" + newestWorker + ") = $was ]; do sleep 0.1; done; sleep 0.5"
)

// tellHAProxy returns a line of shell that sends a command to the runtime API, and prints the answer.
func tellHAProxy(command string) string {
	return `python3 -c 'import socket; s = socket.socket(socket.AF_UNIX); s.connect("/run/haproxy-admin.sock"); s.sendall(b"` + command + `\n"); print(s.makefile().read())'`
}

func TestMaintenanceSparesAChangedProxy(t *testing.T) {
	b := newBalancers(t)
	m, _ := b.settle()
	drain := func() (said string, reloaded bool) {
		b.settle()
		b.run(m, "raftvip transfer --drain-connections 0 "+m.Name)
		before := b.run(m, newestWorker)
		get[Traffic](t)(TrafficDuring(b.lab.Client(0), documentedVIP, func() error {
			said = b.run(m, "raftvip drain --drain-connections 2s 2>&1 && raftvip drain --wait && raftvip undrain")
			return nil
		}))
		t.Log(said)
		return said, b.run(m, newestWorker) != before
	}
	for _, c := range []struct{ change, why string }{
		{tellHAProxy("set weight web/web1 7"), "web/web1"},
		{tellHAProxy("set server web/web1 addr 192.0.2.99"), "web/web1"},
		{tellHAProxy("disable server web/web1"), "web/web1"},
		{tellHAProxy("add server web/web2 192.0.2.99:80"), "web/web2"},
		{"echo '# edited' >>/etc/haproxy/haproxy.cfg", "/etc/haproxy/haproxy.cfg"},
	} {
		b.run(m, c.change)
		if said, reloaded := drain(); reloaded || !strings.Contains(said, "does not reload haproxy") || !strings.Contains(said, c.why) {
			t.Errorf("after %s: reloaded: %t; drain says:\n%s", c.change, reloaded, said)
		}
		b.run(m, reloadHAProxy)
	}

	before := b.run(m, newestWorker)
	b.run(m, "raftvip transfer "+m.Name+" && raftvip drain --wait && raftvip undrain")
	if b.run(m, newestWorker) != before {
		t.Error("a drain without a connection has reloaded the proxy")
	}

	// A reload at the move would cut the download. This master has no socket, and the daemon may not signal it itself.
	b.run(m, `sed -i 's/^global/&\n hard-stop-after 1s/; /^ *\(user\|group\) /d; s,/run/,/run/lb/,' /etc/haproxy/haproxy.cfg && chmod a+r /etc/haproxy/site.pem &&
		mkdir -p /etc/systemd/system/haproxy.service.d && printf '[Service]\nUser=haproxy\nAmbientCapabilities=CAP_NET_BIND_SERVICE\nRuntimeDirectory=lb\nExecStart=\nExecStart=/usr/sbin/haproxy -Ws -f /etc/haproxy/haproxy.cfg\n' >/etc/systemd/system/haproxy.service.d/user.conf &&
		systemctl daemon-reload && systemctl restart haproxy`)
	b.settle()
	b.run(m, "raftvip transfer "+m.Name)
	b.losesNothing("hard-stop-after", func() { t.Log(b.run(m, "raftvip drain --wait --drain-connections 8s 2>&1")) })
}

func TestMaintenanceKeepsMapsAndSessions(t *testing.T) {
	b := newBalancers(t)
	m, _ := b.settle()
	const lists = `cd /etc/haproxy && printf '# live\nsite \t blue\n\n' >live.map && echo 192.0.2.98 >deny.acl &&
		printf ' http-request deny if { src -f /etc/haproxy/deny.acl }\n http-request set-header Live %%[str(site),map(/etc/haproxy/live.map)]\n' >>haproxy.cfg`
	const sessions = `printf ' stick-table type ip size 1k\n stick on src\n' >>/etc/haproxy/haproxy.cfg`
	const newCertificate = `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=renewed -keyout - 2>/dev/null >/root/new.pem`
	const setCertificate = `set ssl cert /etc/haproxy/site.pem <<\n" + open("/root/new.pem", "rb").read() + b"`
	renew := tellHAProxy(setCertificate) + " && " + tellHAProxy("commit ssl cert /etc/haproxy/site.pem")
	for _, c := range []struct{ edit, change, show, kept string }{
		{edit: lists, change: "true"},
		{newCertificate, renew, "show ssl cert /etc/haproxy/site.pem", "renewed"},
		{"true", tellHAProxy("set map /etc/haproxy/live.map site green"), "show map /etc/haproxy/live.map", "green"},
		{"true", tellHAProxy("add acl /etc/haproxy/deny.acl 192.0.2.99"), "show acl /etc/haproxy/deny.acl", "192.0.2.99"},
		{sessions, tellHAProxy("set table web key 192.0.2.99 data.server_id 2"), "show table web", "192.0.2.99"},
	} {
		b.run(m, c.edit+" && sleep 0.1 && "+reloadHAProxy)
		b.settle()
		b.run(m, "raftvip transfer --drain-connections 0 "+m.Name+" && "+c.change)
		var said string
		get[Traffic](t)(TrafficDuring(b.lab.Client(0), documentedVIP, func() error {
			said = b.run(m, "raftvip drain --wait --drain-connections 2s 2>&1 && raftvip undrain")
			return nil
		}))
		if has := b.run(m, tellHAProxy(c.show)); !strings.Contains(has, c.kept) || strings.Contains(said, "has reloaded") != (c.kept == "") {
			t.Errorf("after %q, HAProxy has:\n%s\ndrain has said:\n%s", c.change, has, said)
		}
	}
}

// systemd skips ExecStop= of a unit that reloads, and the tracking unit reloads with its service.
func TestMaintenanceRestartRightAfterAReload(t *testing.T) {
	b := newBalancers(t)
	b.slowDownStarts()
	m, _ := b.settle()
	b.run(m, `mkdir -p /etc/systemd/system/raftvip-track@haproxy.service.d &&
		printf '[Service]\nExecReload=/bin/sleep 10\n' >/etc/systemd/system/raftvip-track@haproxy.service.d/slow.conf && systemctl daemon-reload`)
	b.losesNothing("a reload and a restart", func() { b.run(m, reloadHAProxy+" && systemctl restart haproxy") })
	b.settle()
}

// slowDownStarts makes a restart of HAProxy take a second, as with many certificates.
func (b balancers) slowDownStarts() {
	for _, m := range b.machines {
		b.run(m, `mkdir -p /etc/systemd/system/haproxy.service.d &&
			printf '[Service]\nExecStartPre=/bin/sleep 1\n' >/etc/systemd/system/haproxy.service.d/slow.conf && systemctl daemon-reload`)
	}
}

func (b balancers) restartBoth(owner, standby *netlab.Machine, ownerLater time.Duration) {
	b.t.Helper()
	b.losesNothing(fmt.Sprint("the owner ", ownerLater, " after the standby"), func() {
		var both errgroup.Group
		for m, after := range map[*netlab.Machine]time.Duration{owner: ownerLater, standby: -ownerLater} {
			both.Go(func() error {
				time.Sleep(after)
				_, err := m.Must(b.ctx, "systemctl restart haproxy")
				return err
			})
		}
		must(b.t, both.Wait())
	})
}

// The stop that comes second must be this release's, because only that one waits.
func TestMaintenanceBesideThePreviousRelease(t *testing.T) {
	b := newBalancers(t)
	b.slowDownStarts()
	must(t, b.lb2.Install(get[string](t)(previousRelease()), "/usr/sbin/raftvip.new", 0o755))
	b.run(b.lb2, "mv /usr/sbin/raftvip.new /usr/sbin/raftvip && systemctl restart raftvip")
	ownedByLB1 := func() {
		b.eventually("lb1 to own", func() error {
			_, err := b.lb1.Must(b.ctx, "raftvip status --wait 1m && raftvip transfer lb1")
			return err
		})
		b.awaitDrained(b.lb2)
	}
	ownedByLB1()
	b.restartBoth(b.lb1, b.lb2, 500*time.Millisecond)
	b.restartBoth(b.lb2, b.lb1, -500*time.Millisecond)
	ownedByLB1()
	b.losesNothing("a drain from the older node", func() { b.run(b.lb2, "raftvip drain lb1 --wait") })
}

func TestMaintenanceRestartsTakeTurns(t *testing.T) {
	b := newBalancers(t)
	b.slowDownStarts()
	for _, ownerLater := range []time.Duration{0, 20 * time.Millisecond, -20 * time.Millisecond, 700 * time.Millisecond, -700 * time.Millisecond} {
		owner, standby := b.settle()
		b.restartBoth(owner, standby, ownerLater)
	}
	if history := b.run(b.lb1, "raftvip history"); strings.Contains(history, "had lasted") {
		t.Errorf("the history counts a wait as a failure:\n%s", history)
	}
}
