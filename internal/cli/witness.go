package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/sys/qos"
	"github.com/raftvip/raftvip/internal/witness"
)

// Defaults of the global flags for the commands of a witness for many clusters.
const (
	witnessDataDir = "/var/lib/raftvip-witness"
	witnessSocket  = "/run/raftvip-witness/witness.sock"
)

// witnessFlags are those that the commands of a witness share.
type witnessFlags struct {
	*globals
	listen string
}

func (w *witnessFlags) register(c *cobra.Command) {
	c.Flags().StringVar(&w.listen, "listen", ":"+advertise.DefaultPort, "`[HOST]:PORT` to listen on for the members of all clusters")
}

func (w *witnessFlags) settings() (witness.Settings, error) {
	host, err := os.Hostname()
	if err != nil {
		return witness.Settings{}, fmt.Errorf("read host name: %w", err)
	}
	short, _, _ := strings.Cut(host, ".")
	s := w.globals.settings()
	return witness.Settings{
		DataDir: cmp.Or(s.DataDir, witnessDataDir), Socket: cmp.Or(s.Socket, witnessSocket),
		Listen: cmp.Or(w.listen, ":"+advertise.DefaultPort), Host: short, Program: version,
	}, nil
}

func witnessCommand(g *globals) *cobra.Command {
	c := parentCommand("witness", "Vote in many clusters with one process", witnessRunCommand(g), witnessAddCommand(g), witnessListCommand(g), witnessRemoveCommand(g))
	c.Long = `Vote in many clusters with one process. A witness is the third vote that lets a pair of
nodes survive a failure. It owns no address and needs no privileges. For these commands
the default data directory is ` + witnessDataDir + `,
and the default control socket is ` + witnessSocket + `.`
	return c
}

func witnessRunCommand(g *globals) *cobra.Command {
	w := &witnessFlags{globals: g}
	var level, format string
	var dscp int
	c := &cobra.Command{
		Use: "run", Short: "Run the witness in the foreground", Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			s, err := w.settings()
			if err != nil {
				return err
			}
			if s.DSCP = dscp; dscp < 0 || dscp > qos.MaxDSCP {
				return usageError{fmt.Errorf("--dscp %d: must be between 0 and %d", dscp, qos.MaxDSCP)}
			}
			log, _, flush, err := startLog(level, format)
			if err != nil {
				return err
			}
			defer flush()
			ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
			defer stop()
			d, err := witness.New(s, log)
			if err != nil {
				return err
			}
			return d.Run(ctx, func() { log.Info("ready", "listen", s.Listen) })
		},
	}
	w.register(c)
	c.Flags().IntVar(&dscp, "dscp", qos.NetworkControl, "the DSCP of packets to the members, 0 to 63")
	c.Flags().StringVar(&level, "log-level", "info", "debug, info, warn or error")
	c.Flags().StringVar(&format, "log-format", "text", "text or json")
	return c
}

func witnessAddCommand(g *globals) *cobra.Command {
	w := &witnessFlags{globals: g}
	var from tokenFlags
	var in api.WitnessAdd
	c := &cobra.Command{
		Use: "add HOST[:PORT] --token-file FILE", Short: "Join one more cluster",
		Long: `Join one more cluster by presenting a join token to any running member of it. A running
witness votes there immediately; otherwise it votes when it starts.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := w.settings()
			if err != nil {
				return err
			}
			if in.Token, err = from.read("witness add", cmd.InOrStdin()); err != nil {
				return err
			}
			in.Host, in.Token = args[0], strings.TrimSpace(in.Token)
			fmt.Fprintf(cmd.ErrOrStderr(), "asking %s to admit this witness ...\n", in.Host)
			var got api.WitnessCluster
			err = api.NewClient(s.Socket).Call(cmd.Context(), api.PathWitnessAdd, in, &got)
			if errors.Is(err, api.ErrNoDaemon) {
				got, err = witness.AddAlone(cmd.Context(), s, in)
			}
			if err != nil {
				return err
			}
			if g.json {
				return printJSON(cmd.OutOrStdout(), got)
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s is admitted to cluster %s at %s\n", got.Name, got.Cluster, got.Address)
			if got.State == api.WitnessStopped {
				fmt.Fprintf(cmd.OutOrStdout(), "\nIt votes once the witness runs:\n\n    raftvip witness run    (or: systemctl enable --now raftvip-witness)\n\n")
			}
			return nil
		},
	}
	w.register(c)
	c.Flags().Lookup("listen").Usage = "`[HOST]:PORT` that the witness will listen on; used only if it is not running"
	from.register(c)
	c.Flags().StringVar(&in.Name, "name", "", "name of this witness in that cluster (default: host name)")
	c.Flags().StringVar(&in.Advertise, "advertise", "", "`HOST[:PORT]` at which that cluster's nodes reach it")
	c.Flags().BoolVar(&in.Replace, "replace", false, "replace a dead member of the same name")
	g.jsonFlag(c)
	return c
}

func witnessListCommand(g *globals) *cobra.Command {
	w := &witnessFlags{globals: g}
	c := &cobra.Command{
		Use: "list", Short: "List the clusters that this witness votes in", Args: cobra.NoArgs,
		Long: `List the clusters that this witness votes in, and their problems. The exit code is 0 if
the witness votes in all of them and hears their leaders, 1 if it does not, and 3 if it
is not running.`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			s, err := w.settings()
			if err != nil {
				return err
			}
			var st api.WitnessStatus
			err = api.NewClient(s.Socket).Call(cmd.Context(), api.PathWitnessList, struct{}{}, &st)
			if errors.Is(err, api.ErrNoDaemon) {
				st, err = witness.ListAlone(s)
			}
			if err != nil {
				return err
			}
			return cmp.Or(g.show(cmd.OutOrStdout(), st, func() { showWitness(cmd.OutOrStdout(), st) }), exitWith(witnessExit(st)))
		},
	}
	g.jsonFlag(c)
	return c
}

func witnessExit(st api.WitnessStatus) int {
	if !st.Running {
		return exitNoDaemon
	}
	for _, c := range st.Clusters {
		if c.State != api.WitnessVotes || len(c.Faults) > 0 {
			return exitError
		}
	}
	return exitOK
}

func showWitness(w io.Writer, st api.WitnessStatus) {
	if len(st.Clusters) == 0 {
		fmt.Fprintln(w, "no cluster yet; add one with: raftvip witness add HOST --token-file FILE")
	} else {
		var rows [][]string
		for _, c := range st.Clusters {
			leader, heard := cmp.Or(c.Leader, "-"), "-"
			if c.LeaderHeard >= 0 && c.Leader != "" {
				heard = seconds(c.LeaderHeard) + " ago"
			}
			rows = append(rows, []string{c.Cluster, c.Name, string(c.State), leader, heard, fmt.Sprint(c.Voters), strings.Join(c.Members, " ")})
		}
		table(w, "CLUSTER\tNAME\tSTATE\tLEADER\tHEARD\tVOTERS\tMEMBERS", rows)
	}
	for _, c := range st.Clusters {
		printLines(w, "warning: cluster "+c.Cluster+": ", c.Faults)
	}
	if !st.Running {
		fmt.Fprintln(w, "the witness is not running, so it votes in no cluster; start it with: systemctl enable --now raftvip-witness (or: raftvip witness run)")
	}
}

func witnessRemoveCommand(g *globals) *cobra.Command {
	w := &witnessFlags{globals: g}
	var in api.WitnessRemove
	c := &cobra.Command{
		Use: "remove CLUSTER", Short: "Leave a cluster and delete its data from this witness",
		Long: `Leave a cluster. CLUSTER is the ID that "raftvip witness list" shows, or a prefix of
it. The cluster's data on this witness, including its secret, is deleted once the
cluster has confirmed the removal. If the witness is not running, the command connects
to that cluster briefly in its place.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			s, err := w.settings()
			if err != nil {
				return err
			}
			in.Cluster = args[0]
			var done api.Done
			err = api.NewClient(s.Socket).Call(cmd.Context(), api.PathWitnessRemove, in, &done)
			if errors.Is(err, api.ErrNoDaemon) {
				done, err = witness.RemoveAlone(cmd.Context(), s, in)
			}
			if err != nil {
				return err
			}
			return g.show(cmd.OutOrStdout(), done, func() { fmt.Fprintln(cmd.OutOrStdout(), done.Message) })
		},
	}
	w.register(c)
	c.Flags().BoolVar(&in.Force, "force", false, "delete the cluster's data even if the cluster does not confirm the removal")
	g.jsonFlag(c)
	return c
}
