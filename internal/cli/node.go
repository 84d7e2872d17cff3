package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/network/advertise"
)

func moveHereCommand(g *globals) *cobra.Command {
	return &cobra.Command{
		Use:   "move-here",
		Short: "Bind a data directory that was moved from another machine to this machine",
		Long: `Bind the data directory to this machine. From then on the other members accept its node
only from this machine, and ignore the previous one.

Use this command only if no daemon runs, or will ever run again, with a copy of the
directory elsewhere. Stop the daemon on this machine first.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			c, _, err := g.settings().LoadConfig()
			if err != nil {
				return err
			}
			data, err := store.OpenDataDir(c.Raft.DataDir)
			if err != nil {
				if errors.Is(err, store.ErrDataDirInUse) {
					return api.WithHint(err, `only if "raftvip status" reports an identity problem of this node, stop the daemon first: systemctl stop raftvip`)
				}
				return err
			}
			defer data.Close()
			if err := data.MoveHere(); err != nil {
				return err
			}
			fmt.Fprintf(cmd.OutOrStdout(), "%s belongs to this machine now; start the daemon\n", data.Path())
			return nil
		},
	}
}

func peersCommand(g *globals) *cobra.Command {
	c := &cobra.Command{
		Use:   "peers HOST[:PORT]...",
		Short: "Tell this node the addresses of the other nodes, after all of them have changed",
		Long: `Tell this node the new addresses of the other nodes. Use it when all nodes have changed
their addresses at once and cannot find each other.

The node contacts those addresses, and the members then pass the new addresses on. It is
enough for one node to reach a majority; running the command on every node does no harm.
It works whether or not the daemon is running. If the configuration file lists peers,
change them there instead.`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			in := api.PeersRequest{}
			for _, host := range args {
				address := advertise.WithPort(host)
				if err := state.CheckAddress(address); err != nil {
					return usageError{err}
				}
				in.Addresses = append(in.Addresses, address)
			}
			err := call(cmd, g, api.PathPeers, in, func(api.Done) string {
				return fmt.Sprintf("looking for the other nodes at %s; see raftvip status", strings.Join(in.Addresses, ", "))
			})
			if !errors.Is(err, api.ErrNoDaemon) {
				return err
			}
			return storePeers(cmd.OutOrStdout(), g, in)
		},
	}
	g.jsonFlag(c)
	return c
}

// storePeers is for a node whose daemon does not run.
func storePeers(out io.Writer, g *globals, in api.PeersRequest) error {
	c, _, err := g.settings().LoadConfig()
	if err != nil {
		return err
	}
	data, err := store.OpenDataDir(c.Raft.DataDir)
	if err != nil {
		return err
	}
	defer data.Close()
	if _, err := data.Identity(); err != nil {
		return api.WithHint(err, `create a cluster with "raftvip init", or join one with "raftvip join"`)
	}
	if err := data.WritePeerAddresses(in.Addresses); err != nil {
		return err
	}
	if g.json {
		return printJSON(out, api.Done{})
	}
	fmt.Fprintf(out, "the daemon will look for the other nodes at %s; start it\n", strings.Join(in.Addresses, ", "))
	return nil
}

func nodeCommand(g *globals) *cobra.Command {
	ls := &cobra.Command{
		Use: "list", Short: "List the members", Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var st api.Status
			if err := ask(cmd, g, api.PathStatus, struct{}{}, &st); err != nil {
				return err
			}
			return g.show(cmd.OutOrStdout(), st.Nodes, func() { printNodes(cmd.OutOrStdout(), st, withRoles) })
		},
	}
	g.jsonFlag(ls)
	request := func(use, short, path string, in *api.NodeRequest) *cobra.Command {
		sub := &cobra.Command{
			Use: use, Short: short, Args: cobra.ExactArgs(1),
			RunE: func(cmd *cobra.Command, args []string) error {
				in.Node = args[0]
				return call(cmd, g, path, in, func(d api.Done) string { return d.Message })
			},
		}
		g.jsonFlag(sub)
		return sub
	}
	var removal, promotion api.NodeRequest
	remove := request("remove NODE", "Remove a member, running or not; it cannot rejoin with its old identity", api.PathRemove, &removal)
	remove.Flags().BoolVar(&removal.Force, "force", false, "proceed even if no eligible node remains; in a pair, also declare the silent NODE off for good")
	return parentCommand("node", "List, remove, promote or find nodes",
		moveHereCommand(g), ls, peersCommand(g), remove, request("promote NODE", "Make a non-voter that has caught up a voter immediately", api.PathPromote, &promotion))
}

func leaveCommand(g *globals) *cobra.Command {
	var in api.LeaveRequest
	c := &cobra.Command{
		Use: "leave", Short: "Leave the cluster and stop the daemon",
		Long: `Leave the cluster and stop the daemon. The node's identity cannot be used again: if the
daemon is restarted, by hand or by systemd, it only reports that the node has left. To
join again later, run "raftvip reset" first.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return call(cmd, g, api.PathLeave, in, func(d api.Done) string {
				return d.Message + "\nto disable the daemon, and before this machine joins again, run: raftvip reset"
			})
		},
	}
	forceSilence(c, &in.Force)
	g.jsonFlag(c)
	return c
}
