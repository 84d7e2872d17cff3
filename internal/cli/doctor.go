package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/daemon"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/node/datafiles"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server/diagnose"
)

// exitNotExamined is the exit code of a doctor that could not run.
const exitNotExamined = 2

func doctorCommand(g *globals) *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use:   "doctor [MEMBER]...",
		Short: "Diagnose the nodes and the network, and find out which transport works",
		Long: `Make every member check itself and probe its paths to the other members: TCP, MTU,
clocks, multicast, protocol 112, firewall rules, kernel settings, guard and disk. The
last line says which transport works: multicast VRRP, only unicast VRRP, or only TCP.
raftvip itself needs only TCP. A few packets are sent to the members and to the VRRP
multicast groups; nothing is changed.

Without a running daemon, doctor checks only this node and its TCP connections to the
members that it knows. Before a join, name the members to test as HOST or HOST:PORT.

The exit code is 0 if no check failed (warnings do not count), 1 if a check failed,
and 2 if doctor could not run.`,
		Args: cobra.MaximumNArgs(doctor.MaxNodes),
		RunE: func(cmd *cobra.Command, members []string) error {
			r, err := examine(cmd.Context(), cmd.ErrOrStderr(), g, members)
			if err != nil {
				report(err)
				return quietError{exitNotExamined}
			}
			if err := printReport(cmd.OutOrStdout(), r, g.json, all); err != nil {
				return err
			}
			if r.Count(doctor.Fail) > 0 {
				return quietError{exitError}
			}
			return nil
		},
	}
	g.jsonFlag(c)
	c.Flags().BoolVarP(&all, "all", "a", false, "also show the checks that passed")
	return c
}

// examine asks the daemon, or looks alone where there is none that answers.
func examine(ctx context.Context, talk io.Writer, g *globals, members []string) (doctor.Report, error) {
	fmt.Fprintln(talk, "asking the daemon to examine all members; this takes a few seconds ...")
	var r doctor.Report
	var st api.Status
	alone := false
	err := waiting(talk, func() (err error) {
		// A daemon that is frozen is found out sooner by what it could answer at once.
		st, err = g.status(ctx)
		if err != nil {
			return err
		}
		alone = st.Cluster.ID == "" || len(members) > 0
		if alone {
			return nil
		}
		client := g.client()
		client.Progress = func(step string) { fmt.Fprintln(talk, step, "...") }
		return client.Call(ctx, api.PathDoctor, struct{}{}, &r)
	})
	finding := doctor.Finding{Check: doctor.CheckDaemon, Result: doctor.Warn}
	switch {
	case alone && st.Cluster.ID != "":
		finding.Result, finding.Seen = doctor.OK, "members were named, so only this node and its connections were checked"
	case alone && !st.Standalone:
		finding.Seen, finding.Do = "the daemon cannot start yet: "+st.Phase, "run raftvip init or raftvip join; raftvip doctor MEMBER tests the connection to a member first"
		if !verdict.NoIdentity.In(st.Problems) {
			finding.Result, finding.Do = doctor.Fail, "fix the cause; the daemon retries by itself"
		} else if hint := migrateHint(); hint != "" {
			finding.Do = hint
		}
	case alone:
		finding.Result, finding.Seen = doctor.OK, "the daemon has no cluster because every instance is vrrp only; there are no other members to check"
	case errors.Is(err, fs.ErrPermission):
		return r, api.WithHint(err, api.HintNoAccess+"; doctor needs access to the daemon's control socket")
	case errors.Is(err, api.ErrNoDaemon):
		finding.Seen = "no daemon is running here: only this node and its connections to the others were checked"
		finding.Do = "start it (systemctl enable --now raftvip, or raftvip run) and run doctor again"
		finding = withDamage(finding, g.settings().Raft().DataDir)
	case errors.Is(err, api.ErrNoAnswer):
		finding.Result, finding.Seen = doctor.Fail, "the daemon does not answer: only this node and its connections to the others were checked"
		finding.Do = "the daemon is frozen or short of CPU; check it with ps, or restart it"
	default:
		return r, err
	}
	if !alone {
		fmt.Fprintln(talk, "no daemon answers; checking only this node ...")
	}
	err = waiting(talk, func() (err error) {
		r, err = examineAlone(ctx, g.settings(), members, finding)
		return err
	})
	if errors.Is(err, store.ErrDamaged) && finding.Result == doctor.Fail { // all other checks need the node's identity
		r, err = doctor.Report{API: api.Version, Members: []string{}, Transport: doctor.TransportUnknown}, nil
		r.Add(finding)
	}
	if alone && st.Phase == "" {
		diagnose.AddProblems(&r, st)
	}
	return r, err
}

// withDamage replaces the finding about a stopped daemon if its data directory is damaged.
func withDamage(f doctor.Finding, dataDir string) doctor.Finding {
	switch damage, err := datafiles.Examine(dataDir); {
	case damage != nil:
		f.Result, f.Seen, f.Do = doctor.Fail, "the daemon cannot start: "+damage.Error(), api.HintOf(daemon.DamageHint(damage))
	case err != nil:
		f.Seen += "; the data directory was not checked: " + err.Error()
	}
	return f
}

// examineAlone looks at what can be seen without a daemon. finding says what is wrong with
// the daemon.
func examineAlone(ctx context.Context, s configfile.Settings, members []string, finding doctor.Finding) (doctor.Report, error) {
	c, _, err := s.LoadConfig()
	if err != nil {
		return doctor.Report{}, err
	}
	for _, m := range members {
		c.Raft.Peers = append(c.Raft.Peers, advertise.WithPort(m))
	}
	// Without an address that others could use there is still much to look at.
	reachedAt := func(id store.Identity, peers []string) string {
		address, _ := advertise.Address(advertise.Linux{}, id, c, peers, placement.FileAddresses(c))
		return address
	}
	return diagnose.Alone(ctx, c, reachedAt, finding)
}

// printReport prints the findings, failures first, each advice once, and the verdict
// as the last line.
func printReport(w io.Writer, r doctor.Report, asJSON, all bool) error {
	display.Value(&r) // facts are other nodes' words
	if asJSON {
		return printJSON(w, r)
	}
	display.Each(&r, display.LocalizeTimes)
	if r.Health != "" {
		fmt.Fprintf(w, "%s\n\n", r.Health)
	}
	var rows [][]string
	var advice []string
	for _, result := range []doctor.Result{doctor.Fail, doctor.Warn, doctor.OK} {
		for _, f := range r.Findings {
			isOffer := (f.Check == doctor.CheckPort || f.Check == doctor.CheckService) && f.Do != ""
			shown := all || result != doctor.OK || isOffer
			if f.Result != result || !shown {
				continue
			}
			where := dash(f.Node)
			if f.Peer != "" {
				where += " -> " + f.Peer
			}
			seen := f.Seen
			if f.Do != "" {
				n := slices.Index(advice, f.Do)
				if n < 0 {
					n, advice = len(advice), append(advice, f.Do)
				}
				seen += fmt.Sprintf(" [%d]", n+1)
			}
			rows = append(rows, []string{string(f.Result), string(f.Check), where, dash(f.Interface), seen})
		}
	}
	if len(rows) > 0 {
		table(w, "RESULT\tCHECK\tNODE\tINTERFACE\tSEEN", rows)
		fmt.Fprintln(w)
	}
	for i, text := range advice {
		fmt.Fprintf(w, "[%d] %s\n", i+1, text)
	}
	display.PrintManualNote(w, advice...)
	if len(advice) > 0 {
		fmt.Fprintln(w)
	}
	hidden := ""
	if r.Count(doctor.OK) > 0 && !all {
		hidden = " (shown with --all)"
	}
	fmt.Fprintf(w, "%s, %s, %d ok%s\n", display.Count(r.Count(doctor.Fail), "failure"), display.Count(r.Count(doctor.Warn), "warning"), r.Count(doctor.OK), hidden)
	fmt.Fprintln(w, r.Verdict)
	return nil
}

// examineHostCommand is what a daemon starts for its part in doctor.
func examineHostCommand() *cobra.Command {
	return &cobra.Command{
		Use: doctor.ChildCommand, Short: "Examine this machine on behalf of a daemon", Args: cobra.NoArgs, Hidden: true,
		RunE: func(cmd *cobra.Command, _ []string) error { return doctor.RunChild(cmd.InOrStdin(), cmd.OutOrStdout()) },
	}
}
