package cli

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/raftvip/raftvip/internal/api"
)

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
