package cli

import (
	"context"
	"time"

	"github.com/raftvip/raftvip/internal/daemon/inplace"
)

// carriedForRestart returns guard.Options.Carried for a cleanup between two processes of a restart, or 0. After
// a stop that has replaced the restart, or a start that has failed, no process follows in time.
func carriedForRestart(ctx context.Context) time.Duration {
	var host inplace.Systemd
	note, _ := host.Peek() // the next process reports a note that it cannot read
	if note == nil || !host.Restarting(ctx) {
		return 0
	}
	return note.Until
}
