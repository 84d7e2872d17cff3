package cli

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

func announceCommand(g *globals) *cobra.Command {
	return parentCommand("announce", "Inspect the announcers that move addresses where ARP does not work",
		announceStatusCommand(g), announceCheckCommand(g), announceMoveCommand(g), announceTestCommand(g))
}

func announceStatusCommand(g *globals) *cobra.Command {
	c := &cobra.Command{
		Use:   "status",
		Short: "Show which node the network delivers each address to, and which node owns it",
		Long: `Show every announcer of every node: where the network delivered its addresses at the
last check, and whether the node could move them to itself.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var st api.Status
			if err := ask(cmd, g, api.PathStatus, struct{}{}, &st); err != nil {
				return err
			}
			nodes := make(map[string][]api.Announcer)
			var rows [][]string
			var why []string
			for _, n := range st.Nodes {
				nodes[n.Name] = append([]api.Announcer{}, n.Announcers...)
				for _, a := range n.Announcers {
					rows = append(rows, append([]string{n.Name}, announcerRow(a)...))
					why = append(why, announcerWhy(n.Name+": ", a)...)
				}
			}
			if g.json {
				return printJSON(cmd.OutOrStdout(), nodes)
			}
			if len(rows) == 0 {
				fmt.Fprintln(cmd.OutOrStdout(), noAnnouncers)
				return nil
			}
			table(cmd.OutOrStdout(), "NODE\t"+announcerHeader, rows)
			printLines(cmd.OutOrStdout(), "", why)
			return nil
		},
	}
	g.jsonFlag(c)
	return c
}

const noAnnouncers = "no announcers are configured: addresses are announced by ARP only, or not at all"

func announceCheckCommand(g *globals) *cobra.Command {
	c := &cobra.Command{
		Use:   "check",
		Short: "Check that this node's announcers could move the addresses to it",
		Long: `Check that this node's announcers could move the addresses to it if it became the
owner: credentials, permissions and the resources that they refer to. Nothing is
changed. The exit code is 1 if a check fails.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var all []api.Announcer
			if err := ask(cmd, g, api.PathAnnounceCheck, struct{}{}, &all); err != nil {
				return err
			}
			code := exitOK
			var rows [][]string
			for _, a := range all {
				text := readyText(a)
				if a.Unready != "" {
					code = exitError
					text += ": " + a.Unready
				} else if a.Warning != "" {
					text += "; warning: " + display.Line(a.Warning)
				}
				rows = append(rows, []string{a.Instance, a.Announcer, text})
			}
			switch {
			case g.json:
				if err := printJSON(cmd.OutOrStdout(), append([]api.Announcer{}, all...)); err != nil {
					return err
				}
			case len(all) == 0:
				fmt.Fprintln(cmd.OutOrStdout(), noAnnouncers)
			default:
				table(cmd.OutOrStdout(), "INSTANCE\tANNOUNCER\tREADY", rows)
			}
			return exitWith(code)
		},
	}
	g.jsonFlag(c)
	return c
}

func announceMoveCommand(g *globals) *cobra.Command {
	dry := false
	c := &cobra.Command{
		Use:   "move --dry-run",
		Short: "Show the requests that the announcers would send if this node became the owner",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if !dry {
				return usageError{api.WithHint(fmt.Errorf("announce move needs --dry-run: the announcers follow the owner automatically"), "to move the addresses to another node: raftvip transfer")}
			}
			return call(cmd, g, api.PathAnnouncePlan, struct{}{}, planText)
		},
	}
	c.Flags().BoolVar(&dry, "dry-run", false, "change nothing")
	g.jsonFlag(c)
	return c
}

func planText(all []api.AnnouncerPlan) string {
	if len(all) == 0 {
		return noAnnouncers
	}
	var lines []string
	for _, p := range all {
		for _, a := range p.Request.Addresses {
			line := fmt.Sprintf("%s: %s would be asked to deliver %s to %s", p.Request.Instance, p.Announcer, a.Address, p.Request.Node)
			if len(a.Words) > 0 {
				line += " (" + strings.Join(a.Words, " ") + ")"
			}
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n")
}

const announcerHeader = "INSTANCE\tANNOUNCER\tADDRESSES\tOWNER\tDELIVERED HERE\tLAST MOVED HERE\tREADY"

func announcerRow(a api.Announcer) []string {
	has, moved := "-", "-"
	switch {
	case a.Error != "":
		has = "unknown"
	case a.Here:
		has = "yes"
	case a.Holder != "":
		has = "no: " + a.Holder
	case a.Wanted:
		has = "not yet"
	}
	if !a.Ensured.IsZero() {
		moved = display.Time(a.Ensured) + ", in " + seconds(a.Took)
		if !a.Changed {
			moved += ", no change needed"
		}
	}
	return []string{a.Instance, a.Announcer, display.Join(a.Addresses, " "), yesNo(a.Wanted), has, moved, readyText(a)}
}

func readyText(a api.Announcer) string {
	switch {
	case a.Checked.IsZero():
		return "not checked yet"
	case a.Unready != "":
		return "no"
	}
	return "yes"
}

// announcerWhy says, in lines, what is wrong.
func announcerWhy(who string, a api.Announcer) (lines []string) {
	who += a.Announcer + ": "
	if a.Error != "" {
		lines = append(lines, display.Line(who+a.Error+" ("+a.Class+")"))
	}
	if a.Unready != "" && a.Unready != a.Error {
		lines = append(lines, display.Line(who+"not ready: "+a.Unready))
	}
	if a.Warning != "" {
		lines = append(lines, display.Line(who+a.Warning))
	}
	return lines
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// printAnnouncers shows those of this node.
func printAnnouncers(w io.Writer, all []api.Announcer) {
	if len(all) == 0 {
		return
	}
	fmt.Fprintln(w)
	var rows [][]string
	for _, a := range all {
		rows = append(rows, announcerRow(a))
	}
	table(w, announcerHeader, rows)
	for _, a := range all {
		printLines(w, "", announcerWhy("", a))
	}
}
