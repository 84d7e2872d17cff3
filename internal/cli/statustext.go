package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

func printStatus(w io.Writer, st api.Status, asJSON, verbose bool) error {
	if asJSON {
		return printJSON(w, st)
	}
	st = withVRRPMaster(withoutRepeatedFindings(st))
	printProblems(w, st, verbose)
	if verdict.FormerMember(&st) {
		return nil
	}
	fmt.Fprintln(w)
	if verbose || st.Standalone || st.Phase != "" {
		printDetails(w, st)
	} else {
		printSummary(w, st)
	}
	return nil
}

// printProblems writes the verdict, and each further problem and fix once.
func printProblems(w io.Writer, st api.Status, verbose bool) {
	fmt.Fprintln(w, st.Health)
	for _, l := range verdict.Lines(st, verbose) {
		if l.Text != "" {
			fmt.Fprintln(w, "warning:", l.Text)
		}
		if !l.Fix.IsZero() {
			fmt.Fprintln(w, "hint:", l.Fix)
		}
	}
	display.PrintManualNote(w, st.Warnings...)
}

// printSummary writes the nodes, and of the details only what is unusual.
func printSummary(w io.Writer, st api.Status) {
	printNodes(w, st, withoutRoles)
	printConnections(w, slices.DeleteFunc(slices.Clone(st.Nodes), func(n api.Node) bool { return n.Connections.Draining == 0 }))
	if len(st.Groups) > 1 {
		printGroups(w, st.Groups)
	}
	printVRRP(w, st.VRRP)
	fmt.Fprintln(w)
	if g := st.Groups; len(g) == 1 && !g[0].NeedsOwner() {
		fmt.Fprintln(w, noAddresses)
	} else if len(g) == 1 && g[0].Takeover != nil {
		m := g[0].Takeover
		fmt.Fprintf(w, "owner     %s since %s\nwhy       %s\n", m.To, display.Time(m.At), wrapValue(pastReason(m.Reason)))
	}
	cluster := votersText(st, "node")
	if t := st.Tiebreak; t != nil {
		cluster += ", tiebreak " + t.Setting
	}
	fmt.Fprintln(w, "cluster  ", cluster)
	printDelivery(w, st.Announcers)
	printRoutedDelivery(w, st)
	if st.Cluster.Heartbeat.Why != "" { // it was raised
		printTimeout(w, st.Cluster)
	}
	if text := versionsText(st); text != "" {
		fmt.Fprintln(w, "versions ", text)
	}
	if c := st.Config; strings.Contains(c.Error, "\n") || len(c.Pending)+len(c.Drift) > 0 {
		printConfig(w, c)
	}
	fmt.Fprintln(w, "details   raftvip status --verbose")
}

// pastReason returns the cause of a move. It keeps one such as "service haproxy is down on lb2" from reading as the present.
func pastReason(reason string) string {
	if cause.Of(reason) == cause.First {
		return display.Line(cause.Plain(cause.Brief(reason)))
	}
	return "at that move: " + display.Line(cause.Plain(cause.Brief(reason)))
}

const noAddresses = "no virtual addresses; add one with: raftvip vip add ADDRESS/LENGTH@INTERFACE"

func printDetails(w io.Writer, st api.Status) {
	if st.Standalone {
		fmt.Fprintf(w, "node      %s\ncluster   none: every instance is vrrp only\n", st.Node.Name)
		printVRRP(w, st.VRRP)
		printHooks(w, st.Hooks)
		printGuard(w, st.Guard)
		printConfig(w, st.Config)
		return
	}
	if st.Cluster.ID == "" && st.Phase != "" { // the daemon cannot start yet
		fmt.Fprintf(w, "node      %s\nwaiting   %s\n", st.Node.Name, st.Phase)
		return
	}
	fmt.Fprintf(w, "node      %s (%s)\n", st.Node.Name, st.Node.Address)
	if st.Phase != "" {
		fmt.Fprintf(w, "waiting   %s\n", st.Phase)
	}
	fmt.Fprintf(w, "cluster   %s, leader %s, term %d, %s\n", st.Cluster.ID, cmp.Or(st.Cluster.Leader, "none"), st.Cluster.Term, votersText(st, "voter"))
	printTiebreak(w, st.Tiebreak, st.Health.State == api.Healthy)
	printDelivery(w, st.Announcers)
	printRoutedDelivery(w, st)
	printTimeout(w, st.Cluster)
	if text := versionsText(st); text != "" {
		fmt.Fprintln(w, "versions ", text)
	}
	if len(st.Groups) == 1 {
		printGroup(w, st.Groups[0])
	} else {
		printGroups(w, st.Groups)
		printGroupAddresses(w, st.Groups)
	}
	printVRRP(w, st.VRRP)
	if len(st.Nodes) > 0 {
		fmt.Fprintln(w)
	}
	printNodes(w, st, withRoles)
	printPorts(w, st.Nodes)
	printConnections(w, st.Nodes)
	printAnnouncers(w, st.Announcers)
	printHooks(w, st.Hooks)
	printGuard(w, st.Guard)
	printConfig(w, st.Config)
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

// withVRRPMaster shows another VRRP router as the owner of a group whose addresses it all serves. The
// lease alone does not make this node answer for them.
func withVRRPMaster(st api.Status) api.Status {
	for i, g := range st.Groups {
		var master *api.VRRPMaster
		served := func(a api.Address) bool {
			return slices.ContainsFunc(st.VRRP, func(v api.VirtualRouter) bool {
				master = v.Master
				return v.Instance == a.Instance && !v.Up && master != nil && master.Node == ""
			})
		}
		if g.State != "owner" || len(g.Addresses) == 0 || slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return !served(a) }) {
			continue
		}
		g.Owner, g.State, g.Takeover = "the VRRP router "+master.Address.String(), "VRRP backup", nil
		g.Why = "this node takes over if that router fails"
		st.Groups[i] = g
		for k, n := range st.Nodes {
			st.Nodes[k].Owns = slices.DeleteFunc(slices.Clone(n.Owns), func(name string) bool { return name == g.Name })
			st.Nodes[k].Owner = len(st.Nodes[k].Owns) > 0
		}
	}
	return st
}

// votersText says how many voters there are and how many may fail, as far as it is known. noun is the word for a voter.
func votersText(st api.Status, noun string) string {
	c := st.Cluster
	text := display.Count(c.Voters, noun)
	switch {
	case c.Tolerates == nil:
		return text
	case c.Reachable < c.Voters:
		text += fmt.Sprintf(", %d reachable", c.Reachable)
	}
	if *c.Tolerates == 0 {
		return text + ", survives no further loss"
	}
	if verdict.NoHealthyStandby(st.Problems) {
		return text + ", no healthy standby"
	}
	return text + fmt.Sprintf(", survives the loss of %d", *c.Tolerates)
}

func printGroup(w io.Writer, g api.Group) {
	fmt.Fprintf(w, "owner     %s\n", ownerText(g))
	if g.Why != "" {
		fmt.Fprintf(w, "why       %s\n", display.Line(g.Why))
	}
	fmt.Fprintln(w, "here     ", hereText(g))
	if !g.NeedsOwner() {
		fmt.Fprintln(w, "\n"+noAddresses)
	}
	if len(g.Addresses) == 0 {
		return
	}
	fmt.Fprintln(w)
	var rows [][]string
	for _, a := range g.Addresses {
		rows = append(rows, []string{a.Prefix.String(), a.Instance, dash(a.Link), addressState(a)})
	}
	table(w, "ADDRESS\tINSTANCE\tINTERFACE\tHERE", rows)
}

// hereText is this node's state in a group.
func hereText(g api.Group) string {
	if g.LeaseRemaining > 0 {
		return g.State + ", lease " + seconds(g.LeaseRemaining)
	}
	return g.State
}

func addressState(a api.Address) string {
	if a.Problem != "" {
		return a.State + ": " + a.Problem
	}
	return a.State
}

// printGroups shows several groups, a line for each, and why where nobody owns.
func printGroups(w io.Writer, groups []api.Group) {
	fmt.Fprintln(w)
	var rows [][]string
	for _, g := range groups {
		var nodes []string
		for _, n := range g.Nodes {
			text := fmt.Sprintf("%s %d", n.Name, n.Priority)
			if !n.Eligible {
				text = n.Name + " -"
			}
			nodes = append(nodes, text)
		}
		rows = append(rows, []string{g.Name, ownerText(g), fmt.Sprint(len(g.Addresses)), hereText(g), strings.Join(nodes, ", ")})
	}
	table(w, "GROUP\tOWNER\tADDRESSES\tHERE\tPRIORITIES", rows)
	printLines(w, "", unownedWhy(groups))
}

func printGroupAddresses(w io.Writer, groups []api.Group) {
	fmt.Fprintln(w)
	var rows [][]string
	for _, g := range groups {
		for _, a := range g.Addresses {
			rows = append(rows, []string{a.Prefix.String(), g.Name, a.Instance, dash(a.Link), addressState(a)})
		}
	}
	table(w, "ADDRESS\tGROUP\tINSTANCE\tINTERFACE\tHERE", rows)
}

// unownedWhy says why groups have no owner, once for those that lack it for one reason.
func unownedWhy(groups []api.Group) (lines []string) {
	var whys []string
	names := make(map[string][]string)
	for _, g := range groups {
		if g.Owner == "" && g.Why != "" && g.NeedsOwner() {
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

// The values of printNodes' roles.
const withRoles, withoutRoles = true, false

// printNodes writes the table of the members. roles adds their roles in Raft.
func printNodes(w io.Writer, st api.Status, roles bool) {
	nodes, pair := st.Nodes, st.Tiebreak
	if len(nodes) == 0 {
		return
	}
	// With several groups a node has a priority in each, and they are in the table above.
	header, priorities := "NODE\tADDRESS\tSTATE", slices.ContainsFunc(nodes, func(n api.Node) bool { return n.Arithmetic != "" })
	if roles {
		header = "NODE\tADDRESS\tROLE\tSTATE"
	}
	if priorities {
		header += "\tPRIORITY"
	}
	services := slices.ContainsFunc(nodes, func(n api.Node) bool { return len(n.Services) > 0 })
	if services {
		header += "\tSERVICE"
	}
	var rows [][]string
	for _, n := range nodes {
		row, condition := []string{n.Name, n.Address}, nodeState(n)
		if n.Name == st.Node.Name {
			row[0] += " (this)"
		}
		if pair != nil && pair.Away != nil && pair.Away.Name == n.Name {
			condition = awayState(*pair.Away, n)
		}
		if n.Drained && !n.Owner && condition != "drained" {
			condition += "; drained"
		}
		switch isWitness := n.Role == "witness"; {
		case roles:
			row = append(row, n.Role)
		case isWitness && n.Alive:
			condition = "witness"
		case isWitness:
			condition = "witness, " + condition
		}
		row = append(row, condition)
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
				inTable, lacksRole := !n.Owner && strings.Contains(n.Why, t.Name), t.SelectsOwner && t.Failing()
				if t.Broken() && !inTable || lacksRole && n.Alive && isUnowned(st.Groups, in.Name) {
					fmt.Fprintf(w, "%s: %s %s %s\n", n.Name, t.Kind, t.Name, display.Line(t.Detail))
				}
			}
		}
	}
}

// isUnowned reports whether no known node serves an instance.
func isUnowned(groups []api.Group, instance string) bool {
	return slices.ContainsFunc(groups, func(g api.Group) bool {
		return g.Owner == "" && slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return a.Instance == instance })
	})
}

// awayState is nodeState for the silent node of a pair, whose last report is out of date.
func awayState(peer api.AwayPeer, n api.Node) string {
	switch {
	case len(peer.Serves) > 0:
		return "owner, not connected"
	case peer.Runs:
		return "not connected"
	case peer.Stopped:
		return "stopped"
	case n.Alive || n.ReportAge < 0:
		return "silent"
	}
	return nodeState(n)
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
	case n.Unselected:
		return "standby, not selected"
	case !n.Eligible:
		return "not eligible: " + strings.TrimPrefix(n.Why, "is ")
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
		printLines(w, "          ", strings.Split(c.Error, "\n"))
	}
	if len(c.Warnings) > 0 {
		fmt.Fprintf(w, "          %s; see them with: raftvip check-config %s\n", display.Count(len(c.Warnings), "warning"), c.File)
	}
	printLines(w, "          pending: ", c.Pending)
	printLines(w, "          drift: ", c.Drift)
}

func dash(s string) string { return cmp.Or(s, "-") }

// printTimeout prints the heartbeat timeout in force, why it has that value, and how to fix it.
func printTimeout(w io.Writer, c api.Cluster) {
	h, timeout := c.Heartbeat, time.Duration(c.HeartbeatTimeout*float64(time.Second)).Round(time.Millisecond)
	if h.Mode == "" || timeout == 0 { // no cluster yet
		return
	}
	text := h.Mode
	if h.Why != "" {
		text += ": " + h.Why
	}
	if !h.FallsAfter.IsZero() {
		text += "; falls after " + h.FallsAfter.Local().Format("2 January")
	}
	if h.Mode == api.HeartbeatAuto && h.Restarting == "" {
		text += fmt.Sprintf("; to keep it fixed, run: raftvip set --timeout %v", timeout)
	}
	fmt.Fprintf(w, "timeout   %v (%s)\n", timeout, text)
}

// versionsText shows how far an upgrade has come. It is "" when all nodes run the same program and
// the cluster is at its feature level.
func versionsText(st api.Status) string {
	var nodes []string
	mixed := false
	for _, n := range st.Nodes {
		if n.Program != "" {
			nodes = append(nodes, n.Name+" "+n.Program)
			mixed = mixed || n.Program != st.Program
		}
	}
	level := st.Cluster.FeatureLevel
	if level == 0 || len(nodes) == 0 || !mixed && level >= state.FeatureLevel {
		return ""
	}
	if upgraded := !mixed && len(nodes) == len(st.Nodes); upgraded {
		return fmt.Sprintf("all nodes run %s; feature level %d, which rises by itself", st.Program, level)
	}
	return fmt.Sprintf("%s; feature level %d", strings.Join(nodes, ", "), level)
}

// printHooks shows the last run of each command that the node's file names for changes of
// state.
func printHooks(w io.Writer, hooks []api.Hook) {
	if len(hooks) == 0 {
		return
	}
	fmt.Fprintln(w)
	var rows [][]string
	for _, h := range hooks {
		took, result := seconds(h.Took), h.Result
		switch {
		case h.Retry:
			took, result = "-", "is running again; it "+result
		case h.Running:
			took, result = "-", "is running"
		}
		if h.Output != "" {
			result += ": " + h.Output
		}
		rows = append(rows, []string{h.Hook, dash(h.Name), dash(h.State), display.Time(h.At), took, display.Line(result)})
	}
	table(w, "HOOK\tNAME\tSTATE\tLAST RUN\tTOOK\tRESULT", rows)
}
