//go:build nightly

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// The sites in this file have hooks that take long or never end.

// slowlyStopped runs nginx only on the owner. The file /run/slow makes the next stop last 12 s.
const slowlyStopped = `
    notify_master "/usr/bin/systemctl start nginx" root
    notify_backup "/bin/sh -c 'systemctl stop nginx; if rm /run/slow; then sleep 12; fi'" root
`

func eventWithin(outage time.Duration, name string, do func(*site)) recipeEvent {
	return recipeEvent{name, []manager{byRaftvip}, []eventStep{{name: name, do: do, outage: outage}}}
}

func TestRecipeSlowStop(t *testing.T) {
	runRecipe(t, filedRecipe("vrrp_instance default {"+slowlyStopped+"}\n", eventWithin(failureOutage, "transfer", func(s *site) {
		s.run(s.first, "touch /run/slow && raftvip transfer && sleep 2")
	})))
}

func TestRecipeSlowStopBesideACheckOfTheHolder(t *testing.T) {
	for _, weight := range []int{0, -20} {
		t.Run(fmt.Sprint("weight ", weight), func(t *testing.T) {
			runRecipe(t, filedRecipe(fmt.Sprintf(`raft {
    hook_wait 30s
}
vrrp_script holder {
    script "/bin/sh -c 'if ip -o address | grep -q 192.0.2.10/; then pgrep -x nginx; fi'"
    user root
    interval 0.5
    fall 3
    weight %d
}
vrrp_instance default {
    track_script {
        holder
    }%s}
`, weight, slowlyStopped), eventWithin(time.Minute, "transfer", func(s *site) {
				s.run(s.first, "touch /run/slow && raftvip transfer && sleep 16")
				s.run(s.second, "systemctl is-active nginx && ! journalctl -u raftvip | grep 'VRRP_Script(holder) failed'")
			})))
		})
	}
}

func TestLongHabitEndlessHooks(t *testing.T) {
	p := newPair(t, pairSetup{gateway: true, instance: "notify_master \"/bin/sleep infinity\""})
	broken := filepath.Join(p.Lab.Dir(), "broken")
	p.edit(p.a, "vrrp_instance VI_1 {", fmt.Sprintf(`vrrp_script works {
    script "/usr/bin/test ! -e %s"
    weight -20
}
vrrp_instance VI_1 {
    notify_backup "/bin/sh -c 'if test -e %[1]s; then sleep infinity; fi'"
    track_script {
        works
    }`, broken))
	p.form("lan")
	ownsWithin := func(n *Node, limit time.Duration) {
		time.Sleep(limit)
		if owner := get[*netlab.Host](t)(p.Lab.Owner(vip4)); owner != n.Host {
			t.Errorf("%s does not own after %v", n.Name, limit)
		}
	}
	ownsWithin(p.a, time.Minute+operatorsPause)
	must(t, os.WriteFile(broken, nil, 0o644))
	ownsWithin(p.b, failureOutage)
	ownsWithin(p.b, 10*time.Second)
	must(t, os.Remove(broken))
	ownsWithin(p.a, time.Minute)
}
