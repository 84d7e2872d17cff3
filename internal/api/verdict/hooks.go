package verdict

import (
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/display"
)

// The rules in this file ask whether the hooks have done their work. That does not affect ownership, but
// notify_master often starts the service.

// longHook is the time after which a running hook is reported.
const longHook = 10 * time.Second

// masterHooks judges the takeovers of all owners.
func masterHooks(j *judge) {
	for _, n := range j.Nodes {
		for _, h := range n.MasterHooks {
			owned, name := j.groups(func(g api.Group) bool { return g.Name == h.Group && g.Owner == n.Name }), h.Hook+" of "+h.Name
			pending := masterHookPending
			if api.AllPass(j.servicesOf(n.Name, h.Group)) {
				pending = masterHookSlow
			}
			switch {
			case len(owned) == 0: // the report is older than a move
			case h.Result != "":
				p := j.addFailedMasterHook(n.Name, name, h.Result, h.Output)
				if p.Groups = owned; h.Phase == api.HookRetrying {
					p.Fix = hint.Say(`raftvip retries it; correct what "journalctl -u raftvip" shows on %s`, n.Name)
				}
			case h.Phase == api.HookWaiting && len(h.Disks) > 0:
				j.Add(pending, n.Name, "%s waits on the owner %s until the previous owner has released the disk at %s", name, n.Name, strings.Join(h.Disks, ", ")).Groups = owned
			case j.Tiebreak.IsRouted(): // see unfinishedHooks
			case h.Phase == api.HookWaiting:
				j.Add(pending, n.Name, "%s waits on the owner %s for earlier hooks, or until the previous owner has released a cloud's address", name, n.Name).Groups = owned
			case h.Phase == api.HookRunning:
				j.Add(pending, n.Name, "%s has not finished on the owner %s", name, n.Name).Groups = owned
			}
		}
	}
}

// servicesOf returns what a node tracks for a group.
func (j *judge) servicesOf(node, group string) []api.Service {
	for _, g := range j.Groups {
		for _, n := range g.Nodes {
			if g.Name == group && n.Name == node {
				return n.Services
			}
		}
	}
	return nil
}

func (j *judge) addFailedMasterHook(node, name, result, output string) *api.Problem {
	p := j.Add(masterHookFailed, node, "%s %s on the owner %s%s", name, result, node, afterColon(display.Clean(output)))
	// One script serves all states, and keepalived ignores its status. A test that is false gives 1.
	if strings.HasPrefix(name, "notify of ") && strings.HasSuffix(result, "status 1)") {
		p.Fix.Words = `if the script's last line is a test that is false for MASTER, add "exit 0"; otherwise ` + p.Fix.Words
	}
	return p
}

func afterColon(text string) string {
	if text == "" {
		return ""
	}
	return ": " + text
}

// hooks judges the last runs on this node. They include those of "vrrp only".
func hooks(j *judge) {
	for _, h := range j.Hooks {
		name := h.Hook
		if h.Name != "" {
			name += " of " + h.Name
		}
		owned := j.groups(func(g api.Group) bool { return g.State == "owner" && j.includes(g, h.Name) })
		master := slices.ContainsFunc(j.VRRP, func(v api.VirtualRouter) bool { return v.Up && v.Instance == h.Name })
		readsFIFO := strings.HasSuffix(h.Hook, "notify_fifo_script") // it runs as long as the daemon
		asksProvider := j.Tiebreak.IsRouted() && h.State == "MASTER"
		if mayLast := readsFIFO || asksProvider; h.Running && !mayLast && j.now.Sub(h.At) >= longHook {
			j.Add(hookRunsLong, j.Node.Name, "%s has been running on %s since %s", name, j.Node.Name, display.UTC(h.At))
		}
		switch {
		case !h.Failed():
		case (h.Hook == "notify_master" || h.Hook == "notify" && h.State == "MASTER") && (master || len(owned) > 0):
			j.addFailedMasterHook(j.Node.Name, name, h.Result, h.Output).Groups = owned
		case h.Hook == "notify_health":
			j.Add(hookFailed, j.Node.Name, "%s %s%s", name, h.Result, afterColon(h.Output)).Fix = hint.Run("to try it again, run on "+j.Node.Name, "raftvip hook run notify_health")
		default:
			j.Add(hookFailed, j.Node.Name, "%s %s%s", name, h.Result, afterColon(h.Output))
		}
	}
}
