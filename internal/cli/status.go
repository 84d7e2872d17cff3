package cli

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
)

func statusCommand(g *globals) *cobra.Command {
	var watch, plugin, allowMaintenance, allowIneligible, verbose bool
	var only string
	var limit time.Duration
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the cluster, which node owns the addresses, and why",
		Long: `Show the cluster, which node owns the addresses, and why.

The first line is the verdict: who serves, and why. For monitoring, --check prints only
that line, and exits like a Nagios plugin: 0 healthy, 1 degraded, 2 outage, 3 unknown.
With --allow-maintenance, it also exits with 0 while a drain of under four hours explains every problem.

With --wait, it returns when another node may be restarted: this node votes and can own,
and the cluster can spare a voter or has all of them. It exits with 0, or with 1 when
the time has run out. Run it on the node that you have restarted.

Otherwise, the first exit code that applies is returned:

  4  this node knows no Raft leader, and does not serve in place of its peer
  5  no node owns the addresses
  6  this node cannot tell which node owns them, no node may own them, or a cloud's
     standby does not replace a silent owner
  7  a node that is not the owner has an address and its guard does not block it,
     or another machine claimed an address within the last 30 s
  8  the owner does not serve one of the addresses, or the network delivers
     it to another machine
  1  two machines use one node's identity, a node was restored to an older state,
     or the replicated state differs between nodes
  0  the owner serves all addresses, and no other machine does`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			waits := cmd.Flags().Changed("wait")
			switch {
			case watch && plugin:
				return usageError{errors.New("--check and --watch cannot be combined")}
			case waits && (watch || plugin):
				return usageError{errors.New("--wait cannot be combined with --check or --watch")}
			case waits && limit <= 0:
				return usageError{errors.New("--wait needs a time above zero, such as 2m")}
			case allowMaintenance && !plugin:
				return usageError{errors.New("--allow-maintenance needs --check")}
			case allowIneligible && !waits:
				return usageError{errors.New("--allow-ineligible needs --wait")}
			case watch:
				return watcher{g.client(), only, g.json, verbose}.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
			case waits:
				st, err := awaitReady(cmd, g, limit, allowIneligible)
				if err == nil {
					err = judge(&st, only, g.json)
				}
				if err != nil {
					return err
				}
				return printStatus(cmd.OutOrStdout(), st, g.json, verbose)
			}
			st, err := askStatus(cmd, g, only)
			if plugin {
				return reportAsPlugin(cmd.OutOrStdout(), st.Health, err, g.json, allowMaintenance)
			}
			if err != nil {
				return err
			}
			if err := printStatus(cmd.OutOrStdout(), st, g.json, verbose); err != nil {
				return err
			}
			return exitWith(verdict.ExitCode(st.Problems))
		},
	}
	g.jsonFlag(c)
	c.Flags().BoolVar(&watch, "watch", false, "show a live view with the latest moves; in a pipe or with --json, print the status every second")
	c.Flags().BoolVar(&plugin, "check", false, "print one line and exit with 0, 1, 2 or 3, as a monitoring plugin does")
	c.Flags().BoolVar(&allowMaintenance, "allow-maintenance", false, "with --check, exit with 0 while clients are served and a drain of under four hours explains every problem")
	c.Flags().DurationVar(&limit, "wait", 0, "wait at most this long until another node may be restarted")
	c.Flags().BoolVar(&allowIneligible, "allow-ineligible", false, "with --wait, accept that this node is drained or fails a check")
	c.Flags().BoolVarP(&verbose, "verbose", "v", false, "also show each address, the whole reason of the last move, the promise of a pair, the hooks, the guard and the configuration file")
	groupFlag(c, &only)
	return c
}

// askStatus returns the daemon's status of one group, or of all if group is "".
func askStatus(cmd *cobra.Command, g *globals, group string) (st api.Status, err error) {
	err = ask(cmd, g, api.PathStatus, struct{}{}, &st)
	if err == nil {
		err = judge(&st, group, g.json)
	}
	return st, err
}

// judge limits the status to a group if one is named. That can write
// a new verdict, whose times people read in their own zone.
func judge(st *api.Status, group string, asJSON bool) error {
	err := keepGroup(st, group)
	if !asJSON {
		display.Each(st, display.LocalizeTimes)
	}
	return err
}

// keepGroup leaves one group of a status, by its name; "" all.
func keepGroup(st *api.Status, name string) error {
	if name == "" {
		return nil
	}
	var names []string
	for _, gr := range st.Groups {
		if gr.Name == name {
			st.Groups = []api.Group{gr}
			verdict.Narrow(st, name)
			for i := range st.Nodes { // the nodes look as they do in a cluster with only this group
				for _, n := range gr.Nodes {
					if n.Name == st.Nodes[i].Name {
						st.Nodes[i].Arithmetic, st.Nodes[i].Priority = n.Arithmetic, n.Priority
					}
				}
			}
			return nil
		}
		names = append(names, gr.Name)
	}
	return api.WithHint(fmt.Errorf("no group %q", name), "the groups are: "+strings.Join(names, ", "))
}

// pluginResults are the words and exit codes of the Monitoring Plugins interface.
var pluginResults = map[api.HealthState]struct {
	word string
	code int
}{
	api.Healthy: {"OK", 0}, api.Degraded: {"WARNING", 1}, api.Outage: {"CRITICAL", 2}, api.Unknown: {"UNKNOWN", 3},
}

// maintenanceLasts is the time after which a drain counts as forgotten, as in the shipped alerts.
const maintenanceLasts = 4 * time.Hour

// isRecent is false without maintenance, and for a drain of unknown age.
func isRecent(m *api.Maintenance, now time.Time) bool {
	return m != nil && !slices.ContainsFunc(m.Nodes, func(n api.DrainedNode) bool { return now.Sub(n.Since) >= maintenanceLasts })
}

// reportAsPlugin is status --check. failure is the error of the status request. It goes to w too,
// because a monitoring system reads only standard output.
func reportAsPlugin(w io.Writer, health api.Health, failure error, asJSON, allowMaintenance bool) error {
	if failure != nil {
		health = api.Health{State: api.Unknown, Reason: display.Line(failure.Error())}
	}
	if errors.Is(failure, fs.ErrPermission) {
		health.Reason += "; " + api.HintNoAccess
	}
	if failure != nil {
		health.Summary = verdict.CannotTell + ": " + health.Reason
	}
	result := pluginResults[health.State]
	if allowMaintenance && isRecent(health.Maintenance, time.Now()) {
		result = pluginResults[api.Healthy]
	}
	if !asJSON {
		// A bar would start the performance data.
		fmt.Fprintf(w, "RAFTVIP %s - %s\n", result.word, strings.ReplaceAll(health.String(), "|", "/"))
	} else if err := printJSON(w, health); err != nil {
		return err
	}
	return exitWith(result.code)
}
