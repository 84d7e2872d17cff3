package cli

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

func backupCommand(g *globals) *cobra.Command {
	var in api.BackupRequest
	c := &cobra.Command{
		Use:   "backup [FILE]",
		Short: "Write the cluster's state to a file",
		Long: `Write this node's copy of the cluster's state to a new file that only its owner can
read: members, virtual addresses, settings, tokens and history. It also has this node's
configuration files, with any passwords in them, but not the scripts that they name.
FILE "-" is standard output. "raftvip recover --from-backup FILE" restores the cluster
from the file. Without --with-secret, the file gives no access to the cluster.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			file := ""
			if len(args) == 1 {
				file = args[0]
			}
			return writeBackup(cmd, g, file, in)
		},
	}
	c.Flags().BoolVar(&in.Secret, "with-secret", false, "include the cluster secret; anyone who has the file can then act as a member")
	g.jsonFlag(c)
	return c
}

func writeBackup(cmd *cobra.Command, g *globals, file string, in api.BackupRequest) error {
	var b api.Backup
	if err := ask(cmd, g, api.PathBackup, in, &b); err != nil {
		return err
	}
	data, err := base64.StdEncoding.DecodeString(b.Data)
	if err != nil {
		return fmt.Errorf("read answer: %w", err)
	}
	if b.Warning != "" {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", b.Warning)
	}
	if file == "-" {
		_, err := cmd.OutOrStdout().Write(data)
		return err
	}
	if file == "" {
		file = fmt.Sprintf("raftvip-%s-%s.backup", b.Cluster, time.Now().UTC().Format("20060102-150405"))
	}
	if err := writeNew(file, data); err != nil {
		return err
	}
	if g.json {
		return printJSON(cmd.OutOrStdout(), struct {
			File    string `json:"file"`
			Cluster string `json:"cluster"`
			Nodes   int    `json:"nodes"`
			Secret  bool   `json:"secret"`
		}{file, b.Cluster, b.Nodes, in.Secret})
	}
	fmt.Fprintf(cmd.OutOrStdout(), "%s: cluster %s with %s, copied from %s\n", file, b.Cluster, display.Count(b.Nodes, "node"), b.Node)
	return nil
}

// writeNew makes a file that only its owner may read, complete or not at all.
func writeNew(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return api.WithHint(fmt.Errorf("write backup: %s already exists", path), "choose another file name, or remove that file")
	}
	if err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	_, err = f.Write(data)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return errors.Join(fmt.Errorf("write backup: %w", err), os.Remove(path))
	}
	return nil
}

func recoverCommand(g *globals) *cobra.Command {
	var iKnow []string
	var from string
	var n nodeFlags
	c := &cobra.Command{
		Use:   "recover",
		Short: "Restart the cluster with the surviving nodes after a majority is lost permanently",
		Long: `Restart the cluster on this node with the surviving members. Use this command only when
a majority of the voters is lost permanently: their machines are off or their disks are
gone, and they will stay so. Addresses, settings, tokens and history are kept, and this
node's previous state is saved in its data directory. The lost nodes cannot return with
their old identities.

This node cannot tell a node that is off from a node that is cut off. If the others are
running behind a broken network, they and this node both serve the addresses until they
learn of the recovery. The command therefore shows what it found and asks for
confirmation; --i-know names the survivors instead. It refuses while a majority answers.

With --from-backup, this node restores the cluster from a file written by "raftvip
backup". Its daemon must not be running.`,
		Args: refuseBackupArgument,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if from != "" {
				return recoverFromBackup(cmd, g, &n, from, iKnow)
			}
			if n != (nodeFlags{}) {
				return usageError{errors.New("recover: --name, --advertise and --now need --from-backup")}
			}
			return recoverHere(cmd, g, iKnow)
		},
	}
	c.Flags().StringSliceVar(&iKnow, "i-know", nil, "skip the confirmation: the surviving `NODES`, separated by commas; all other members are lost permanently")
	c.Flags().StringVar(&from, "from-backup", "", "restore the cluster on this node from the backup `FILE`")
	n.register(c)
	g.jsonFlag(c)
	return c
}

func recoverHere(cmd *cobra.Command, g *globals, iKnow []string) error {
	fmt.Fprintln(cmd.ErrOrStderr(), "checking which members are reachable ...")
	var p api.RecoveryPlan
	if err := ask(cmd, g, api.PathPlan, struct{}{}, &p); err != nil {
		return err
	}
	explainRecovery(cmd.ErrOrStderr(), p, time.Now())
	if len(iKnow) == 0 {
		if err := confirm(cmd, p.Survivors); err != nil {
			return err
		}
		if err := checkPlanHolds(cmd, g, p); err != nil {
			return err
		}
		iKnow = p.Survivors
	}
	began := time.Now()
	var r api.Recovered
	if err := ask(cmd, g, api.PathRecover, api.RecoverRequest{Survivors: iKnow}, &r); err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "restarting the cluster on %s; its previous state is saved in %s\nwaiting until all earlier leases have expired ...\n", p.Node, r.Before)
	st, err := awaitRecovered(cmd.Context(), g, len(r.Survivors))
	if err != nil {
		return err
	}
	if g.json {
		return printJSON(cmd.OutOrStdout(), struct {
			api.Recovered
			Epoch uint64  `json:"epoch"`
			Took  float64 `json:"took_seconds"`
		}{r, st.Cluster.Epoch, time.Since(began).Seconds()})
	}
	out := cmd.OutOrStdout()
	fmt.Fprintf(out, "recovered after %s: %s\n", seconds(time.Since(began).Seconds()), strings.Join(r.Survivors, ", "))
	for _, gr := range st.Groups {
		fmt.Fprintf(out, "owner of %s (%s): %s\n", gr.Name, display.Count(len(gr.Addresses), "address"), ownerText(gr))
	}
	printLines(cmd.ErrOrStderr(), "warning: ", st.Warnings)
	if len(p.Lost) > 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), `to add new machines, or the lost ones after raftvip reset, start with: raftvip token create`)
	}
	return nil
}

// checkPlanHolds refuses a plan that has changed while the prompt was open. The daemon checks the survivors.
func checkPlanHolds(cmd *cobra.Command, g *globals, shown api.RecoveryPlan) error {
	var now api.RecoveryPlan
	if err := ask(cmd, g, api.PathPlan, struct{}{}, &now); err != nil {
		return err
	}
	sameMember := func(a, b api.LostMember) bool { return a.Name == b.Name && a.Address == b.Address }
	if !slices.EqualFunc(now.Lost, shown.Lost, sameMember) || !slices.Equal(now.Addresses, shown.Addresses) {
		return api.WithHint(errors.New("the cluster has changed since the plan was shown; nothing was changed"), "run raftvip recover again")
	}
	return nil
}

// explainRecovery says what a recovery means, and who is missed since when.
func explainRecovery(w io.Writer, p api.RecoveryPlan, now time.Time) {
	if p.Ended != "" {
		fmt.Fprintf(w, "\n%s cannot vote or own addresses: %s.\nNo member of that epoch answers.\n\n", p.Node, p.Ended)
	} else {
		fmt.Fprintf(w, "\ncluster %s has lost its majority: %d of %d voters are needed.\n\n", p.Cluster, p.Voters/2+1, p.Voters)
	}
	fmt.Fprintf(w, "left:  %s\n", strings.Join(p.Survivors, ", "))
	if p.Replaceable != "" {
		defer fmt.Fprintf(w, "warning: a recovery silences the addresses for about 10 s, and this pair needs none\nhint: to replace %s without a gap, run: raftvip token create --replace %[1]s\n", p.Replaceable)
	}
	var older []string
	for _, m := range p.Lost {
		since := "not heard since this node's daemon started " + ago(now, p.Started)
		if !m.Heard.IsZero() {
			since = "last heard " + ago(now, m.Heard)
		}
		fmt.Fprintf(w, "gone:  %s at %s, %s\n", m.Name, m.Address, since)
		if m.Older {
			older = append(older, m.Name)
		}
	}
	if len(p.Lost) == 0 {
		fmt.Fprintf(w, "\n%s will restart the cluster with all members, from the newest state among them.\n", p.Node)
	} else {
		fmt.Fprintf(w, `
%s will restart the cluster with the surviving nodes, and own its %s.
The lost nodes are removed from the cluster. If one comes back with its data, it cannot
vote or own addresses, and has to join again.

THIS IS WRONG if the lost nodes are running and only cut off from this node: they keep
serving the addresses, so two machines serve them until those nodes learn of the
recovery. Make sure that they are off.
`, p.Node, display.Count(len(p.Addresses), "address"))
	}
	if len(older) > 0 {
		fmt.Fprintf(w, "\nwarning: %s may run an older raftvip that cannot learn of a recovery; keep it off until it is upgraded\n", strings.Join(older, ", "))
	}
	if len(p.Drained) > 0 {
		fmt.Fprintf(w, "\nwarning: these nodes are drained and own nothing until you run \"raftvip undrain\": %s\n", strings.Join(p.Drained, ", "))
	}
	fmt.Fprintln(w)
}

func ago(now, at time.Time) string {
	return fmt.Sprintf("%s ago (%s)", display.Duration(now.Sub(at).Round(time.Second)), display.Time(at))
}

// confirm has the operator type the names of the survivors.
func confirm(cmd *cobra.Command, survivors []string) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "To continue, type the names of the surviving nodes (%s): ", strings.Join(survivors, " "))
	line, err := bufio.NewReader(io.LimitReader(cmd.InOrStdin(), 4096)).ReadString('\n')
	fmt.Fprintln(cmd.ErrOrStderr())
	typed := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == ',' || r == '\n' || r == '\r' || r == '\t' })
	slices.Sort(typed)
	want := slices.Sorted(slices.Values(survivors))
	if slices.Equal(typed, want) {
		return nil
	}
	if err != nil && line == "" {
		return usageError{fmt.Errorf("recover: no confirmation on standard input; in a script, use --i-know %s", strings.Join(survivors, ","))}
	}
	return api.WithHint(errors.New("not confirmed: nothing was changed"), "type exactly: "+strings.Join(survivors, " "))
}

// recoverWithin bounds how long a recovery may take: the longest lease of before, and an
// election.
const recoverWithin = time.Minute

// awaitRecovered waits until the daemon is in the new epoch, with all survivors, and the
// addresses have an owner or a reason not to.
func awaitRecovered(ctx context.Context, g *globals, members int) (api.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, recoverWithin)
	defer cancel()
	why := "the daemon does not answer"
	for {
		st, err := g.status(ctx)
		switch {
		case err == nil:
			why = ""
			if st.Cluster.Leader == "" || st.Cluster.Epoch == 0 {
				why = "it has no leader yet"
			} else if st.Cluster.Voters < members {
				why = fmt.Sprintf("only %d of %d survivors are voters", st.Cluster.Voters, members)
			}
			for _, gr := range st.Groups {
				if gr.Owner == "" && len(gr.Addresses) > 0 && why == "" {
					why = "nobody owns " + gr.Name + ": " + gr.Why
				}
			}
			if why == "" {
				return st, nil
			}
		case !errors.Is(err, api.ErrNoDaemon) && ctx.Err() == nil:
			why = err.Error()
		}
		if wait.Sleep(ctx, 200*time.Millisecond) != nil {
			return st, api.WithHint(fmt.Errorf("the cluster was restarted, but is not ready after %s: %s", display.Duration(recoverWithin), why), `see "raftvip status" and the daemon's log`)
		}
	}
}
