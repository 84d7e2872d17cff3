//go:build nightly

package e2e

import (
	"testing"
	"time"
)

// The recipes in this file have outages that the lease and the addresses do not show.

// filedRecipe is nginx under a file for both machines. lb1 has the file /run/role, and owns first.
func filedRecipe(file string, events ...recipeEvent) recipe {
	return recipe{
		service: "nginx", short: ".", events: func([]recipeEvent) []recipeEvent { return events },
		client: func(s *site) appClient {
			return requestsOnly(func() error {
				conn, err := dialer{from: s.lab.Client(0), to: documentedVIP, port: 80}.dial(900 * time.Millisecond)
				if err != nil {
					return err
				}
				return conn.Close()
			})
		},
		setUp: func(s *site) {
			for _, m := range s.pair {
				must(s.t, m.WriteFile(ownFile, file, 0o644))
				s.run(m, "systemctl unmask nginx && systemctl start nginx")
			}
			s.run(s.pair[1], joinCommand.FindString(s.run(s.pair[0], "touch /run/role && raftvip init --vip 192.0.2.10/24 --now"))+" --now")
		},
	}
}

func longOutage(name string, do func(*site)) recipeEvent {
	return recipeEvent{name, []manager{byRaftvip}, []eventStep{{name: name, do: do, outage: time.Minute}}}
}

func TestRecipeTruthOfHooks(t *testing.T) {
	runRecipe(t, filedRecipe(`raft {
    hook_wait 30s
}
vrrp_instance default {
    notify_master "/bin/sh -c 'if test -e /run/busy; then sleep 3; exit 75; fi; systemctl start nginx'" root
    notify_backup "/bin/sh -c 'systemctl stop nginx; if rm /run/slow; then sleep 9; fi'" root
}
`, longOutage("notify_master fails again and again", func(s *site) {
		s.run(s.second, "touch /run/busy && raftvip transfer && sleep 8 && rm /run/busy")
	}), longOutage("notify_master is held back", func(s *site) {
		s.run(s.first, "touch /run/slow && raftvip transfer && sleep 2")
	})))
}

func TestRecipeTruthOfRoles(t *testing.T) {
	runRecipe(t, filedRecipe(`vrrp_script role {
    script "/usr/bin/test -e /run/role"
    user root
    interval 1
    fall 4
    selects_owner
}
vrrp_instance default {
    track_script {
        role
    }
}
`, longOutage("nobody owns in between", func(s *site) {
		s.run(s.first, "rm /run/role && sleep 11")
		s.run(s.second, "touch /run/role")
	}), longOutage("a slow check finds a crash", func(s *site) {
		s.run(s.second, "touch /run/role")
		s.run(s.first, "systemctl stop nginx && rm /run/role")
	})))
}
