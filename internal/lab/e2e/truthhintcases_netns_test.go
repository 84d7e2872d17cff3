//go:build nightly

package e2e

import (
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The recipes in this file reach states in which clients are served and status has a hint. The judge pastes after each step.

const hintsFile = `vrrp_script side {
    script "/usr/bin/test ! -e /run/side"
    user root
    interval 1
    weight -1
}
vrrp_instance default {
    notify_master "/usr/bin/test ! -e /run/fail" root
    track_script {
        side
    }
}
`

func TestRecipeTruthOfAPairsHints(t *testing.T)     { runRecipe(t, hintsRecipe(2)) }
func TestRecipeTruthOfThreeNodesHints(t *testing.T) { runRecipe(t, hintsRecipe(3)) }

// hintsRecipe ends with faults, which the site must survive after all hints as it did before.
func hintsRecipe(members int) recipe {
	r := filedRecipe(hintsFile)
	r.members, r.lab.Nodes, r.prefersFirst, r.pastesHints = members, members, true, true
	r.setUp = func(s *site) {
		for _, m := range s.pair {
			must(s.t, m.WriteFile(ownFile, hintsFile, 0o644))
			s.run(m, "systemctl unmask nginx && systemctl enable --quiet --now nginx")
		}
		s.found(s.pair, "--vip 192.0.2.10/24 --service nginx")
		s.run(s.pair[0], "raftvip set --prefer lb1")
	}
	r.events = func(common []recipeEvent) []recipeEvent {
		faults := slices.DeleteFunc(common, func(e recipeEvent) bool { return e.name != "crash" && e.name != "power" })
		for i := range faults {
			faults[i].under = []manager{byRaftvip}
		}
		return append(hintEvents(), faults...)
	}
	return r
}

func hintEvents() []recipeEvent {
	// state returns a step that ends when the owner's status has a text.
	state := func(name, text string, do func(*site)) eventStep {
		return eventStep{name: name, outage: plannedOutage, do: func(s *site) {
			do(s)
			s.prints(s.first, "raftvip status", text)
			s.t.Log(s.run(s.first, "raftvip status || true"))
		}}
	}
	event := func(repair func(*site), states ...eventStep) recipeEvent {
		return recipeEvent{states[0].name, []manager{byRaftvip}, append(states, eventStep{name: "repair", do: repair, outage: plannedOutage})}
	}
	onStandby := func(line string) func(*site) { return func(s *site) { s.run(s.second, line) } }
	byTheHint := func(*site) {}
	return []recipeEvent{
		event(func(s *site) {
			s.run(s.first, "rm /run/side /run/fail")
			for _, third := range s.pair[2:] {
				s.run(third, "rm /run/side")
			}
			s.editHook(s.first)
			s.powerOn(s.second)
		},
			state("the standby is dead", "raftvip token create --replace lb2", func(s *site) {
				s.status.leaveOut(s.second)
				must(s.t, s.second.LosePower())
			}),
			state("the owner's hook fails too", "run there: raftvip hook run", func(s *site) {
				s.run(s.first, "touch /run/fail")
				s.editHook(s.first)
			}),
			state("the owner's check fails too", "script side fails on the owner", func(s *site) {
				for _, third := range s.pair[2:] { // so that the address stays
					s.run(third, "touch /run/side")
					s.prints(s.first, "raftvip status", third.Name+": script side failed")
				}
				s.run(s.first, "touch /run/side")
			})),
		event(onStandby("systemctl start raftvip"), state("the standby's daemon is stopped", "hint: start", onStandby("systemctl stop raftvip"))),
		event(byTheHint, state("the standby's service is stopped", "systemctl enable --now nginx", onStandby("systemctl stop nginx"))),
		event(byTheHint, state("the standby's service crashes", "systemctl restart nginx", onStandby("systemctl kill --signal KILL nginx; true"))),
		event(func(s *site) { s.runAll("raftvip undrain") }, state("all standbys are drained", "raftvip undrain lb2", func(s *site) {
			for _, m := range s.pair[1:] {
				s.run(m, "raftvip drain")
			}
		})),
		event(onStandby("raftvip undrain lb1"), state("the owner is drained", "drained", onStandby("raftvip drain lb1"))),
		event(onStandby("nft delete table inet apart"), state("the daemons cannot connect", "degraded", func(s *site) {
			s.run(s.second, `nft 'table inet apart { chain in { type filter hook input priority 0; th dport 7355 drop; th sport 7355 drop; }; }'`)
			time.Sleep(operatorsPause)
		})),
	}
}

// editHook lets notify_master run again without a move.
func (s *site) editHook(m *netlab.Machine) {
	s.run(m, "sed -i 's|/fail|/./fail|' "+ownFile+" && raftvip reload")
}
