package cli

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

// Under tiebreak routed, clients reach a drained node until its successor's master hook has ended. This file has "drain --wait" wait for that.

const (
	// hookEndsWithin covers a provider's longest move, after one that was still under way.
	hookEndsWithin = 5 * time.Minute
	// hookShowsAfter is how long after a takeover the new owner's reports may still lack its hook.
	hookShowsAfter = time.Second
	hookPoll       = 250 * time.Millisecond
)

// awaitMasterHooks returns when the master hooks of a routed pair's owners have succeeded.
func awaitMasterHooks(cmd *cobra.Command, g *globals, in api.DrainRequest) error {
	began, shownAt := time.Now(), time.Time{}
	for {
		st, err := g.status(cmd.Context())
		if err != nil || !st.Tiebreak.IsRouted() {
			return err
		}
		waited := time.Since(began)
		pending, failed := pendingHook(st, in, waited)
		switch {
		case pending == "":
			return nil
		case failed, waited >= hookEndsWithin:
			return state.Refuse(state.CodeUncertain, `keep the node running; see "raftvip status", and repeat this command`,
				"%s is drained, but clients may still reach it: %s", in.Node, pending)
		case waited >= 2*hookShowsAfter && time.Since(shownAt) >= talkEvery:
			shownAt = time.Now()
			g.progress(cmd, fmt.Sprintf("%s; waiting for at most %s", pending, display.Duration((hookEndsWithin-waited).Round(time.Second))))
		}
		if err := wait.Sleep(cmd.Context(), hookPoll); err != nil {
			return err
		}
	}
}

// pendingHook says what keeps a drain from being complete, or returns "". waited is the time since the drain.
func pendingHook(st api.Status, in api.DrainRequest, waited time.Duration) (pending string, failed bool) {
	for _, group := range st.Groups {
		if in.Group != "" && in.Group != group.Name || !group.NeedsOwner() || in.Force && group.Owner == "" {
			continue
		}
		i := slices.IndexFunc(st.Nodes, func(n api.Node) bool { return n.Name == group.Owner })
		if i < 0 {
			return "no node owns group " + group.Name, false
		}
		owner := st.Nodes[i]
		if isRecent := owner.Alive && owner.ReportAge <= (waited-hookShowsAfter).Seconds(); !isRecent {
			return owner.Name + " has not reported on its hooks", false
		}
		for _, h := range owner.MasterHooks {
			switch name := fmt.Sprintf("%s of %s", h.Hook, h.Name); {
			case h.Group != group.Name:
			case h.Result != "":
				return fmt.Sprintf("%s %s on %s", name, h.Result, owner.Name), h.Phase == api.HookFailed
			default:
				return fmt.Sprintf("%s has not ended on %s", name, owner.Name), false
			}
		}
	}
	return "", false
}
