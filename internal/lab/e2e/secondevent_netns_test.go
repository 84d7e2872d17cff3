//go:build nightly

package e2e

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestRecipeSecondEventDuringARestart restarts the owner's proxy while a websocket is open.
func TestRecipeSecondEventDuringARestart(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	for _, server := range []dayServer{haproxyServer, nginxServer} {
		t.Run(server.name, func(t *testing.T) {
			binary(t)
			t.Parallel()
			d := newDay(t, server, byRaftvip)
			d.restartBesideOwnClient() // first, because a connection that a later event cuts would hold up this drain
			for _, second := range []*dayEvent{losePower, stopService} {
				d.duringRestart(second.name+" on the peer", func() error { return second.do(d, d.second) })
			}
			d.stopDaemon()
			d.interruptWithEditedFile("stop", `sed -i 's/\b80\b/81/' `)
			d.interruptWithEditedFile("restart", "echo broken >>")
		})
	}
}

// openWebsocket waits for a whole site, and then opens a connection to the virtual address or to the owner's own.
func (d *day) openWebsocket(ownAddress bool) session {
	d.awaitWhole()
	d.findRoles()
	via := d.remote()
	if ownAddress {
		via.to = d.first.Host.Addr4(netlab.Front)
	}
	return get[session](d.t)(d.server.speaks.stream(via))
}

func (d *day) duringRestart(what string, second func() error) {
	defer d.openWebsocket(false).Close()
	control := netlab.StartControl(0)
	defer control.Stop()
	finish := watchClients([]dayClient{
		{name: "a client", every: 20 * time.Millisecond, request: func() error { return web{}.short(d.remote(), 900*time.Millisecond) }},
		{name: "a program on the old owner", every: 20 * time.Millisecond, request: func() error {
			return web{}.short(dialer{from: d.first.Host, to: documentedVIP, port: 80}, 900*time.Millisecond)
		}},
	})
	err := errors.Join(d.enter(d.first, "systemctl restart --no-block SERVICE && sleep 5"), second())
	for _, l := range finish() {
		within(d.t, d.server.name+", "+what+": the outage of "+l.client, l.unserved, time.Second, control.Max())
	}
	must(d.t, err)
}

// stopDaemon drains for longer than the watchdog's limit.
func (d *day) stopDaemon() {
	websocket := d.openWebsocket(false)
	d.run(d.first, "raftvip set --drain 25s && systemctl stop --no-block raftvip && sleep 13")
	must(d.t, errors.Join(websocket.exchange(), websocket.Close()))
	d.run(d.first, "systemctl start raftvip")
}

func (d *day) restartBesideOwnClient() {
	defer d.openWebsocket(true).Close()
	began := time.Now()
	must(d.t, d.enter(d.first, "systemctl restart SERVICE"))
	d.t.Logf("a restart beside a client of the node's own address took %v", time.Since(began))
	// Debian's nginx.service itself waits 5 s for such a client.
	within(d.t, "the restart", time.Since(began), 8*time.Second, 0)
	if d.server.service == "haproxy" && strings.Contains(get[string](d.t)(d.first.Journal(d.ctx, "haproxy")), "SIGKILL") {
		d.t.Error("systemd had to kill HAProxy")
	}
}

// interruptWithEditedFile wants the old configuration to serve while a job waits, and after the job is cancelled.
func (d *day) interruptWithEditedFile(job, edit string) {
	websocket := d.openWebsocket(false)
	const served = "curl -fsS --max-time 2 " + dayCheck
	must(d.t, d.enter(d.first, edit+d.server.path+" && systemctl --no-block "+job+" SERVICE && sleep 4 && "+served))
	must(d.t, websocket.exchange())
	must(d.t, d.first.WriteFile(d.server.path, d.server.file, 0o644))
	must(d.t, d.enter(d.first, "systemctl cancel"))
	must(d.t, websocket.Close())
	d.awaitWhole()
	d.run(d.first, served)
}
