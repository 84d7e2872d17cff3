package e2e

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestAddressFollowsASystemdService runs the shipped tracking unit with real systemd and HAProxy.
func TestAddressFollowsASystemdService(t *testing.T) {
	followsService(t, "haproxy", StartHAProxy, func(err error) bool { return err == nil })
}

// followsService reloads, restarts, stops and kills a web server. closesWell judges the result of keepAlive.
func followsService(t *testing.T, service string, start func(context.Context, *netlab.Machine) error, closesWell func(error) bool) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 2)
	f.install()
	client := f.lab.Client(0)
	must(t, f.lab.RouteVia(t.Context(), client))
	for _, m := range f.machines {
		must(t, start(f.ctx, m))
		// A long timeout keeps a busy machine from moving the address by itself.
		must(t, m.WriteFile(ownFile, "raft {\n heartbeat_timeout 2s\n}\nvrrp_instance V {\n virtual_ipaddress { 192.0.2.10/24 }\n drain_connections 20\n}\n", 0o640))
	}
	f.found(f.machines, "--service "+service)
	f.judgeP1()
	roles := func() (owner, standby *netlab.Machine) {
		t.Helper()
		f.eventually("a healthy pair", func() error {
			_, err := f.machines[0].Must(f.ctx, "raftvip status --check && test -e /run/raftvip-track/"+service)
			return err
		})
		if owner = f.waitOwner(documentedVIP, f.machines...); owner == f.machines[0] {
			return owner, f.machines[1]
		}
		return owner, f.machines[0]
	}
	moves := func() string { return f.run(f.machines[0], "raftvip history | grep -c 'is down on' || true") }

	owner, standby := roles()
	before := moves()
	f.run(owner, "systemctl reload "+service+" && systemctl daemon-reload")
	f.run(standby, "systemctl restart raftvip")
	if now, _ := roles(); now != owner || moves() != before {
		t.Errorf("a reload of the service or a restart of the standby has moved the address to %s", now.Name)
	}

	for _, verb := range []string{"restart", "stop"} {
		owner, standby = roles()
		closed := keepAlive(t, client)
		got := get[Requests](t)(RequestDuring(client, documentedVIP, 5*time.Millisecond, func() error {
			_, err := owner.Must(f.ctx, "systemctl "+verb+" "+service+" && sleep 0.3")
			return err
		}))
		if err := <-closed; got.Refused+got.Reset > 0 || got.Succeeded == 0 || !closesWell(err) {
			t.Errorf("%s: new connections %+v; the keep-alive connection ended with %v", verb, got, err)
		}
		t.Logf("%s: %+v", verb, got)
		f.waitOwner(documentedVIP, standby)
	}

	f.run(owner, "systemctl restart raftvip")
	f.eventually("status to name the stopped service", func() error {
		_, err := standby.Must(f.ctx, "raftvip status | grep 'service "+service+" is down on "+owner.Name+"'")
		return err
	})
	f.run(owner, "! systemctl is-active "+service+" && systemctl start "+service)

	owner, standby = roles()
	f.run(owner, "systemctl kill --signal KILL "+service)
	f.waitOwner(documentedVIP, standby)
	f.run(owner, "systemctl start "+service) // Debian's nginx.service has no Restart=

	roles()
	f.run(owner, "raftvip service untrack "+service)
	for _, m := range f.machines {
		f.eventually("the tracking unit to go", func() error {
			_, err := m.Must(f.ctx, "! ls /etc/systemd/system/"+service+".service.wants/* && ! ls /run/raftvip-track/* && systemctl is-active "+service)
			return err
		})
	}
}

// keepAlive makes requests on one connection until the server closes it. The result is nil if the
// server announced that in a response.
func keepAlive(t *testing.T, from *netlab.Host) <-chan error {
	t.Helper()
	var conn net.Conn
	must(t, from.Do(func() (err error) {
		conn, err = net.DialTimeout("tcp", documentedVIP.String()+":80", 10*time.Second)
		return err
	}))
	closed := make(chan error, 1)
	go func() {
		defer conn.Close()
		closed <- func() error {
			responses := bufio.NewReader(conn)
			for err := conn.SetDeadline(time.Now().Add(time.Minute)); err == nil; time.Sleep(20 * time.Millisecond) {
				if _, err := io.Copy(conn, strings.NewReader("GET / HTTP/1.1\r\nHost: lb\r\n\r\n")); err != nil {
					return err
				}
				response, err := http.ReadResponse(responses, nil)
				if err != nil {
					return err
				}
				if _, err := io.Copy(io.Discard, response.Body); err != nil || response.Close {
					return err
				}
			}
			return fmt.Errorf("cannot set a deadline on %v", conn.LocalAddr())
		}()
	}()
	return closed
}
