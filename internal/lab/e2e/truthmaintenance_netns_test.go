//go:build nightly

package e2e

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

const checkAllowingMaintenance = "raftvip status --check --allow-maintenance"

// TestRecipeTruthOfMaintenance follows "Maintenance" in docs/operations.md, and then again with a fault of the owner.
func TestRecipeTruthOfMaintenance(t *testing.T) {
	own := []manager{byRaftvip}
	r := filedRecipe("raft {\n}\n", recipeEvent{"maintenance", own, []eventStep{
		{name: "the standby is patched", do: func(s *site) { s.patch(s.second, s.first) }, outage: plannedOutage},
		{name: "the owner is patched", do: func(s *site) { s.patch(s.first, s.second) }, outage: plannedOutage},
	}}, longOutage("the owner's service crashes during maintenance", (*site).crashDuringMaintenance))
	untracked := r.setUp
	r.setUp = func(s *site) {
		untracked(s)
		for _, m := range s.pair {
			s.run(m, "systemctl enable --quiet nginx")
		}
		s.run(s.pair[0], "raftvip service track nginx && raftvip set --check http://127.0.0.1/")
	}
	runRecipe(t, r)
}

// patch takes a machine through the steps of the page. Its peer must call all of them maintenance.
func (s *site) patch(m, peer *netlab.Machine) {
	watch := s.watchTruth([]*netlab.Machine{peer}, s.inNeighbourCache)
	defer watch.stop()
	s.drainAndSwitchOff(m, peer)
	time.Sleep(statusLag + 2*statusEvery)
	s.powerOn(m)
	s.prints(m, checkAllowingMaintenance, "RAFTVIP OK - degraded: maintenance: "+m.Name+" has been drained since")
	s.run(m, "raftvip undrain "+m.Name)
	s.awaitWhole()
	watch.stop()
	alarm, longest := longestAlarm(watch.verdicts[peer.Name])
	s.t.Logf("the longest alarm of %s that is no maintenance lasts %v: %q", peer.Name, longest, alarm)
	if longest > statusLag {
		s.t.Errorf("while %s is patched, %s says %q for %v, want maintenance\n%s", m.Name, peer.Name, alarm, longest, watch.timeline())
	}
}

func (s *site) drainAndSwitchOff(m, peer *netlab.Machine) {
	planned := "RAFTVIP OK - degraded: maintenance: " + m.Name + " has been drained since"
	s.run(peer, "raftvip drain "+m.Name)
	s.run(m, "systemctl stop nginx")
	s.prints(peer, "raftvip status", "nginx down")
	s.prints(peer, checkAllowingMaintenance, planned)
	must(s.t, m.Shutdown(s.ctx))
	s.prints(peer, "raftvip status | grep '^"+m.Name+" ' | grep -v 'nginx\\|check'", "; drained")
	s.prints(peer, checkAllowingMaintenance, planned)
	s.prints(peer, "raftvip undrain", "raftvip undrain "+m.Name)
	s.t.Log(s.run(peer, "raftvip status"))
}

// crashDuringMaintenance leaves the judge enough time to find an outage that maintenance hides.
func (s *site) crashDuringMaintenance() {
	s.drainAndSwitchOff(s.second, s.first)
	s.crashService()
	s.prints(s.first, checkAllowingMaintenance+"; echo exit $?", "exit 2")
	time.Sleep(statusLag + 2*statusEvery)
	s.run(s.first, "systemctl restart nginx")
	s.prints(s.first, checkAllowingMaintenance, "RAFTVIP OK - degraded: maintenance")
	s.powerOn(s.second)
	s.prints(s.second, checkAllowingMaintenance, "RAFTVIP OK - degraded: maintenance")
	s.run(s.second, "raftvip undrain")
}

// longestAlarm returns the longest run of verdicts that are neither healthy nor maintenance, with its last one.
func longestAlarm(all []saidVerdict) (last api.Health, longest time.Duration) {
	var run []saidVerdict
	for _, v := range all {
		if v.State == api.Healthy || v.Maintenance != nil {
			run = nil
			continue
		}
		run = append(run, v)
		if lasted := v.to - run[0].from; lasted > longest {
			last, longest = v.Health, lasted
		}
	}
	return last, longest
}
