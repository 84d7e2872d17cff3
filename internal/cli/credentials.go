package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/pki"
)

func secretCommand(g *globals) *cobra.Command {
	create := &cobra.Command{
		Use:   "new [FILE]",
		Short: "Create a cluster secret, for nodes that are configured with peers and secret_file",
		Long: `Create a cluster secret and write it to FILE, which only its owner can read, or to
standard output. Every node of the cluster needs the same secret. Copy it securely:
anyone who has it can act as a member. A cluster created with "raftvip init" already has
a secret.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			secret := pki.NewSecret()
			if len(args) == 0 {
				fmt.Fprintln(cmd.OutOrStdout(), secret.Text())
				return nil
			}
			err := pki.WriteSecretFile(args[0], secret)
			if errors.Is(err, fs.ErrExist) {
				return api.WithHint(err, "the file was not changed; to create another cluster, move it away first")
			}
			if err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "secret of cluster %s written to %s; copy it to the other nodes, with mode 600\n", secret.ClusterID(), args[0])
			return nil
		},
	}
	return parentCommand("secret", "Create, show or rotate the cluster secret", create, secretShowCommand(g), secretRotateCommand(g))
}

func secretShowCommand(g *globals) *cobra.Command {
	return &cobra.Command{
		Use:   "show",
		Short: "Print this node's cluster secret, in the format of secret_file",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, _, err := g.settings().LoadConfig()
			if err != nil {
				return err
			}
			_, secret, _, err := store.PeekDataDir(c.Raft.DataDir)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintln(cmd.OutOrStdout(), secret.Text())
			return err
		},
	}
}

func secretRotateCommand(g *globals) *cobra.Command {
	var in api.RotateRequest
	c := &cobra.Command{
		Use:   "rotate",
		Short: "Replace the cluster secret on all members, while the addresses stay up",
		Long: `Give all members a new secret and make them refuse the old one. Every member must be
reachable, so first remove members that are lost or no longer trusted. The cluster keeps
its ID. Join tokens become invalid. An interrupted rotation continues automatically.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return call(cmd, g, api.PathRotate, in, func(r api.Rotated) string {
				text := fmt.Sprintf("all members use the new secret (fingerprint %s) and refuse the old one; all join tokens are now invalid\n", r.Fingerprint)
				if r.SecretFile != "" {
					text += fmt.Sprintf("update secret_file on every node, and any copy that you keep: raftvip secret show > %s\n", r.SecretFile)
				}
				return text + "replace backups that were made with --with-secret"
			})
		},
	}
	c.Flags().BoolVar(&in.Force, "force", false, "confirm that the nodes lost in a recovery will never run again with their data directories")
	g.jsonFlag(c)
	return c
}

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
			if name != "" {
				where = "Make sure that the old " + name + " is off for good. Then, on its replacement"
			}
			fmt.Fprintf(cmd.OutOrStdout(), "Valid for %s until %s.\n%s:\n\n    %s\n\n", count(t.Uses, "node"), display.Time(t.Expires), where, t.Join)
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
