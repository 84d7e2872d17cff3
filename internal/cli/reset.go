package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

func resetCommand(g *globals) *cobra.Command {
	r := reset{g: g}
	c := &cobra.Command{
		Use:   "reset",
		Short: "Take this machine back to before init or join",
		Long: `Hand the addresses over, leave the cluster, and stop and disable the daemon. The node's
data and a backup of the cluster's state are kept in a new directory, reset-TIME in the
data directory. Configuration files stay as they are.

The command asks first. Without --force it refuses if no other node would serve the
addresses, or if it cannot tell.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			r.cmd, r.raft = cmd, g.settings().Raft()
			return r.run(cmd.Context())
		},
	}
	c.Flags().BoolVarP(&r.yes, "yes", "y", false, "do not ask for confirmation")
	c.Flags().BoolVar(&r.force, "force", false, "reset even if the addresses go silent, or the node cannot leave")
	return c
}

// A reset is one run of "raftvip reset".
type reset struct {
	g          *globals
	cmd        *cobra.Command
	raft       config.Raft
	yes, force bool

	// What the data directory says.
	id      store.Identity
	secret  pki.Secret
	members []string
}

// A resetPlan says how a node gets out of its cluster.
type resetPlan struct {
	// live means that the daemon runs as a member, and leaves that there is another member to ask.
	live, leaves bool
	// listed means that the other members will go on listing the node, and removed that one has said that they do not.
	listed, removed bool
	// risk says why the reset may cause an outage, or is "". instead avoids that.
	risk, instead string
}

func (r *reset) run(ctx context.Context) error {
	out, dir := r.cmd.OutOrStdout(), r.raft.DataDir
	id, secret, cache, unreadable := store.PeekDataDir(dir)
	switch {
	case errors.Is(unreadable, store.ErrEmptyDataDir):
		if st, err := r.g.status(ctx); err == nil && st.Node.ID != "" {
			return api.WithHint(fmt.Errorf("%s has no node, but %s runs at %s", dir, st.Node.Name, r.raft.Socket), "give the --data-dir of that daemon")
		}
		fmt.Fprintf(out, "the data directory %s is in no cluster; nothing was changed\n", dir)
		return nil
	case errors.Is(unreadable, os.ErrPermission):
		return unreadable
	}
	r.id, r.secret, r.members = id, secret, cache.Addresses
	var st api.Status
	silent := ask(r.cmd, r.g, api.PathStatus, struct{}{}, &st)
	var plan resetPlan
	switch {
	case unreadable != nil:
		plan = resetPlan{risk: "this node cannot leave its cluster: " + unreadable.Error(), instead: "check on another member that the addresses are served"}
	case st.Node.ID != "" && st.Node.ID != id.NodeID:
		return api.WithHint(fmt.Errorf("the daemon at %s does not use %s", r.raft.Socket, dir), "give the --data-dir and the --socket of the same node")
	case silent != nil && !errors.Is(silent, api.ErrNoDaemon):
		plan = resetPlan{listed: true, risk: "this node cannot leave its cluster: " + silent.Error(), instead: "restart the daemon"}
	case isLiveMember(st):
		plan = planOfMember(st)
	default:
		plan = r.planOfAbsentee(ctx)
	}
	if plan.risk != "" && !r.force {
		return refuseReset(plan.risk, plan.instead)
	}
	if err := r.confirm(plan); err != nil {
		return err
	}
	return r.apply(ctx, plan)
}

func refuseReset(risk, instead string) error {
	return state.Refuse(state.CodeSilences, instead+"; or accept an outage with: raftvip reset --force", "%s; nothing was reset", risk)
}

func isLiveMember(st api.Status) bool {
	listed := slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return n.ID == st.Node.ID })
	return listed && st.Phase == "" && !verdict.Fenced(st.Findings, st.Node.ID)
}

// planOfMember judges only the last node. For any other, the cluster does so when the node asks to leave.
func planOfMember(st api.Status) resetPlan {
	plan := resetPlan{live: true, leaves: len(st.Nodes) > 1}
	if i := slices.IndexFunc(st.Groups, func(g api.Group) bool { return len(g.Addresses) > 0 }); i >= 0 && !plan.leaves {
		plan.risk = fmt.Sprintf("%s is the only node, so %s would go silent", st.Node.Name, st.Groups[i].Addresses[0].Prefix.Addr())
		plan.instead = "let another node join first"
	}
	return plan
}

// planOfAbsentee asks the other members whether they can do without a node that serves nothing now.
func (r *reset) planOfAbsentee(ctx context.Context) resetPlan {
	plan := resetPlan{listed: len(r.members) > 0}
	if !plan.listed || !r.id.HasLog { // it has never voted
		return plan
	}
	external, _ := pki.LoadExternal(r.raft.TLS.CA, r.raft.TLS.Cert, r.raft.TLS.Key) // without it no member answers
	for _, address := range r.members {
		r.g.progress(r.cmd, "asking "+address+" whether the cluster needs this node")
		ctx, cancel := context.WithTimeout(ctx, noDaemonWait)
		hello, err := cluster.Ask(ctx, address, r.secret, external, r.id.NodeID)
		cancel()
		switch ledByAnother := hello.LeaderID != "" && hello.LeaderID != r.id.NodeID; {
		case wasRemoved(err):
			return resetPlan{removed: true}
		case ledByAnother:
			return plan
		}
	}
	plan.risk = r.id.Name + " does not take part in its cluster now, and no member confirms a majority without it"
	plan.instead = "start raftvip here and on the other nodes, so that this one can leave"
	return plan
}

func wasRemoved(err error) bool {
	refusal, refused := errors.AsType[*state.Refusal](err)
	return refused && refusal.Code == state.CodeRemoved
}

func (r *reset) confirm(plan resetPlan) error {
	talk := r.cmd.ErrOrStderr()
	if plan.risk != "" {
		fmt.Fprintln(talk, "warning:", plan.risk)
	}
	if r.yes {
		return nil
	}
	if plan.leaves {
		fmt.Fprintln(talk, "This node will hand its addresses over and leave the cluster.")
	}
	fmt.Fprintf(talk, "raftvip will be stopped and disabled here. A backup stays in %s.\nReset %s? Type yes: ",
		r.raft.DataDir, cmp.Or(r.id.Name, r.raft.NodeID))
	line, err := bufio.NewReader(io.LimitReader(r.cmd.InOrStdin(), 4096)).ReadString('\n')
	fmt.Fprintln(talk)
	switch {
	case strings.TrimSpace(line) == "yes":
		return nil
	case err != nil && line == "":
		return usageError{errors.New("reset: no confirmation on standard input; in a script, use --yes")}
	}
	return errors.New("not confirmed: nothing was changed")
}

func (r *reset) apply(ctx context.Context, plan resetPlan) error {
	// The operator's ssh session may use an address that is about to move.
	signal.Ignore(syscall.SIGHUP, syscall.SIGPIPE)
	daemon, err := r.findDaemon(ctx)
	if err != nil {
		return err
	}
	kept, err := os.MkdirTemp(r.raft.DataDir, keptPrefix+time.Now().UTC().Format("20060102-150405-"))
	if err != nil {
		return fmt.Errorf("make the directory of the backup: %w", err)
	}
	switch err := r.backUpAndLeave(ctx, plan, kept); {
	case err != nil && !r.force:
		return errors.Join(refuseReset(err.Error(), `fix what "raftvip status" shows`), os.RemoveAll(kept))
	case err != nil:
		fmt.Fprintln(r.cmd.ErrOrStderr(), "warning:", err)
		plan.listed = plan.leaves
	}
	r.g.progress(r.cmd, "stopping raftvip")
	if err := waiting(r.cmd.ErrOrStderr(), func() error { return daemon.stop(ctx) }); err != nil {
		return err
	}
	if err := r.putAside(ctx, kept); err != nil {
		return err
	}
	out := r.cmd.OutOrStdout()
	fmt.Fprintf(out, "This machine is ready for raftvip init or raftvip join.\nIts old data, with the cluster's secret, is in %s\n", kept)
	if configfile.DefaultPath() == configfile.MigratedPath {
		fmt.Fprintln(out, "hint: keepalived stays off; when no node runs raftvip any more, bring it back with: raftvip migrate --undo --force")
	}
	if plan.listed {
		fmt.Fprintf(out, "hint: the cluster still lists %s; on another member, run: raftvip node remove %[1]s --force\n", r.id.Name)
	}
	return nil
}

func (r *reset) backUpAndLeave(ctx context.Context, plan resetPlan, kept string) error {
	if !plan.live {
		return nil
	}
	err := writeBackup(r.cmd, r.g, filepath.Join(kept, "state.backup"), api.BackupRequest{Secret: true})
	if err != nil && r.force {
		fmt.Fprintln(r.cmd.ErrOrStderr(), "warning:", err)
		err = nil
	}
	if err == nil && plan.leaves {
		err = call(r.cmd, r.g, api.PathLeave, api.LeaveRequest{Force: r.force}, func(d api.Done) string { return d.Message })
	}
	if err != nil && r.planOfAbsentee(ctx).removed { // the daemon may not know of its removal yet
		return nil
	}
	return err
}
