//go:build nightly

package e2e

import (
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// lengthOf reads a duration from the environment.
func lengthOf(t *testing.T, name, otherwise string) time.Duration {
	return get[time.Duration](t)(time.ParseDuration(cmp.Or(os.Getenv(name), otherwise)))
}

// A strain is hard on a working HAProxy, and must cause no move.
type strain struct {
	name string
	do   func(s *site)
	// moves are those that it asks for, and alarm is a text that status must have while it lasts.
	moves int
	alarm string
	// served makes the alarm optional: clients queue, but HAProxy keeps accepting them.
	served bool
}

const clientsWait = "new clients wait"

var strains = []strain{
	{name: "wrk", do: func(s *site) { s.wrk("/", 20) }},
	{name: "reloads", do: func(s *site) {
		s.underLoad(func() {
			for range 6 {
				s.run(s.first, "systemctl reload haproxy && sleep 1")
				s.run(s.second, "systemctl reload haproxy")
			}
		})
	}},
	{name: "planned moves", moves: 2, do: func(s *site) { s.underLoad(s.transferAndBack) }},
	{name: "overload by short requests", alarm: clientsWait, served: true, do: func(s *site) { s.wrk("/", 600, "--header", "Connection: close") }},
	{name: "overload that fills the queue", alarm: clientsWait, do: func(s *site) { s.wrk("/download", 600) }},
	{name: "all sessions in use", alarm: clientsWait, do: func(s *site) { s.wrk("/download", 110) }},
	{name: "all sessions idle", alarm: clientsWait, do: func(s *site) {
		for range 110 {
			conn, err := dialFromHost(s.lab.Client(0), "tcp", documentedVIP.String()+":80")
			must(s.t, err)
			defer conn.Close()
		}
		time.Sleep(8 * time.Second)
	}},
}

func (s *site) wrk(path string, connections int, more ...string) {
	argv := slices.Concat([]string{"wrk", "--threads", "1", "--duration", "12s", "--connections", strconv.Itoa(connections)}, more)
	out, err := s.lab.Client(0).Exec(s.ctx, append(argv, "http://"+documentedVIP.String()+path)...)
	if s.t.Log(out); err != nil {
		s.t.Errorf("wrk: %v", err)
	}
}

func (s *site) underLoad(f func()) {
	var load sync.WaitGroup
	defer load.Wait()
	load.Go(func() { s.wrk("/", 20) })
	f()
}

// historyEntries counts the moves and outages.
func (s *site) historyEntries() int {
	var all []api.Move
	must(s.t, json.Unmarshal([]byte(s.run(s.first, "raftvip history --json")), &all))
	return len(all)
}

// newStrainedSite starts an HAProxy that little load overwhelms: it has 100 sessions, and a queue of 128.
func newStrainedSite(t *testing.T, timeout string) *site {
	r := checkedHAProxy()
	checked := r.edit
	r.edit = func(s *site, command string) string {
		return strings.NewReplacer(
			" --check http://127.0.0.1/", "", // it would time out, and rightly move the address
			"maxconn 4000", "maxconn 100",
			"retries 0", "backlog 128",
			"systemctl enable haproxy", fmt.Sprintf("printf 'raft {\\n heartbeat_timeout %s\\n}\\n' >%s && systemctl enable haproxy", timeout, ownFile),
		).Replace(checked(s, command))
	}
	s := newSite(t, r, byRaftvip)
	s.first, s.second = s.pair[1], s.pair[0] // the page ends with a failover
	s.awaitOwner(s.first)
	return s
}

// TestNoFalseAlarmOrMove repeats the strains for RAFTVIP_CALM, and asks both nodes for their status each second.
func TestNoFalseAlarmOrMove(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	length := lengthOf(t, "RAFTVIP_CALM", "1m")
	s := newStrainedSite(t, "1s") // a stall of the test's own machine must move nothing
	s.ctx = bounded(t, length+10*time.Minute)
	var mu sync.Mutex
	rounds, verdicts := 0, 0
	for began := time.Now(); time.Since(began) < length; rounds++ {
		for _, strain := range strains {
			before, alarmed := s.historyEntries(), false
			stop := repeatUntil(statusEvery, func() {
				results := s.status.poll(s.ctx, s.pair, began)
				mu.Lock()
				defer mu.Unlock()
				verdicts += len(results)
				for _, st := range results {
					if strain.alarm != "" && strings.Contains(st.text, strain.alarm) {
						alarmed = true
					} else if st.code != 0 {
						t.Errorf("%s: after %v, %s said %q", strain.name, st.at, st.node, st.text)
					}
				}
			})
			t.Cleanup(stop)
			strain.do(s)
			time.Sleep(statusLag)
			stop()
			if mustAlarm := strain.alarm != "" && !strain.served; mustAlarm && !alarmed {
				t.Errorf("%s: new clients were not served, and status did not say so", strain.name)
			}
			if s.historyEntries()-before != strain.moves {
				t.Fatalf("%s: want %d moves\n%s", strain.name, strain.moves, s.run(s.first, "raftvip history"))
			}
		}
	}
	t.Logf("%d rounds, %d verdicts", rounds, verdicts)
}

// TestPausedMachineIsNoHungService pauses the owner under load for less than its timeout. The queue fills meanwhile.
func TestPausedMachineIsNoHungService(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	s := newStrainedSite(t, "10s")
	before := s.historyEntries()
	defer repeatUntil(requestEvery, func() { _ = s.client.request() })() // they time out during a pause
	for range 4 {
		s.run(s.first, "systemctl kill --signal STOP raftvip haproxy && sleep 3.3 && systemctl kill --signal CONT raftvip && sleep 0.2")
		onService("kill --signal CONT")(s)
		time.Sleep(operatorsPause)
	}
	if s.historyEntries() != before {
		t.Errorf("the history has grown:\n%s", s.run(s.first, "raftvip history"))
	}
}

// TestIdleCostOfATrackedService runs this build and the previous release side by side for RAFTVIP_IDLE.
// It counts the whole unit, so that the daemon's calls of systemctl are included.
func TestIdleCostOfATrackedService(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	length, r := lengthOf(t, "RAFTVIP_IDLE", "10m"), haproxyRecipe()
	r.edit = func(_ *site, command string) string {
		return strings.Replace(command, "bind 192.0.2.10:80", "bind :80", 1)
	}
	machines := slices.Concat(newSite(t, r, byPrevious).pair, newSite(t, r, byRaftvip).pair)
	used := func() (all []time.Duration) {
		for _, m := range machines {
			all = append(all, daemonTime(t, m))
		}
		return all
	}
	time.Sleep(30 * time.Second) // the page ends with a restart
	before := used()
	time.Sleep(length)
	after := used()
	for i, role := range []string{"standby", "owner"} {
		previous, present := after[i]-before[i], after[i+2]-before[i+2]
		more := 100*float64(present)/float64(previous) - 100
		t.Logf("%s: %v in %v, and the previous release %v: %+.1f %%", role, present, length, previous, more)
		if more > 10 {
			t.Errorf("the %s uses more than 10 %% more processor time", role)
		}
	}
}

// TestCostOfAWaitingClient fills HAProxy while another program on the owner has 100 000 connections.
func TestCostOfAWaitingClient(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	const length, holder = 20 * time.Second, `import resource, socket, time
resource.setrlimit(resource.RLIMIT_NOFILE, (11000, 11000))
listener = socket.create_server(("127.0.0.1", 0))
held = [(socket.create_connection(listener.getsockname()), listener.accept()) for _ in range(5000)]
time.sleep(600)`
	s := newStrainedSite(t, "1s")
	must(t, s.first.WriteFile("/run/hold.py", holder, 0o644))
	s.run(s.first, "for i in $(seq 20); do python3 /run/hold.py >/dev/null 2>&1 & done")
	s.prints(s.first, "awk '/^TCP:/ && $3 >= 200000 { print \"all open\" }' /proc/net/sockstat", "all open")
	for range 110 {
		conn, err := dialFromHost(s.lab.Client(0), "tcp", documentedVIP.String()+":80")
		must(t, err)
		defer conn.Close()
	}
	before := daemonTime(t, s.first)
	time.Sleep(length)
	share := 100 * float64(daemonTime(t, s.first)-before) / float64(length)
	if t.Logf("the daemon took %.1f %% of a processor", share); share >= 2 {
		t.Fatal("want under 2 %")
	}
	s.noticed(s.first, clientsWait)
}

// daemonTime returns the processor time of a machine's raftvip.service.
func daemonTime(t *testing.T, m *netlab.Machine) time.Duration {
	stat := get[string](t)(m.Must(t.Context(), "grep usage_usec /sys/fs/cgroup/system.slice/raftvip.service/cpu.stat"))
	return get[time.Duration](t)(time.ParseDuration(strings.Fields(stat)[1] + "us"))
}
