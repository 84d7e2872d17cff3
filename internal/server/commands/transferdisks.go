package commands

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/server/view"
)

// diskShowsWithin is how long the new owner's report may take to say that its hook waits for a disk.
const diskShowsWithin = 1500 * time.Millisecond

// watchDisks is called before a hand-over. Its result says after the move which disks the new owner's hook still waits for.
// Only a move away from a shared disk is delayed by that.
func (tr *Transfers) watchDisks(t view.Group) (warnings func(context.Context, api.TransferResult) []string) {
	from := tr.View.OwnerID(t)
	holds := func() bool { return len(tr.View.Reports()[from].Disks[t.Name]) > 0 }
	held := holds()
	return func(ctx context.Context, moved api.TransferResult) (all []string) {
		to, known := tr.Node.State().NodeByName(moved.To)
		if !held || !known || moved.From == moved.To {
			return nil
		}
		tr.View.Await(ctx, diskShowsWithin, func() bool {
			for _, h := range tr.View.Reports()[to.ID].MasterHooks {
				if h.Group == t.Name && len(h.Disks) > 0 {
					all = []string{display.Clean(fmt.Sprintf(`%s of %s waits on %s until %s has released the disk at %s; "raftvip status" shows when it has run`,
						h.Hook, h.Name, moved.To, moved.From, strings.Join(h.Disks, ", ")))}
					return true
				}
			}
			return !holds()
		})
		return all
	}
}
