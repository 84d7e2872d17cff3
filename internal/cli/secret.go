package cli

import (
	"errors"
	"fmt"
	"io/fs"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/transport/pki"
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
					text += fmt.Sprintf("update secret_file on every node, and any copy that you keep; in a root shell, run: raftvip secret show > %s\n", r.SecretFile)
				}
				return text + "replace backups that were made with --with-secret"
			})
		},
	}
	c.Flags().BoolVar(&in.Force, "force", false, "confirm that the nodes lost in a recovery will never run again with their data directories")
	g.jsonFlag(c)
	return c
}
