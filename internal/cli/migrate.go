package cli

import (
	"context"
	"errors"
	"io"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/cli/migrate"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/systemctl"
)

func migrateCommand(g *globals) *cobra.Command {
	var o migrate.Options
	var n nodeFlags
	var from tokenFlags
	var undo bool
	c := &cobra.Command{
		Use:   "migrate [HOST[:PORT] --token-file FILE]",
		Short: "Replace a running keepalived, or bring it back",
		Long: `Replace the running keepalived, or HAProxy Enterprise's VRRP module, while clients use
the addresses. No address moves, and no hook runs; --dry-run says if a site needs a move.
Run "raftvip migrate" on the backup first. It prints the command for the master. raftvip
reads keepalived's file where it is, and changes none of your files.

With three or more machines, add --keep-vrrp on all but the last one. Without it, the
command keeps VRRP on if it finds a further keepalived, and prints the line for that one.

To go back, run "raftvip migrate --undo" on one machine after the other.

In both directions, a move that runs a master hook needs --allow-move.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			switch s := g.settings(); {
			case s.ConfigPath+s.ConfigID+s.DataDir+s.Socket != "":
				return usageError{errors.New("migrate sets up the systemd service, and takes no --config, --config-id, --data-dir or --socket")}
			case undo && (len(args) > 0 || o.KeepName || o.KeepVRRP):
				return usageError{errors.New("migrate: --undo takes no host, --keep-name or --keep-vrrp")}
			case o.Finish && (len(args) > 0 || undo || o.KeepName || o.KeepVRRP):
				return usageError{errors.New("migrate: --finish takes no host, --undo, --keep-name or --keep-vrrp")}
			case len(args) == 0 && from != tokenFlags{}:
				return usageError{errors.New("migrate: a token needs the HOST that printed it")}
			case len(args) > 0:
				o.Peer = args[0]
				o.Token, err = from.read("migrate", cmd.InOrStdin())
				if err != nil {
					return err
				}
			}
			if err := requireRoot(); err != nil {
				return err
			}
			// The service's PATH is meant for its scripts, and can lack systemctl or the programs that it runs.
			cmd.SetContext(systemctl.KeepEnvironment(cmd.Context()))
			if err := adoptServiceEnvironment(cmd.Context()); err != nil {
				return err
			}
			warnOfLiteralPath(cmd.ErrOrStderr())
			// The operator's ssh session may use an address that is about to move.
			signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
			m := newMigration(cmd, g, &n, o)
			// After the first signal the command restores a safe state. The second one ends it.
			ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGINT, syscall.SIGTERM)
			defer stop()
			context.AfterFunc(ctx, stop)
			if undo {
				return m.Undo(ctx)
			}
			err = m.Run(ctx)
			if madePair := m.Complete() && (o.Peer != "" || o.Finish); madePair {
				err = errors.Join(err, reportPair(ctx, g, m.Out, m.Progress, m.WantsRouted))
			}
			return err
		},
	}
	n.registerIdentity(c)
	from.register(c)
	c.Flags().BoolVar(&undo, "undo", false, "leave the cluster, and start keepalived again")
	c.Flags().BoolVar(&o.DryRun, "dry-run", false, "show what would change, and change nothing")
	c.Flags().BoolVar(&o.Force, "force", false, "go on even if clients will notice a gap, or the pair loses its failover")
	c.Flags().BoolVar(&o.AllowMove, "allow-move", false, "go on if the addresses must move, also in --undo, although a hook may then promote a database")
	c.Flags().BoolVar(&o.KeepName, "keep-name", false, "make the old service's name a second name of raftvip.service")
	c.Flags().BoolVar(&o.KeepVRRP, "keep-vrrp", false, "go on speaking VRRP, because a further machine still runs keepalived")
	c.Flags().BoolVar(&o.Finish, "finish", false, "turn VRRP off, because no other machine runs keepalived any more")
	return c
}

func newMigration(cmd *cobra.Command, g *globals, n *nodeFlags, o migrate.Options) *migrate.Migration {
	g.stage = config.StageBeside
	m := &migrate.Migration{
		Options: o, Host: migrate.ThisHost(), Out: cmd.OutOrStdout(), Progress: cmd.ErrOrStderr(), Systemctl: systemctl.Run,
		Call: func(ctx context.Context, path string, in, out any) error { return g.client().Call(ctx, path, in, out) },
		Enrol: func(ctx context.Context, token string, drained bool) error {
			if err := installMissingUnits(ctx, cmd.ErrOrStderr()); err != nil {
				return err
			}
			// The next steps that init and join print are not those of a migration.
			quiet := &cobra.Command{}
			quiet.SetContext(ctx)
			quiet.SetOut(io.Discard)
			if o.Peer != "" {
				n.drained = drained
				return join(quiet, g, n, o.Peer, tokenFlags{text: token}, false, false)
			}
			quiet.SetErr(io.Discard)
			return initCluster(quiet, g, n, nil, new(followFlags), false, time.Second, 1) // its token is never shown
		},
	}
	m.ChooseTiebreak = func(ctx context.Context) error {
		_, _, err := chooseTiebreak(ctx, g, m.Out, m.Progress, m.WantsRouted)
		return err
	}
	return m
}
