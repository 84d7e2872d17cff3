package e2e

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestTutorial pastes each block at once, and repeats no command.
// No request may fail from the forming of the pair until the freeze, which may cut one that is under way.
func TestTutorial(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	f := newFleet(t, 2)
	must(t, f.lab.RouteVia(t.Context(), f.lab.Client(0)))
	f.distribute(quickDeb(t, "1.0"), "/raftvip_VERSION_amd64.deb")
	g := f.guide("docs/tutorial.md")
	pasteUntil := func(text string) {
		for !strings.Contains(g.blocks[0][0].line, text) {
			g.paste()
		}
	}
	pasteUntil("raftvip set")
	f.runAll("systemctl is-enabled web") // the page invites a reboot
	stop := requestWithoutFailure(t, f.lab.Client(0))
	defer stop()
	pasteUntil("--signal STOP")
	lb2 := f.machines[1]
	// The settings that the page leaves out interrupt no request either.
	f.run(lb2, "raftvip set --timeout auto")
	f.run(lb2, "raftvip set --require tcp://127.0.0.1:8080 --knock off && raftvip config show")
	f.run(lb2, "raftvip set --require= --knock=")
	stop()

	f.run(lb2, "raftvip config show >/run/shown.conf && raftvip check-config /run/shown.conf")
	for _, line := range []string{"vip 192.0.2.10/24 .*raftvip init.*drains for 30s", "service web .*raftvip service track", "prefer lb2 .*raftvip set"} {
		f.run(lb2, "grep '"+line+"' /run/shown.conf")
	}
	f.run(lb2, "raftvip set --status-page :7355 2>&1 | grep 'error: .*already in use'")
	f.run(lb2, "raftvip set --status-page off")
	f.prints(lb2, "curl -s http://127.0.0.1:7356/healthz; echo exit $?", "exit 7")
	f.waitOwner(documentedVIP, lb2)
	for len(g.blocks) > 0 {
		g.paste()
	}
}

// paste runs the next block without a pause. Consecutive commands with one prompt share a shell.
func (g *guide) paste() {
	g.t.Helper()
	for block := g.take(); len(block) > 0; {
		n := 1
		for n < len(block) && block[n].host == block[0].host {
			n++
		}
		if len(g.on[block[0].host]) == 0 {
			g.t.Fatalf("%s# %s: there is no such machine", block[0].host, block[0].line)
		}
		for _, m := range g.on[block[0].host] {
			g.pasteOn(m, block[:n])
		}
		block = block[n:]
	}
}

// pasteOn runs commands as one script. Each has to succeed and to print what the page shows.
func (g *guide) pasteOn(m *netlab.Machine, commands []typedCommand) {
	g.t.Helper()
	const done = "command succeeded"
	var script strings.Builder
	for _, c := range commands {
		fmt.Fprintf(&script, "%s\n[ $? = 0 ] || exit 1\necho %s\n", strings.ReplaceAll(c.line, "rvt1.…", g.token), done)
	}
	ctx, cancel := context.WithTimeout(g.ctx, 2*time.Minute)
	defer cancel()
	o := get[netlab.Output](g.t)(m.Run(ctx, script.String()))
	outputs := strings.Split(o.Stdout, done+"\n")
	for i, c := range commands {
		if i == len(outputs)-1 {
			g.t.Fatalf("%s# %s: %v", m.Name, c.line, o)
		}
		g.t.Logf("%s# %s\n%s", m.Name, c.line, outputs[i])
		if c.output != "" && outputs[i] != c.output {
			g.t.Errorf("%s# %s: prints %q, but the page shows %q", m.Name, c.line, outputs[i], c.output)
		}
	}
	if ticket, err := TicketFrom(o.Stdout); err == nil {
		g.token = ticket.Token
	}
}

// requestWithoutFailure asks the tutorial's web server again and again, each time over a new connection.
func requestWithoutFailure(t *testing.T, from *netlab.Host) (stop func()) {
	const patience = 10 * time.Second
	dial := func(_ context.Context, network, address string) (conn net.Conn, err error) {
		err = from.Do(func() (err error) {
			conn, err = net.DialTimeout(network, address, patience)
			return err
		})
		return conn, err
	}
	client := http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}, Timeout: patience}
	var requests atomic.Int64
	t.Cleanup(func() { t.Logf("%d requests", requests.Load()) })
	return repeatUntil(50*time.Millisecond, func() {
		requests.Add(1)
		response, err := client.Get("http://" + documentedVIP.String() + ":8080/")
		if err != nil {
			t.Errorf("a request has failed: %v", err)
			return
		}
		defer response.Body.Close()
		if body, err := io.ReadAll(response.Body); err != nil || !strings.HasPrefix(string(body), "lb") {
			t.Errorf("a request got %q: %v", body, err)
		}
	})
}
