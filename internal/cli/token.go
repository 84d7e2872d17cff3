package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

func tokenCommand(g *globals) *cobra.Command {
	ls := &cobra.Command{
		Use: "list", Short: "List the tokens that are not used up", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return list(cmd, g, api.PathTokens, struct{}{}, func(w io.Writer, tokens []api.Token) {
				var rows [][]string
				for _, t := range tokens {
					state := "valid until " + display.Time(t.Expires)
					if time.Now().After(t.Expires) {
						state = "expired " + display.Time(t.Expires)
					}
					rows = append(rows, []string{t.ID, fmt.Sprint(t.Uses), state})
				}
				table(w, "TOKEN\tNODES\tSTATE", rows)
			})
		},
	}
	g.jsonFlag(ls)
	revoke := &cobra.Command{
		Use: "revoke TOKEN", Short: "Revoke a token, by the name that token list shows", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			return call(cmd, g, api.PathRevoke, api.TokenRevoke{ID: args[0]}, func(api.Done) string {
				return "token " + args[0] + " revoked"
			})
		},
	}
	g.jsonFlag(revoke)
	return parentCommand("token", "Create, list or revoke join tokens", tokenCreateCommand(g), ls, revoke)
}

func tokenCreateCommand(g *globals) *cobra.Command {
	var in api.TokenRequest
	var replace bool
	c := &cobra.Command{
		Use: "create [--replace [NODE]]", Short: "Create a token, and print the line that lets a node join", Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			name := strings.Join(args, "")
			if name != "" && !replace {
				return usageError{errors.New("token create: a node is named only with --replace")}
			}
			if err := state.CheckName(name); name != "" && err != nil {
				return usageError{err}
			}
			var t api.Token
			if err := ask(cmd, g, api.PathToken, in, &t); err != nil {
				return err
			}
			name = cmp.Or(t.Replaces, name)
			// A program that runs the line of --json starts the daemon in its own way.
			t.Join = joinLine(t.Join, replace, name, g.systemd && !g.json)
			if g.json {
				return printJSON(cmd.OutOrStdout(), t)
			}
			fmt.Fprint(cmd.OutOrStdout(), filesToCopy(t.Files))
			where := "On the new node"
			if name != "" && g.listsNoMember(cmd.Context(), name) {
				where = "On " + name + ", after raftvip reset, or on its replacement"
			} else if name != "" {
				where = "Make sure that the old " + name + " is off for good. Then, on its replacement"
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Valid for %s until %s.\n%s:\n\n    %s\n\n", display.Count(t.Uses, "node"), display.Time(t.Expires), where, t.Join)
			return nil
		},
	}
	c.Flags().DurationVar(&in.TTL, "ttl", time.Hour, "how long the token is valid")
	c.Flags().Lookup("ttl").DefValue = display.Duration(in.TTL)
	c.Flags().IntVar(&in.Uses, "uses", 1, "how many nodes can join with the token")
	c.Flags().BoolVar(&replace, "replace", false, "print the line for a machine that replaces the dead member NODE (default: of its own name)")
	g.jsonFlag(c)
	return c
}

// listsNoMember reports whether the cluster is known to have no member of a name, as after a recovery without it.
func (g *globals) listsNoMember(ctx context.Context, name string) bool {
	st, err := g.status(ctx)
	return err == nil && !slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return n.Name == name })
}

// joinLine completes the daemon's command for a new node. replaced is the name of a dead member, or "".
func joinLine(join string, replace bool, replaced string, now bool) string {
	if replace || replaced != "" {
		join += " --replace"
	}
	if replaced != "" {
		join += " --name " + replaced
	}
	if now {
		join += " --now"
	}
	return join
}
