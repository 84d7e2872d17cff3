package e2e

import (
	"fmt"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The events in this file are faults that a node's lease, address and marker do not show.

// withHiddenFaults adds the faults of a tracked service on port 80.
func withHiddenFaults(common []recipeEvent) []recipeEvent {
	own := []manager{byRaftvip}
	return append(common,
		recipeEvent{"hang", own, []eventStep{
			{name: "the service hangs", do: (*site).hangService, outage: 3 * time.Second, cuts: true},
			{name: "the service continues", do: onService("kill --signal CONT"), outage: plannedOutage},
		}},
		recipeEvent{"marker", own, []eventStep{
			{name: "the marker outlives the service", do: (*site).stopUnmarked, outage: failureOutage, cuts: true},
			{name: "the service starts under its old marker", do: (*site).startMarked, outage: plannedOutage},
		}},
		recipeEvent{"firewall", own, []eventStep{{name: "the owner drops the port", do: (*site).closeOwnersPort, outage: time.Minute}}},
	)
}

// noticed waits until the status of a machine has a text, and logs how long that took.
func (f *fleet) noticed(on *netlab.Machine, text string) {
	f.t.Helper()
	began := time.Now()
	f.prints(on, "raftvip status --verbose || true", text)
	f.t.Logf("status says %q after %v", text, time.Since(began).Round(100*time.Millisecond))
}

// filter adds a rule to a hook of a machine's firewall.
func (f *fleet) filter(m *netlab.Machine, hook, rule string) (undo func()) {
	f.run(m, fmt.Sprintf("nft 'table inet fault { chain c { type filter hook %s priority 0; %s; }; }'", hook, rule))
	return func() { f.run(m, "nft delete table inet fault") }
}

const dropNewWebClients = "tcp dport 80 tcp flags syn iif != lo drop"

func (s *site) hangService() {
	onService("kill --signal STOP")(s)
	s.noticed(s.second, s.recipe.service+" hangs on "+s.first.Name)
	s.prints(s.second, "raftvip history", s.recipe.service+" hung")
}

const trackerDropIn = "/run/systemd/system/raftvip-track@.service.d"

// stopUnmarked stops the service while its tracking unit removes no marker.
func (s *site) stopUnmarked() {
	s.run(s.first, fmt.Sprintf(`mkdir %s && printf '[Service]\nExecStop=\nExecStopPost=\n' >%[1]s/lab.conf && systemctl daemon-reload`, trackerDropIn))
	onService("stop")(s)
	s.noticed(s.second, s.recipe.service+" is down on "+s.first.Name)
}

func (s *site) startMarked() {
	s.run(s.first, "ls /run/raftvip-track/* && rm -r "+trackerDropIn+" && systemctl daemon-reload")
	onService("start")(s)
}

func (s *site) closeOwnersPort() {
	s.noticed(s.first, "answers "+s.second.Name)
	defer s.filter(s.first, "input", dropNewWebClients)()
	s.noticed(s.first, "outage: no node serves 192.0.2.10: port 80")
	time.Sleep(operatorsPause)
	s.awaitOwner(s.first) // a knock moves nothing
}
