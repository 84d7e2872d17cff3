package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

func hookCommand(g *globals) *cobra.Command {
	run := &cobra.Command{
		Use:   "run [NAME...]",
		Short: "Repeat the hooks of this node's current state",
		Long: `Run the commands of this node's current state again, such as notify_master on the
owner, wait for them, and print their results. No address moves. NAME limits that to
an instance or a sync group. The name notify_health runs that hook with the present
health. The exit status is 1 if a command has failed.`,
		RunE: func(cmd *cobra.Command, names []string) error {
			var out api.HookRunResult
			if err := ask(cmd, g, api.PathHookRun, api.HookRunRequest{Names: names}, &out); err != nil {
				return err
			}
			if err := g.show(cmd.OutOrStdout(), out, func() { printHookRuns(cmd.OutOrStdout(), out.Hooks) }); err != nil {
				return err
			}
			if slices.ContainsFunc(out.Hooks, api.Hook.Failed) {
				return exitWith(exitError)
			}
			return nil
		},
	}
	g.jsonFlag(run)
	return parentCommand("hook", "Work with the notify commands", run)
}

func printHookRuns(w io.Writer, runs []api.Hook) {
	if len(runs) == 0 {
		fmt.Fprintln(w, "no command has run; this node's file has none for its current state")
	}
	for _, h := range runs {
		took := time.Duration(h.Took * float64(time.Second)).Round(time.Millisecond)
		name := h.Hook
		if h.Name != "" {
			name = fmt.Sprintf("%s of %s (%s)", h.Hook, h.Name, h.State)
		}
		line := fmt.Sprintf("%s %s in %s", name, cmp.Or(h.Result, "still runs, but its state has ended"), display.Duration(took))
		if h.Output != "" {
			line += ": " + h.Output
		}
		fmt.Fprintln(w, line)
	}
}
