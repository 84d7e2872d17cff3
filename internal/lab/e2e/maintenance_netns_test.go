//go:build nightly

package e2e

import (
	"errors"
	"fmt"
	"slices"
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
	b.losesKeepAlives(0, what, work)
}

// losesKeepAlives permits each keep-alive client one failed request for each of some moves away from a proxy that goes on running.
func (b balancers) losesKeepAlives(moves int, what string, work func()) {
	b.t.Helper()
	const clients = 4
	began := time.Now()
	seen := get[Traffic](b.t)(TrafficDuring(b.lab.Client(0), documentedVIP, func() error { work(); return nil }))
	b.t.Logf("%s: %d of %d requests failed in %v", what, len(seen.Failures), seen.Requests, time.Since(began).Round(time.Second))
	isOther := func(err error) bool { return !strings.Contains(err.Error(), " keep-alive: ") }
	if len(seen.Failures) > moves*clients || slices.ContainsFunc(seen.Failures, isOther) {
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
		b.losesKeepAlives(c.Moves, c.Name, func() { must(t, c.Do(b.ctx)) })
	}
	t.Log(b.run(b.lb1, "raftvip history"))
}

func TestMaintenanceEndsKeepAlives(t *testing.T) {
	b := newBalancers(t)
	b.run(b.lb1, "raftvip set --prefer lb1")
	b.waitOwner(documentedVIP, b.lb1)
	b.settle()
	b.losesNothing("a drain, and the reload that it names", func() {
		said := b.run(b.lb2, "raftvip drain lb1 2>&1")
		for _, want := range []string{"are reset when the drain ends", `"systemctl reload haproxy"`, "option idle-close-on-response", "undoes changes at run time"} {
			if !strings.Contains(said, want) {
				t.Errorf("drain does not say %q:\n%s", want, said)
			}
		}
		b.run(b.lb1, "systemctl reload haproxy && raftvip drain --wait")
	})
	b.losesKeepAlives(1, "undrain", func() {
		b.run(b.lb1, "raftvip undrain")
		b.waitOwner(documentedVIP, b.lb1)
		b.awaitDrained(b.lb2)
	})
	b.losesNothing("a restart during a drain", func() { b.run(b.lb1, "raftvip drain && systemctl restart haproxy") })
	b.losesNothing("a restart of the owner's proxy", func() { b.run(b.lb1, "raftvip undrain"); b.settle(); b.run(b.lb2, "systemctl restart haproxy") })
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

func TestMaintenanceNeverReloadsARunningProxy(t *testing.T) {
	b := newBalancers(t)
	owner, _ := b.settle()
	b.run(owner, tellHAProxy("disable server web/spare; del server web/spare"))
	workers := func() string { return b.run(b.lb1, newestWorker) + b.run(b.lb2, newestWorker) }
	before := workers()
	for _, move := range []string{"raftvip drill", "raftvip drain --wait --drain-connections 2s && raftvip undrain", "raftvip transfer --drain-connections 2s " + owner.Name} {
		get[Traffic](t)(TrafficDuring(b.lab.Client(0), documentedVIP, func() error {
			t.Log(b.run(owner, "exec 2>&1; "+move+" && sleep 3"))
			return nil
		}))
		b.settle()
		if servers := b.run(owner, tellHAProxy("show servers state")); workers() != before || strings.Contains(servers, "spare") {
			t.Fatalf("after %q, the workers are %q, were %q, and the servers are:\n%s", move, workers(), before, servers)
		}
	}
}

func TestMaintenanceReloadsBeforeAStop(t *testing.T) {
	b := newBalancers(t)
	m, _ := b.settle()
	b.run(m, "echo '# edited' >>/etc/haproxy/haproxy.cfg")
	get[Traffic](t)(TrafficDuring(b.lab.Client(0), documentedVIP, func() error {
		b.run(m, "raftvip set --drain 4s && systemctl stop haproxy")
		return nil
	}))
	if said := b.run(m, "journalctl -u raftvip-track@haproxy"); !strings.Contains(said, "would apply the changes in /etc/haproxy/haproxy.cfg") {
		t.Errorf("the stop of an edited proxy says:\n%s", said)
	}
	b.run(m, "raftvip set --drain 8s")

	// A reload at the move would cut the download. This master has no socket, and the daemon may not signal it itself.
	b.run(m, `sed -i 's/^global/&\n hard-stop-after 1s/; /^ *\(user\|group\) /d; s,/run/,/run/lb/,' /etc/haproxy/haproxy.cfg && chmod a+r /etc/haproxy/site.pem &&
		mkdir -p /etc/systemd/system/haproxy.service.d && printf '[Service]\nUser=haproxy\nAmbientCapabilities=CAP_NET_BIND_SERVICE\nRuntimeDirectory=lb\nExecStart=\nExecStart=/usr/sbin/haproxy -Ws -f /etc/haproxy/haproxy.cfg\n' >/etc/systemd/system/haproxy.service.d/user.conf &&
		systemctl daemon-reload && systemctl restart haproxy`)
	b.settle()
	b.run(m, "raftvip transfer "+m.Name)
	b.losesNothing("hard-stop-after", func() { b.run(m, "systemctl stop haproxy") })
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
	b.losesKeepAlives(1, "a drain from the older node", func() { b.run(b.lb2, "raftvip drain lb1 --wait") })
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
