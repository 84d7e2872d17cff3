package cli

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
)

func statusCommand(g *globals) *cobra.Command {
	var watch, plugin bool
	var only string
	c := &cobra.Command{
		Use:   "status",
		Short: "Show the cluster, which node owns the addresses, and why",
		Long: `Show the cluster, which node owns the addresses, and why.

The first line is the verdict, with its reason. For monitoring, --check prints only
that line, and exits like a Nagios plugin: 0 healthy, 1 degraded, 2 outage, 3 unknown.

Without --check, the first exit code that applies is returned:

  4  this node knows no leader, and does not stand in for its peer
  5  no node owns the addresses
  6  this node cannot tell which node owns them
  7  a node that is not the owner has an address and its guard does not block it,
     or another machine claimed an address within the last 30 s
  8  the owner does not serve one of the addresses, or the network delivers
     it to another machine
  1  two machines use one node's identity, a node was restored to an older state,
     or the replicated state differs between nodes
  0  the owner serves all addresses, and no other machine does`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch && plugin {
				return usageError{errors.New("--check and --watch cannot be combined")}
			}
			if watch {
				return watcher{g.client(), only, g.json}.run(cmd.Context(), cmd.OutOrStdout(), cmd.ErrOrStderr())
			}
			st, err := askStatus(cmd, g, only)
			if plugin {
				return reportAsPlugin(cmd.OutOrStdout(), st.Health, err, g.json)
			}
			if err != nil {
				return err
			}
			if err := printStatus(cmd.OutOrStdout(), st, g.json); err != nil {
				return err
			}
			if code := verdict.ExitCode(st.Problems); code != exitOK {
				return quietError{code}
			}
			return nil
		},
	}
	g.jsonFlag(c)
	c.Flags().BoolVar(&watch, "watch", false, "show a live view with the latest moves; in a pipe or with --json, print the status every second")
	c.Flags().BoolVar(&plugin, "check", false, "print one line and exit with 0, 1, 2 or 3, as a monitoring plugin does")
	groupFlag(c, &only)
	return c
}

// askStatus returns the daemon's status of one group, or of all if group is "".
func askStatus(cmd *cobra.Command, g *globals, group string) (st api.Status, err error) {
	if err = ask(cmd, g, api.PathStatus, struct{}{}, &st); err == nil {
		err = judge(&st, group)
	}
	return st, err
}

// judge completes the status of an older daemon, and limits it to a group if one is named.
func judge(st *api.Status, group string) error {
	verdict.Complete(st, time.Now())
	return keepGroup(st, group)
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
			for i := range st.Nodes { // as where there is only this one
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

func printStatus(w io.Writer, st api.Status, asJSON bool) error {
	if asJSON {
		return printJSON(w, st)
	}
	st = withoutRepeatedFindings(st)
	fmt.Fprintln(w, st.Health)
	for i, p := range st.Problems {
		if i > 0 || p.Severity == api.Warning {
			fmt.Fprintln(w, "warning:", p)
		} else if p.Fix != "" { // the verdict has its text
			fmt.Fprintln(w, "hint:", p.Fix)
		}
	}
	fmt.Fprintln(w)
	if st.Standalone {
		fmt.Fprintf(w, "node      %s\ncluster   none: every instance is vrrp only\n", st.Node.Name)
		printVRRP(w, st.VRRP)
		printHooks(w, st.Hooks)
		printGuard(w, st.Guard)
		printConfig(w, st.Config)
		return nil
	}
	if st.Cluster.ID == "" && st.Phase != "" { // the daemon cannot start yet
		fmt.Fprintf(w, "node      %s\nwaiting   %s\n", st.Node.Name, st.Phase)
		return nil
	}
	fmt.Fprintf(w, "node      %s (%s)\n", st.Node.Name, st.Node.Address)
	if st.Phase != "" {
		fmt.Fprintf(w, "waiting   %s\n", st.Phase)
	}
	leader := st.Cluster.Leader
	if leader == "" {
		leader = "none"
	}
	fmt.Fprintf(w, "cluster   %s, leader %s, term %d, %s\n", st.Cluster.ID, leader, st.Cluster.Term, votersText(st.Cluster))
	printTiebreak(w, st.Tiebreak)
	printTimeout(w, st.Cluster)
	if text := versionsText(st); text != "" {
		fmt.Fprintln(w, "versions ", text)
	}
	if len(st.Groups) == 1 {
		printGroup(w, st.Groups[0])
	} else {
		printGroups(w, st.Groups)
	}
	printVRRP(w, st.VRRP)
	if len(st.Nodes) > 0 {
		fmt.Fprintln(w)
	}
	printNodes(w, st.Nodes)
	printConnections(w, st.Nodes)
	printAnnouncers(w, st.Announcers)
	printHooks(w, st.Hooks)
	printGuard(w, st.Guard)
	printConfig(w, st.Config)
	return nil
}

// withoutRepeatedFindings replaces the reasons that a fenced node gives by a reference to its problem.
func withoutRepeatedFindings(st api.Status) api.Status {
	const reference = "see the identity problem"
	st.Groups, st.Nodes = slices.Clone(st.Groups), slices.Clone(st.Nodes)
	if st.Cluster.Leader == "" && verdict.Fenced(st.Findings, st.Node.ID) {
		st.Phase = ""
		for i := range st.Groups {
			st.Groups[i].Why = reference
		}
	}
	for i, n := range st.Nodes {
		if verdict.Fenced(st.Findings, n.ID) {
			st.Nodes[i].Why = reference
		}
	}
	return st
}

// votersText says how many voters there are and how many may fail, as far as it is known.
func votersText(c api.Cluster) string {
	text := count(c.Voters, "voter")
	switch {
	case c.Tolerates == nil:
		return text
	case c.Reachable < c.Voters:
		text += fmt.Sprintf(", %d reachable", c.Reachable)
	}
	if *c.Tolerates == 0 {
		return text + ", survives no further loss"
	}
	return text + fmt.Sprintf(", survives the loss of %d", *c.Tolerates)
}

func printGroup(w io.Writer, g api.Group) {
	fmt.Fprintf(w, "owner     %s\n", ownerText(g))
	if g.Why != "" {
		fmt.Fprintf(w, "why       %s\n", display.Line(g.Why))
	}
	here := "here      " + g.State
	if g.LeaseRemaining > 0 {
		here += ", lease " + seconds(g.LeaseRemaining)
	}
	fmt.Fprintln(w, here)
	if len(g.Addresses) == 0 {
		fmt.Fprintln(w, "\nno virtual addresses; add one with: raftvip vip add ADDRESS/LENGTH@INTERFACE")
		return
	}
	fmt.Fprintln(w)
	var rows [][]string
	for _, a := range g.Addresses {
		state := a.State
		if a.Problem != "" {
			state += ": " + a.Problem
		}
		rows = append(rows, []string{a.Prefix.String(), a.Instance, dash(a.Link), state})
	}
	table(w, "ADDRESS\tINSTANCE\tINTERFACE\tHERE", rows)
}

// printGroups shows several groups, a line for each, and why where nobody owns.
func printGroups(w io.Writer, groups []api.Group) {
	fmt.Fprintln(w)
	var rows [][]string
	for _, g := range groups {
		owner, here := ownerText(g), g.State
		if g.LeaseRemaining > 0 {
			here += ", lease " + seconds(g.LeaseRemaining)
		}
		var nodes []string
		for _, n := range g.Nodes {
			text := fmt.Sprintf("%s %d", n.Name, n.Priority)
			if !n.Eligible {
				text = n.Name + " -"
			}
			nodes = append(nodes, text)
		}
		rows = append(rows, []string{g.Name, owner, fmt.Sprint(len(g.Addresses)), here, strings.Join(nodes, ", ")})
	}
	table(w, "GROUP\tOWNER\tADDRESSES\tHERE\tPRIORITIES", rows)
	for _, text := range unownedWhy(groups) {
		fmt.Fprintln(w, text)
	}
	fmt.Fprintln(w)
	rows = nil
	for _, g := range groups {
		for _, a := range g.Addresses {
			state := a.State
			if a.Problem != "" {
				state += ": " + a.Problem
			}
			rows = append(rows, []string{a.Prefix.String(), g.Name, a.Instance, dash(a.Link), state})
		}
	}
	table(w, "ADDRESS\tGROUP\tINSTANCE\tINTERFACE\tHERE", rows)
}

// unownedWhy says why groups have no owner, once for those that lack it for one reason.
func unownedWhy(groups []api.Group) (lines []string) {
	var whys []string
	names := make(map[string][]string)
	for _, g := range groups {
		if g.Owner == "" && g.Why != "" && len(g.Addresses) > 0 {
			if names[g.Why] == nil {
				whys = append(whys, g.Why)
			}
			names[g.Why] = append(names[g.Why], g.Name)
		}
	}
	for _, why := range whys {
		lines = append(lines, strings.Join(names[why], ", ")+": "+display.Line(why))
	}
	return lines
}

func ownerText(g api.Group) string {
	switch {
	case g.Unknown:
		return "unknown to this node"
	case g.Owner == "":
		return "nobody"
	}
	return g.Owner
}

func printNodes(w io.Writer, nodes []api.Node) {
	if len(nodes) == 0 {
		return
	}
	// With several groups a node has a priority in each, and they are in the table above.
	header, priorities := "NODE\tADDRESS\tROLE\tSTATE", slices.ContainsFunc(nodes, func(n api.Node) bool { return n.Arithmetic != "" })
	if priorities {
		header += "\tPRIORITY"
	}
	services := slices.ContainsFunc(nodes, func(n api.Node) bool { return len(n.Services) > 0 })
	if services {
		header += "\tSERVICE"
	}
	var rows [][]string
	for _, n := range nodes {
		row := []string{n.Name, n.Address, n.Role, nodeState(n)}
		if priorities {
			row = append(row, dash(n.Arithmetic))
		}
		if services {
			row = append(row, dash(servicesText(n.Services)))
		}
		rows = append(rows, row)
	}
	table(w, header, rows)
	for _, n := range nodes {
		if n.HeartbeatPath == "tcp" && n.Alive {
			fmt.Fprintf(w, "Heartbeats to %s use TCP: UDP gets no reply.\n", n.Name)
		}
		for _, in := range n.Checks {
			for _, t := range in.Terms {
				if t.Failing() {
					fmt.Fprintf(w, "%s: %s %s %s\n", n.Name, t.Kind, t.Name, display.Line(t.Detail))
				}
			}
		}
	}
}

// nodeState is one word, and a reason where one is needed.
func nodeState(n api.Node) string {
	if groups := n.DrainedIn; len(groups) > 0 {
		n.DrainedIn = nil
		return nodeState(n) + "; drained in " + strings.Join(groups, ", ")
	}
	switch {
	case !n.Alive:
		if n.Answers && n.ReportAge < 0 {
			return "reachable, no report yet"
		}
		if n.Answers {
			return "reachable, last report " + seconds(n.ReportAge) + " ago"
		}
		if n.ReportAge < 0 {
			return "unknown"
		}
		return "silent for " + seconds(n.ReportAge)
	case len(n.Owns) > 0 && n.Owns[0] != "default", len(n.Owns) > 1:
		return "owner of " + strings.Join(n.Owns, ", ")
	case n.Owner:
		return "owner"
	case n.Drained:
		return "drained"
	case !n.Eligible:
		return "not eligible: " + n.Why
	}
	return "standby"
}

func printGuard(w io.Writer, g api.Guard) {
	fmt.Fprintf(w, "\nguard     %s", g.Kind)
	var attached []string
	for _, i := range g.Interfaces {
		if i.Attached {
			attached = append(attached, i.Name)
		}
	}
	if len(attached) > 0 {
		fmt.Fprintf(w, " on %s", strings.Join(attached, " "))
	}
	fmt.Fprintf(w, "\n          %s\n", g.Guarantee)
	for _, i := range g.Interfaces {
		if !i.Attached {
			fmt.Fprintf(w, "          not on %s: %s\n", i.Name, i.Problem)
		}
	}
	for _, r := range g.Refused {
		fmt.Fprintf(w, "          not used: %s\n", strings.ReplaceAll(r, "\n", "; "))
	}
}

func printConfig(w io.Writer, c api.Config) {
	if c.File == "" {
		fmt.Fprintln(w, "config    no file")
	} else {
		fmt.Fprintf(w, "config    %s, read %s\n", c.File, display.Time(c.LoadedAt))
	}
	if c.Error != "" {
		fmt.Fprintln(w, "          the configuration file is not in force:")
		for _, line := range strings.Split(c.Error, "\n") {
			fmt.Fprintf(w, "          %s\n", line)
		}
	}
	if len(c.Warnings) > 0 {
		fmt.Fprintf(w, "          %s; see them with: raftvip check-config %s\n", count(len(c.Warnings), "warning"), c.File)
	}
	for _, why := range c.Pending {
		fmt.Fprintf(w, "          pending: %s\n", why)
	}
	for _, d := range c.Drift {
		fmt.Fprintf(w, "          drift: %s\n", d)
	}
}

func dash(s string) string {
	if s == "" {
		return "-"
	}
	return s
}
