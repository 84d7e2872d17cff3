package cli

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// manualCommand is what the man page is made of.
func manualCommand() *cobra.Command {
	return &cobra.Command{
		Use: "manual", Short: "Print the help of all commands, as Markdown", Args: cobra.NoArgs, Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			w := bufio.NewWriter(cmd.OutOrStdout())
			root := cmd.Root()
			fmt.Fprintf(w, "%s\n\n## Options of all commands\n\n", prose(root.Long))
			writeFlags(w, root.PersistentFlags())
			fmt.Fprint(w, "## Commands\n\n")
			writeCommands(w, root)
			fmt.Fprint(w, "## keepalived's options\n\nWithout a command, for unit files and scripts that were written for keepalived.\n\n")
			writeFlags(w, root.LocalNonPersistentFlags())
			return w.Flush()
		},
	}
}

func writeCommands(w io.Writer, c *cobra.Command) {
	for _, sub := range c.Commands() {
		if !sub.IsAvailableCommand() || sub.Name() == "help" {
			continue
		}
		if sub.Name() == "completion" { // cobra's own is about how to install it, which packages do
			fmt.Fprint(w, "### raftvip completion bash|fish|zsh\n\nPrint the shell's completion script for commands, nodes, groups and addresses.\n\n")
			continue
		}
		if sub.HasAvailableSubCommands() {
			if sub.Long != "" {
				fmt.Fprintf(w, "### %s\n\n%s\n\n", sub.CommandPath(), prose(sub.Long))
			}
			writeCommands(w, sub)
			continue
		}
		text := cmp.Or(sub.Long, sub.Short+".")
		_, args, _ := strings.Cut(sub.Use, " ")
		fmt.Fprintf(w, "### %s\n\n%s\n\n", strings.TrimSpace(sub.CommandPath()+" "+args), prose(text))
		if sub.Example != "" {
			fmt.Fprintf(w, "%s\n\n", prose("Examples:\n\n"+sub.Example))
		}
		writeFlags(w, sub.LocalNonPersistentFlags())
	}
}

// prose makes Markdown of help: what is indented is printed as it stands.
func prose(help string) string {
	return strings.ReplaceAll(help, "\n  ", "\n      ")
}

// writeFlags writes a table without a head, a row for each flag that help shows.
func writeFlags(w io.Writer, flags *pflag.FlagSet) {
	rows := 0
	flags.VisitAll(func(f *pflag.Flag) {
		if f.Hidden || f.Name == "help" {
			return
		}
		if rows++; rows == 1 {
			fmt.Fprint(w, "| Option | |\n| --- | --- |\n")
		}
		value, usage := pflag.UnquoteUsage(f)
		name := "--" + f.Name
		if f.Shorthand != "" {
			name = "-" + f.Shorthand + ", " + name
		}
		fmt.Fprintf(w, "| `%s` | %s |\n", strings.TrimSpace(name+" "+value), strings.ReplaceAll(usage, "|", `\|`))
	})
	fmt.Fprintln(w)
}
