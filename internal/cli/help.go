package cli

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

const rootHelp = `raftvip keeps virtual IP addresses up on one of several machines, without multicast.

  first node:    raftvip init --vip 192.0.2.10/24 --service haproxy --now
  second node:   paste the line that init prints
  then:          raftvip status

Where keepalived runs, begin with "raftvip migrate" on its backup instead.
keepalived's options work without a command, such as -D -f FILE, or -t.
Messages cite pages as docs/PAGE. The packages install them in /usr/share/doc/raftvip.`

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
	"set --prefer lb1",
	"set --drain 30s --check http://127.0.0.1/healthz",
	"set --status-page 127.0.0.1:7356 --timeout auto",
	"set --prefer=              # no preferred node",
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

const restoreHint = "to restore a backup, run: raftvip recover --from-backup FILE"

// guessed has the hints for the commands that operators know from other programs.
var guessed = map[string]string{
	"restore":    restoreHint,
	"failover":   "to move the addresses, run: raftvip transfer",
	"switchover": "to move the addresses, run: raftvip transfer",
	"remove":     "to remove a machine, run: raftvip node remove NODE; to remove an address: raftvip vip del ADDRESS",
	"node add":   "to print the line to paste on a new node, run: raftvip token create",
}

// refuseBackupArgument is cobra.NoArgs for recover.
func refuseBackupArgument(_ *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	return api.WithHint(fmt.Errorf("unexpected argument %q", args[0]), "name the survivors with --i-know; "+restoreHint)
}

// withSuggestion adds the command that was probably meant to the error for an unknown one.
func withSuggestion(parent *cobra.Command, args []string, err error) error {
	if len(args) == 0 {
		return err
	}
	if hint, known := guessed[strings.TrimPrefix(parent.CommandPath()+" "+args[0], "raftvip ")]; known {
		return api.WithHint(err, hint)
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
	return fmt.Errorf("%s given, but it takes %s", display.Count(len(args), "argument"), takes)
}

// withoutOwnFlags hides keepalived's options from the help of the root command.
func withoutOwnFlags(help func(*cobra.Command, []string)) func(*cobra.Command, []string) {
	return func(c *cobra.Command, args []string) {
		c.Root().LocalNonPersistentFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = f.Name != "help" })
		help(c, args)
	}
}
