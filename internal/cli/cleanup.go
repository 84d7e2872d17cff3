package cli

import (
	"context"
	"errors"
	"fmt"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/dataplane"
	"github.com/raftvip/raftvip/internal/dataplane/loopback"
	"github.com/raftvip/raftvip/internal/sys/vmac"
	"github.com/raftvip/raftvip/vip"
	"github.com/raftvip/raftvip/vip/guard"
	"github.com/raftvip/raftvip/vip/route"
)

// noCleanupNeeded is the hint beside a daemon that works.
const noCleanupNeeded = `a running daemon needs no cleanup, and may be serving clients: see "raftvip status"; it cleans up when it stops`

func cleanupCommand(g *globals) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use:   "cleanup",
		Short: "Remove the addresses and guards that a dead daemon left behind",
		Long: `Remove the addresses, guards and virtual MAC interfaces that a dead daemon left in this
network namespace. If the daemon's lease has not expired, the command waits for that,
because no other node can take over earlier.

It needs neither a daemon nor a data directory, and does nothing while a daemon runs.
Addresses that raftvip did not add are not removed. If an address is still on an
interface, its guard stays and stops the node from serving it.

With more than 32 guarded interfaces, the guard's tcx links stay attached and pass every
packet, because the kernel detaches them slowly. --all removes them too.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if all {
				return cleanupAll(cmd, g)
			}
			return cleanup(cmd, g, guard.Options{KeepIdleLinks: true})
		},
	}
	c.Flags().BoolVar(&all, "all", false, "also remove idle tcx links, and a cloud's addresses from lo, where they serve clients while the daemon is down")
	return c
}

func cleanupAll(cmd *cobra.Command, g *globals) error {
	if err := cleanup(cmd, g, guard.Options{}); err != nil {
		return err
	}
	host, err := vip.OpenHost()
	if err != nil {
		return err
	}
	defer host.Close()
	removed, _, err := loopback.Set(host, g.settings().Raft().DataDir, nil)
	for _, ip := range removed {
		fmt.Fprintf(cmd.OutOrStdout(), "removed %s from lo\n", ip)
	}
	return err
}

func cleanup(cmd *cobra.Command, g *globals, options guard.Options) error {
	if err := requireRoot(); err != nil {
		return api.WithHint(err, "run as root")
	}
	if err := noDaemon(cmd.Context(), g); err != nil {
		return err
	}
	s := g.settings()
	raft := s.Raft() // also of a file that has errors elsewhere
	dir, pins := raft.DataDir, raft.GuardPinDir
	journal := filepath.Join(dir, dataplane.JournalFile)
	host, err := vip.OpenHost()
	if err != nil {
		return err
	}
	defer host.Close()
	left, err := vip.Leftovers(host, journal)
	if err != nil {
		return err
	}
	options.PinDir, options.Carried = pins, carriedForRestart(cmd.Context())
	for _, l := range left {
		options.Leftovers = append(options.Leftovers, l.Addr)
	}
	// Whoever runs holds the guard of this network namespace, whatever its socket is.
	// Held here it keeps a daemon from starting meanwhile.
	remains, err := guard.OpenLeftovers(options)
	if err != nil {
		if errors.Is(err, guard.ErrInUse) {
			err = api.WithHint(fmt.Errorf("a daemon is running in this network namespace: %w", err), noCleanupNeeded)
		}
		return err
	}
	defer remains.Close()
	outliveReader()
	if remains.Carries() {
		fmt.Fprintln(cmd.OutOrStdout(), "the addresses stay for the restarting daemon")
		return nil
	}
	// No other node can own before the lease has ended. To be silent earlier would only
	// have clients wait.
	ctx, stop := signal.NotifyContext(cmd.Context(), syscall.SIGTERM, syscall.SIGINT)
	defer stop()
	if err := waiting(cmd.ErrOrStderr(), func() error { return remains.Await(ctx, store.LongestLease(dir)) }); err != nil {
		return fmt.Errorf("nothing was removed: wait for the dead daemon's lease to expire: %w", err)
	}
	routes, err := route.Open(host)
	if err != nil {
		return err
	}
	defer routes.Close()
	also, routesErr := routes.RemoveLeftovers()
	removed, err := vip.RemoveLeftovers(host, journal, nil)
	for _, l := range removed {
		fmt.Fprintf(cmd.OutOrStdout(), "removed %s from %s\n", l.Prefix, l.Link)
	}
	printLines(cmd.OutOrStdout(), "removed ", also)
	interfaces, vmacErr := vmac.RemoveLeftovers()
	printLines(cmd.OutOrStdout(), "removed interface ", interfaces)
	// The guard goes last: until the addresses are gone it keeps them silent.
	if err = errors.Join(err, vmacErr); err != nil {
		return api.WithHint(fmt.Errorf("remove addresses: %w", err), "the guard stays and stops the node from serving them; remove them by hand (ip address del), then run raftvip cleanup again")
	}
	if err := remains.Remove(); err != nil {
		if errors.Is(err, guard.ErrAddressLeft) {
			err = api.WithHint(err, "raftvip has no record of adding that address; remove it (ip address del), run raftvip cleanup again, then add it back if you need it")
		}
		return err
	}
	return routesErr
}

// noDaemonWait bounds the question whether a daemon runs: one that is frozen takes
// the question and does not answer.
const noDaemonWait = 3 * time.Second

// noDaemon returns an error unless nobody listens on the control socket.
func noDaemon(ctx context.Context, g *globals) error {
	ctx, cancel := context.WithTimeout(ctx, noDaemonWait)
	defer cancel()
	st, err := g.status(ctx)
	switch {
	case err == nil:
		return api.WithHint(fmt.Errorf("a daemon is running here (node %s)", st.Node.Name), noCleanupNeeded)
	case errors.Is(err, api.ErrNoDaemon):
		return nil
	}
	return api.WithHint(fmt.Errorf("a daemon has the control socket but does not answer: %v", err), "stop the daemon first, with kill -9 if it is frozen")
}
