package e2e

import (
	"time"

	"github.com/raftvip/raftvip/internal/daemon/inplace"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A recipeEvent is something that happens to a site. Its last step leaves the site whole.
type recipeEvent struct {
	name  string
	under []manager // of the sites at which it happens
	steps []eventStep
}

// An eventStep is a part of an event that the client judges by itself.
type eventStep struct {
	name string
	do   func(s *site)
	// outage is the most time without service. It is generous: "make bench" judges speed.
	outage time.Duration
	// cuts means that connections to a machine or a process may end, unless keepalived keeps them.
	cuts bool
	// quiet means that status has no cause for an alarm, and harmless that it has none for longer than statusLag.
	quiet, harmless bool
	// blind is why raftvip cannot know of an outage in the first blindFor of the step, or "".
	blind    blindSpot
	blindFor time.Duration
}

const (
	plannedOutage = time.Second
	failureOutage = 5 * time.Second
	// busyOutage replaces all limits in CI, where other tests can starve the client.
	busyOutage = 15 * time.Second
)

// recipeEvents returns the table of events that all recipes share.
func recipeEvents() []recipeEvent {
	both, own := []manager{byKeepalived, byRaftvip}, []manager{byRaftvip}
	return []recipeEvent{
		{"crash", both, []eventStep{
			{name: "the service crashes", do: (*site).crashService, outage: failureOutage, cuts: true},
			{name: "the service returns", do: onService("start"), outage: plannedOutage},
		}},
		{"restart", both, []eventStep{{name: "the service restarts", do: onService("restart"), outage: failureOutage}}},
		{"daemon", own, []eventStep{{name: "the owner's daemon restarts", do: (*site).restartInPlace, outage: plannedOutage, harmless: true}}},
		{"transfer", own, []eventStep{{name: "transfer and back", do: (*site).transferAndBack, outage: plannedOutage, quiet: true}}},
		{"drain", own, []eventStep{{name: "drain and undrain", do: (*site).drainAndUndrain, outage: plannedOutage}}},
		{"reboot", both, []eventStep{{name: "rolling reboot", do: (*site).rebootBoth, outage: failureOutage}}},
		{"power", both, []eventStep{
			{name: "the power fails", do: (*site).losePower, outage: failureOutage, cuts: true},
			{name: "the power returns", do: func(s *site) { s.powerOn(s.first) }, outage: plannedOutage},
		}},
		{"upgrade", []manager{byPrevious}, []eventStep{{name: "rolling upgrade", do: (*site).upgradeBoth, outage: plannedOutage}}},
		{"migrate", []manager{byKeepalived}, []eventStep{
			{name: "migrate", do: (*site).migrate, outage: plannedOutage},
			{name: "migrate --undo", do: (*site).undoMigration, outage: plannedOutage},
		}},
	}
}

// onService returns a step that runs systemctl for the service on the first owner.
func onService(verb string) func(*site) {
	return func(s *site) { s.run(s.first, "systemctl "+verb+" "+s.recipe.service) }
}

func (s *site) crashService() {
	// systemctl reports an error if a process of the unit has gone before its turn.
	s.run(s.first, "pid=$(systemctl show -P MainPID "+s.recipe.service+") && test $pid -gt 0 && "+
		"{ systemctl kill --signal KILL "+s.recipe.service+" || ! kill -0 $pid; }")
}

func (s *site) restartInPlace() {
	s.run(s.first, restartRaftvip)
	s.prints(s.first, "journalctl --no-pager -u raftvip", "continued the last process")
	time.Sleep(2 * inplace.Timeout) // until a failover is quick again
}

// operatorsPause is the time between two commands of an operator.
const operatorsPause = 4 * time.Second

func (s *site) transferAndBack() {
	s.run(s.first, "raftvip transfer "+s.second.Name)
	s.awaitOwner(s.second)
	time.Sleep(operatorsPause)
	s.run(s.first, "raftvip transfer "+s.first.Name)
	s.awaitOwner(s.first)
}

func (s *site) drainAndUndrain() {
	s.run(s.first, "raftvip drain")
	s.awaitOwner(s.second)
	time.Sleep(operatorsPause)
	s.run(s.first, "raftvip undrain")
}

func (s *site) rebootBoth() {
	for _, m := range []*netlab.Machine{s.first, s.second} {
		s.status.leaveOut(m)
		must(s.t, m.Shutdown(s.ctx))
		s.awaitServed()
		time.Sleep(2 * time.Second) // the firmware and the kernel
		s.powerOn(m)
		s.awaitWhole()
		time.Sleep(operatorsPause)
	}
}

func (s *site) losePower() {
	s.status.leaveOut(s.first)
	must(s.t, s.first.LosePower())
}

func (s *site) powerOn(m *netlab.Machine) {
	must(s.t, m.PowerOn(s.ctx, func() { s.connect(m) }))
	s.status.leaveOut(nil)
}

func (s *site) upgradeBoth() {
	s.manager = byRaftvip
	for _, m := range []*netlab.Machine{s.second, s.first} {
		s.run(m, "dpkg --install /tmp/raftvip.deb")
		time.Sleep(operatorsPause)
	}
}

func (s *site) migrate() {
	s.run(s.first, nextLine(s.run(s.second, "raftvip migrate")))
	s.manager = byRaftvip
}

func (s *site) undoMigration() {
	s.run(s.second, "raftvip migrate --undo")
	s.run(s.first, "raftvip migrate --undo")
	s.manager = byKeepalived
}
