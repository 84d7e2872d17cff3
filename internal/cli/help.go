package cli

import (
	"bufio"
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftvip/raftvip/internal/api"
)

const rootHelp = `raftvip keeps virtual IP addresses up on one of several machines, without multicast.

  first node:    raftvip init --vip 192.0.2.10/24 --service haproxy --now
  second node:   paste the line that init prints
  then:          raftvip status

Where keepalived runs, begin with "raftvip migrate" on its backup instead.
keepalived's options work without a command, such as -D -f FILE, or -t.`

// Help lists the commands of a group in the order in which they are added, the most used first.
func init() { cobra.EnableCommandSorting = false }

// addGroup adds commands that help lists under one title.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, c := range commands {
		c.GroupID = title
		root.AddCommand(c)
	}
}

// examples are the command lines that help shows. Each belongs to the command that it names.
var examples = []string{
	"init --vip 192.0.2.10/24 --service haproxy --now",
	"init --now                 # with the addresses of the configuration file",
	"join 192.0.2.11 --token-file token.txt --now",
	"token create               # prints the line to paste on a new node",
	"token create --replace lb1 # the same, for the machine that replaces lb1",
	"migrate --dry-run",
	"migrate --undo",
	"service track haproxy",
	"tiebreak set ssh://raftvip@nas.example.net",
	"vip add 192.0.2.20/24",
	"status --verbose",
	"status --check             # for a monitoring system",
	"doctor",
	"history --since 7d",
	"drain lb1 --wait",
	"undrain lb1",
	"transfer lb2",
	"reload --dry-run",
	"node remove lb3",
	"backup /root/state.backup",
	"check-config /etc/keepalived/keepalived.conf",
}

func addExamples(root *cobra.Command) {
	for _, line := range examples {
		if c, _, err := root.Find(strings.Fields(line)); err == nil { // a test finds each
			c.Example = strings.TrimPrefix(c.Example+"\n  raftvip "+line, "\n")
		}
	}
}

func refuseUnknownCommand(root *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return withSuggestion(root, args, fmt.Errorf("unknown command %q", args[0]))
}

// withSuggestion adds the command that was probably meant to the error for an unknown one.
func withSuggestion(parent *cobra.Command, args []string, err error) error {
	if len(args) == 0 {
		return err
	}
	parent.SuggestionsMinimumDistance = 2
	if like := parent.SuggestionsFor(args[0]); len(like) > 0 {
		return api.WithHint(err, "did you mean: "+parent.CommandPath()+" "+like[0])
	}
	return err
}

// inWords replaces cobra's count of the arguments by what the command takes.
func inWords(c *cobra.Command, args []string, err error) error {
	_, takes, _ := strings.Cut(c.Use, " ")
	if c.HasSubCommands() || takes == "" || api.HintOf(err) != "" {
		return err
	}
	return fmt.Errorf("%s given, but it takes %s", count(len(args), "argument"), takes)
}

// withoutOwnFlags hides keepalived's options from the help of the root command.
func withoutOwnFlags(help func(*cobra.Command, []string)) func(*cobra.Command, []string) {
	return func(c *cobra.Command, args []string) {
		c.Root().LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = f.Name != "help" })
		help(c, args)
	}
}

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

// completeWithin bounds how long a shell waits for the daemon's answer.
const completeWithin = time.Second

// known are the values that a daemon knows, by the word that stands for them in usage lines.
var known = map[string]func(api.Status) []string{
	"NODE": func(st api.Status) (names []string) {
		for _, n := range st.Nodes {
			names = append(names, n.Name)
		}
		return names
	},
	"GROUP": func(st api.Status) (names []string) {
		for _, g := range st.Groups {
			names = append(names, g.Name)
		}
		return names
	},
}

func addressesKnown(st api.Status) (addresses []string) {
	for _, g := range st.Groups {
		for _, a := range g.Addresses {
			addresses = append(addresses, a.Prefix.Addr().String())
		}
	}
	return addresses
}

// completeArgs has the shell complete what usage lines name: files, and nodes, groups and
// addresses as the daemon of this node knows them. Nothing else is taken for a file.
func completeArgs(g *globals, c *cobra.Command) {
	_, args, _ := strings.Cut(c.Use, " ")
	switch {
	case strings.Contains(args, "NODE"):
		c.ValidArgsFunction = first(completions(g, known["NODE"]))
	case c.CommandPath() == "raftvip vip del":
		c.ValidArgsFunction = first(completions(g, addressesKnown))
	case strings.HasPrefix(strings.TrimPrefix(args, "["), "FILE"):
		c.ValidArgsFunction = files
	}
	for _, flags := range []*pflag.FlagSet{c.LocalNonPersistentFlags(), c.PersistentFlags()} {
		flags.VisitAll(func(f *pflag.Flag) {
			switch name, _ := pflag.UnquoteUsage(f); name { // none of these fails: the flag is there
			case "FILE", "PATH":
				_ = c.RegisterFlagCompletionFunc(f.Name, files)
			case "DIR":
				_ = flags.SetAnnotation(f.Name, cobra.BashCompSubdirsInDir, []string{})
			case "NODE", "GROUP":
				_ = c.RegisterFlagCompletionFunc(f.Name, completions(g, known[name]))
			}
		})
	}
	for _, sub := range c.Commands() {
		completeArgs(g, sub)
	}
}

// files leaves it to the shell.
func files(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// completions asks the daemon; without one there are none.
func completions(g *globals, of func(api.Status) []string) cobra.CompletionFunc {
	return func(*cobra.Command, []string, string) ([]string, cobra.ShellCompDirective) {
		ctx, cancel := context.WithTimeout(context.Background(), completeWithin)
		defer cancel()
		st, err := g.status(ctx)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		names := of(st)
		slices.Sort(names)
		return slices.Compact(names), cobra.ShellCompDirectiveNoFileComp
	}
}

// first completes the first argument alone.
func first(f cobra.CompletionFunc) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return f(cmd, args, typed)
	}
}
