package cli

import (
	"fmt"
	"io"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	drainPoll = 100 * time.Millisecond
	// drainOwnsFor is how long "drain --wait" accepts that the node owns a group.
	drainOwnsFor = 10 * time.Second
)

// drainLimitFlag adds the flag that replaces drain_connections for one move.
func drainLimitFlag(c *cobra.Command, limit **time.Duration) {
	c.Flags().Func("drain-connections", "let the previous owner finish its connections for up to `DURATION`; 0 resets them (default: as configured)", func(s string) error {
		if _, err := strconv.ParseFloat(s, 64); err == nil {
			s += "s" // as in the file
		}
		d, err := time.ParseDuration(s)
		if err != nil {
			return err
		}
		*limit = &d
		return config.CheckDrain(d)
	})
}

// drained is the result of "drain --wait". The counts cover the time of the command.
type drained struct {
	api.Done
	Finished uint64 `json:"finished"`
	Reset    uint64 `json:"reset"`
}

// drainAndWait drains a node, and returns when it has no connections left.
func drainAndWait(cmd *cobra.Command, g *globals, in api.DrainRequest) error {
	var before api.DrainProgress
	var out drained
	of := api.ConnectionsRequest{Node: in.Node, Group: in.Group}
	if err := ask(cmd, g, api.PathConnections, of, &before); err != nil {
		return err
	}
	if err := ask(cmd, g, api.PathDrain, in, &out.Done); err != nil {
		return err
	}
	if !g.json { // a warning may explain the wait
		printLines(cmd.ErrOrStderr(), "warning: ", out.Warnings)
	}
	if err := awaitMasterHooks(cmd, g, in); err != nil {
		return err
	}
	after, err := awaitDrained(cmd, g, of)
	if err != nil {
		return err
	}
	// The counters start again if the daemon does.
	out.Finished, out.Reset = after.Finished-min(before.Finished, after.Finished), after.Reset-min(before.Reset, after.Reset)
	if g.json {
		return printJSON(cmd.OutOrStdout(), out)
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s\nno connections are left: %d finished, %d reset\n", out.Message, out.Finished, out.Reset)
	return nil
}

// awaitDrained shows a new number of connections at most once a second, and repeats it now and then.
func awaitDrained(cmd *cobra.Command, g *globals, of api.ConnectionsRequest) (api.DrainProgress, error) {
	began, shownAt, shown := time.Now(), time.Time{}, 0
	for {
		var p api.DrainProgress
		if err := ask(cmd, g, api.PathConnections, of, &p); err != nil || !p.Owns && !p.Busy {
			return p, err
		}
		if p.Owns && time.Since(began) > drainOwnsFor {
			return p, api.WithHint(fmt.Errorf("%s owns addresses, so its connections do not drain", of.Node), `see "raftvip status"`)
		}
		counted := p.Draining > 0 || time.Since(began) > time.Second
		if quiet := time.Since(shownAt); counted && (quiet >= talkEvery || p.Draining != shown && quiet >= time.Second) {
			shownAt, shown = time.Now(), p.Draining
			g.progress(cmd, "connections on "+of.Node+": "+drainingText(p.Connections))
		}
		if err := wait.Sleep(cmd.Context(), drainPoll); err != nil {
			return p, err
		}
	}
}

func drainingText(c api.Connections) string {
	if left := time.Until(c.Until).Round(time.Second); left > 0 {
		return fmt.Sprintf("%d draining for at most %s", c.Draining, display.Duration(left))
	}
	return fmt.Sprintf("%d draining", c.Draining)
}

// printConnections shows the live nodes whose connections a move has affected.
func printConnections(w io.Writer, nodes []api.Node) {
	heading := "\n"
	for _, n := range nodes {
		c := n.Connections
		if c == (api.Connections{}) || !n.Alive {
			continue
		}
		fmt.Fprintf(w, "%sconnections on %s: %s, %d finished, %d reset, %d tickled", heading, n.Name, drainingText(c), c.Finished, c.Reset, c.Tickled)
		if heading = ""; c.Known > 0 {
			fmt.Fprintf(w, "; %d known for a failover", c.Known)
		}
		fmt.Fprintln(w)
	}
}
