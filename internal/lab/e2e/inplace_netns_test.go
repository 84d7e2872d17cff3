package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// stopAndStart hands the addresses over, which restartRaftvip does not.
const restartRaftvip, stopAndStart = "systemctl restart raftvip", "systemctl stop raftvip && systemctl start raftvip"

// A restartSite is a pair with HAProxy, a route and hooks that are counted. lb1 is preferred.
type restartSite struct {
	*fleet
	lb1, lb2 *netlab.Machine
}

// newRestartSite takes a line for the raft block, and a step to take before the daemons start.
func newRestartSite(t *testing.T, raft string, prepare func(restartSite)) restartSite {
	netlab.Require(t, netlab.Deploy)
	f, lb1, lb2 := newPairFleet(t)
	s := restartSite{f, lb1, lb2}
	f.installCounters()
	f.startBalancers()
	// In a container, the guard uses tcx only if it is told where to pin.
	f.runAll("sed -i -e '/^raft {/a " + raft + "' -e '/^raft {/a guard_pin_dir /sys/fs/bpf/raftvip' " + ownFile)
	for i, m := range f.machines {
		lines := append([]string{"virtual_routes {\n198.18.7.0/24 dev eth0\n}", "track_service {\nhaproxy\n}"}, countedHooks...)
		in := Instance{Name: "VI_1", VRID: 51, Priority: 150 - 50*i, AdvertInt: "1", VIPs: []netip.Addr{documentedVIP}, More: lines}
		must(t, m.WriteFile(ownFile, f.run(m, "cat "+ownFile)+"\nglobal_defs {\nscript_user root\nstartup_script /root/count\nshutdown_script /root/count\n}\n"+in.Conf(), 0o640))
	}
	if prepare != nil {
		prepare(s)
	}
	t.Cleanup(func() {
		for _, m := range f.machines {
			if journal, err := m.Must(context.WithoutCancel(f.ctx), "journalctl --no-pager -o short-precise -u 'raftvip*' -u haproxy"); t.Failed() {
				t.Log(m.Name, err, journal)
			}
		}
	})
	f.run(lb2, joinCommand.FindString(f.run(lb1, "raftvip init --now"))+" --now")
	f.awaitHealthyPair()
	f.awaitPageFrom(lb1)
	f.judgeP1()
	f.forgetHooks()
	return s
}

// lastingClients are webClients, a websocket and keep-alive requests on one connection.
func (s restartSite) lastingClients() []openClient {
	via := dialer{from: s.lab.Client(0), to: documentedVIP, port: 80}
	socket := get[session](s.t)(web{}.stream(via))
	conn := get[net.Conn](s.t)(via.dial(time.Minute))
	s.t.Cleanup(func() { socket.Close(); conn.Close() })
	replies := bufio.NewReader(conn)
	request := func() error {
		_, unsent := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: test\r\n\r\n")
		if err := errors.Join(unsent, conn.SetDeadline(time.Now().Add(10*time.Second))); err != nil {
			return err
		}
		reply, err := http.ReadResponse(replies, nil)
		if err == nil {
			_, err = io.Copy(io.Discard, reply.Body)
		}
		return err
	}
	const every = 20 * time.Millisecond
	return append(s.webClients(documentedVIP, s.lb1), openClient{"a websocket", socket.exchange, every}, openClient{"keep-alive requests", request, every})
}

// wantRestartsInHistory fails unless the history ends with that many restarts, and status is healthy.
func (s restartSite) wantRestartsInHistory(n int) {
	s.t.Helper()
	var history []api.Move
	must(s.t, json.Unmarshal([]byte(s.run(s.lb2, "raftvip history --json")), &history))
	first := slices.IndexFunc(history, func(m api.Move) bool { return m.Restart })
	if first < 0 || len(history)-first != n || slices.ContainsFunc(history[first:], func(m api.Move) bool { return !m.Restart }) {
		s.t.Errorf("want %d restarts and nothing else since the first:\n%s", n, s.run(s.lb2, "raftvip history"))
	}
	for _, m := range s.machines {
		s.run(m, "raftvip status --wait 5s") // a new process tests the tie-breaker first
		if status := s.tells(m, "raftvip status"); !strings.HasPrefix(status, "healthy") || strings.Contains(status, "pause") {
			s.t.Errorf("%s is not healthy, or reports a pause", m.Name)
		}
	}
}

func TestRestartAndUpgradeMoveNothing(t *testing.T) {
	s := newRestartSite(t, "guard auto", nil)
	s.distribute(quickDeb(t, "1.1"), "/tmp/next.deb")
	clients := append(s.lastingClients(), s.sqlClients()...)
	s.inPlace("a restart and an upgrade", clients, func() {
		s.run(s.lb1, restartRaftvip)
		s.run(s.lb1, "dpkg --install /tmp/next.deb")
	})
	s.wantRestartsInHistory(2)
	s.tells(s.lb1, "raftvip history && ip route | grep 198.18.7.0/24")

	s.servesThrough("a stop straight afterwards", time.Second, func() {
		s.run(s.lb1, "systemctl stop raftvip && grep 'ran stop' /root/hooks && "+hasNothingLeft)
		s.awaitPageFrom(s.lb2)
	})
}

const hasNothingLeft = "! { ip route; ip address; } | grep -e 198.18.7.0 -e 192.0.2.10/"
