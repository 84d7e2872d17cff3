package cli

import (
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/settings"
)

func setCommand(g *globals) *cobra.Command {
	var request api.SetRequest
	c := &cobra.Command{
		Use:   "set",
		Short: "Change the preferred node, draining, checks, the status page, the timeout or the cloud",
		Long: `Change settings on all nodes, including those that join later. Only the settings that
you name change, and an empty value (--prefer=) restores the default. A node's
configuration file wins where it has the same setting. Without flags, print the settings.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if request.Set == (state.SetCommand{}) {
				return list(cmd, g, api.PathSettings, struct{}{}, func(w io.Writer, s api.Settings) { printSources(w, "", s.Settings) })
			}
			return list(cmd, g, api.PathSet, request, func(w io.Writer, r api.SetResult) {
				printSettings(w, r.Settings)
				printLines(cmd.ErrOrStderr(), "warning: ", r.Warnings)
			})
		},
	}
	settingFlags(c, &request.Set)
	c.Flags().BoolVar(&request.Force, "force", false, "accept a node that has not joined, a URL that passes on no node, a port that is in use, and a cloud that fails its test")
	g.jsonFlag(c)
	return c
}

// settingFlags adds the flags that set and init share.
func settingFlags(c *cobra.Command, to *state.SetCommand) {
	for _, f := range settings.Flags {
		c.Flags().Func(f.Name, f.Usage, func(text string) error { return f.Parse(to, text) })
	}
}

func settingText(s api.Setting) string { return s.Name + " " + cmp.Or(s.Value, "(not set)") }

func printSettings(w io.Writer, all []api.Setting) {
	for _, s := range all {
		fmt.Fprintln(w, strings.Join(append([]string{settingText(s)}, s.Notes...), "; "))
	}
}

// printSources prints settings in the columns of config show.
func printSources(w io.Writer, prefix string, all []api.Setting) {
	for _, s := range all {
		source := strings.Join(append([]string{s.Source}, s.Notes...), "; ")
		fmt.Fprintf(w, "%-44s # %s\n", prefix+display.Line(settingText(s)), display.Line(source))
	}
}
