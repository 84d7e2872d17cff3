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
)

func backupCommand(g *globals) *cobra.Command {
	var in api.BackupRequest
	c := &cobra.Command{
		Use:   "backup [FILE]",
		Short: "Write the cluster's state to a file",
		Long: `Write the cluster's state to a new file that only its owner may read: members,
virtual addresses, settings, tokens and history, as this node has them; - is standard
output. "raftvip recover --from-backup FILE" begins the cluster anew from it. Without
--with-secret the file does not let anybody into the cluster.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			file := ""
			if len(args) == 1 {
				file = args[0]
			}
			return writeBackup(cmd, g, file, in)
		},
	}
	c.Flags().BoolVar(&in.Secret, "with-secret", false, "with the cluster secret: whoever has the file is a member")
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
	fmt.Fprintf(cmd.OutOrStdout(), "%s: cluster %s with %s, as %s has it\n", file, b.Cluster, count(b.Nodes, "node"), b.Node)
	return nil
}

// writeNew makes a file that only its owner may read, complete or not at all.
func writeNew(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return api.WithHint(fmt.Errorf("write backup: %s is there already", path), "name another file, or remove that one")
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
		Short: "Begin the cluster anew after its majority is lost for good",
		Long: `Begin the cluster anew on this node, with the members that are left, when a majority
of the voters is lost for good: their machines are off or their disks are gone, and stay
so. Addresses, settings, tokens and history stay, and what this node had is kept in its
data directory. The lost nodes cannot come back as what they were.

Nobody can tell from here a node that is off from one that is cut off. If the others are
alive behind a broken network they go on answering, beside this node, until they hear of
it. So it says what it has found and asks; --i-know names the survivors instead. While a
majority answers it refuses.

With --from-backup this node begins the cluster from a file of "raftvip backup"; its
daemon must not run.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if from != "" {
				return recoverFromBackup(cmd, g, &n, from, iKnow)
			}
			if n != (nodeFlags{}) {
				return usageError{errors.New("recover: --name, --advertise and --now are for --from-backup")}
			}
			return recoverHere(cmd, g, iKnow)
		},
	}
	c.Flags().StringSliceVar(&iKnow, "i-know", nil, "do not ask: the `NODES` that are left, separated by commas; all others are gone for good")
	c.Flags().StringVar(&from, "from-backup", "", "begin the cluster from `FILE`, here")
	n.register(c)
	g.jsonFlag(c)
	return c
}

func recoverHere(cmd *cobra.Command, g *globals, iKnow []string) error {
	fmt.Fprintln(cmd.ErrOrStderr(), "asking all members whether they are there ...")
	var p api.RecoveryPlan
	if err := ask(cmd, g, api.PathPlan, struct{}{}, &p); err != nil {
		return err
	}
	explainRecovery(cmd.ErrOrStderr(), p, time.Now())
	if len(iKnow) == 0 {
		if err := confirm(cmd, p.Survivors); err != nil {
			return err
		}
		iKnow = p.Survivors
	}
	began := time.Now()
	var r api.Recovered
	if err := ask(cmd, g, api.PathRecover, api.RecoverRequest{Survivors: iKnow}, &r); err != nil {
		return err
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "the cluster begins anew on %s; what it had is kept in %s\nwaiting until every lease of before has ended ...\n", p.Node, r.Before)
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
		fmt.Fprintf(out, "owner of %s (%s): %s\n", gr.Name, addressesOf(len(gr.Addresses)), ownerText(gr))
	}
	for _, w := range st.Warnings {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning:", w)
	}
	fmt.Fprintln(cmd.ErrOrStderr(), `new machines, and the lost ones with an empty data dir, join as ever: raftvip token create`)
	return nil
}

func addressesOf(n int) string {
	if n == 1 {
		return "1 address"
	}
	return fmt.Sprintf("%d addresses", n)
}

// explainRecovery says what a recovery means, and who is missed since when.
func explainRecovery(w io.Writer, p api.RecoveryPlan, now time.Time) {
	if p.Ended != "" {
		fmt.Fprintf(w, "\n%s takes no part: %s.\nNobody answers who is in that epoch.\n\n", p.Node, p.Ended)
	} else {
		fmt.Fprintf(w, "\ncluster %s has lost its majority: %d of %d voters are needed.\n\n", p.Cluster, p.Voters/2+1, p.Voters)
	}
	fmt.Fprintf(w, "left:  %s\n", strings.Join(p.Survivors, ", "))
	var older []string
	for _, m := range p.Lost {
		since := "not heard since the daemon here was started " + ago(now, p.Started)
		if !m.Heard.IsZero() {
			since = "last heard " + ago(now, m.Heard)
		}
		fmt.Fprintf(w, "gone:  %s at %s, %s\n", m.Name, m.Address, since)
		if m.Older {
			older = append(older, m.Name)
		}
	}
	fmt.Fprintf(w, `
%s begins the cluster anew with those that are left, and owns its %s.
Those that are gone are no members any more. If one comes back with its data it takes
no part, and has to join again.

THIS IS WRONG if they are alive and only cut off from here: they go on answering for the
addresses, and two machines answer at once until they hear of this. Make sure that they
are off.
`, p.Node, addressesOf(len(p.Addresses)))
	if len(older) > 0 {
		fmt.Fprintf(w, "\nwarning: %s may run an older raftvip, which never hears of this: keep it off until it is upgraded\n", strings.Join(older, ", "))
	}
	if len(p.Drained) > 0 {
		fmt.Fprintf(w, "\nwarning: drained, and owns nothing until \"raftvip undrain\": %s\n", strings.Join(p.Drained, ", "))
	}
	fmt.Fprintln(w)
}

func ago(now, at time.Time) string {
	return fmt.Sprintf("%s ago (%s)", now.Sub(at).Round(time.Second), display.Time(at))
}

// confirm has the operator type the names of the survivors.
func confirm(cmd *cobra.Command, survivors []string) error {
	fmt.Fprintf(cmd.ErrOrStderr(), "To go on, type the names of those that are left (%s): ", strings.Join(survivors, " "))
	line, err := bufio.NewReader(io.LimitReader(cmd.InOrStdin(), 4096)).ReadString('\n')
	fmt.Fprintln(cmd.ErrOrStderr())
	typed := strings.FieldsFunc(line, func(r rune) bool { return r == ' ' || r == ',' || r == '\n' || r == '\r' || r == '\t' })
	slices.Sort(typed)
	want := slices.Sorted(slices.Values(survivors))
	if slices.Equal(typed, want) {
		return nil
	}
	if err != nil && line == "" {
		return usageError{fmt.Errorf("recover: nobody confirmed; in a script: --i-know %s", strings.Join(survivors, ","))}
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
		var st api.Status
		err := g.client().Call(ctx, api.PathStatus, struct{}{}, &st)
		switch {
		case err == nil:
			why = ""
			if st.Cluster.Leader == "" || st.Cluster.Epoch == 0 {
				why = "it has no leader yet"
			} else if st.Cluster.Voters < members {
				why = fmt.Sprintf("%d of %d survivors vote yet", st.Cluster.Voters, members)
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
		select {
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return st, api.WithHint(fmt.Errorf("the cluster was begun anew, and after %s %s", recoverWithin, why), `see "raftvip status" and the daemon's log`)
		}
	}
}
