package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

// printTimeout prints the heartbeat timeout in force, why it has that value, and how to fix it.
func printTimeout(w io.Writer, c api.Cluster) {
	h, timeout := c.Heartbeat, time.Duration(c.HeartbeatTimeout*float64(time.Second)).Round(time.Millisecond)
	if h.Mode == "" || timeout == 0 { // an older daemon, or no cluster yet
		return
	}
	text := h.Mode
	if h.Why != "" {
		text += ": " + h.Why
	}
	if !h.FallsAfter.IsZero() {
		text += "; falls after " + h.FallsAfter.Local().Format("2 January")
	}
	if h.Mode == api.HeartbeatAuto {
		text += fmt.Sprintf("; to keep it fixed, set heartbeat_timeout %v", timeout)
	}
	fmt.Fprintf(w, "timeout   %v (%s)\n", timeout, text)
}
