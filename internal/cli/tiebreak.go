package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/register"
)

func tiebreakCommand(g *globals) *cobra.Command {
	return parentCommand("tiebreak", "Show or set what decides between two nodes that cannot reach each other", tiebreakShowCommand(g), tiebreakSetCommand(g))
}

func tiebreakShowCommand(g *globals) *cobra.Command {
	c := &cobra.Command{
		Use:   "show",
		Short: "Test the tie-breaker from both nodes, and show who holds the third vote",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return call(cmd, g, api.PathTiebreak, struct{}{}, g.tiebreakBesideStatus(cmd.Context()))
		},
	}
	g.jsonFlag(c)
	return c
}

func tiebreakSetCommand(g *globals) *cobra.Command {
	var hostKey string
	c := &cobra.Command{
		Use:   "set SETTING",
		Short: "Test a tie-breaker from both nodes, and turn it on",
		Long: `Test a tie-breaker from both nodes, turn it on, and say what the pair then survives.
The addresses stay up. If the test fails, nothing changes.

With a register, the pair survives the loss of either node, and at most one node answers:

  ssh://USER@HOST[/DIR]              an account on any third machine
  s3://BUCKET/PREFIX                 S3 or a compatible store
  azure://ACCOUNT/CONTAINER/PREFIX   Azure Blob Storage
  gcs://BUCKET/PREFIX                Google Cloud Storage
  file:///DIR                        an NFS or SMB mount
  exec:NAME                          a command from each node's configuration file

For ssh, the command asks you to confirm the host key, creates a key on each node, and installs
both through your own ssh login. If that fails, it prints one line to run on the server.

Without a register:

  lan [gateway ADDRESS|none]   the gateway and ARP decide; some faults give two owners
  cloud                        the provider's API decides; needs --cloud or fencing provider
  routed                       a silent peer counts as dead, as in VRRP; a split gives two owners
  owner                        survives clean stops and the loss of the standby
  off                          the pair needs both nodes`,
		Args:      cobra.MinimumNArgs(1),
		ValidArgs: []string{"lan", "cloud", "routed", "owner", "off"},
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := config.ParseTiebreak(strings.Join(args, " "))
			if err != nil {
				return usageError{fmt.Errorf("tiebreak: %w", err)}
			}
			if at, _ := register.Parse(t.Register); at.Kind == register.SSH {
				err = sshSetup{cmd, g, at, hostKey}.run()
			} else if hostKey != "" {
				err = usageError{errors.New("tiebreak: --host-key needs an ssh register")}
			}
			if err != nil {
				return err
			}
			return call(cmd, g, api.PathTiebreakSet, api.TiebreakRequest{Setting: t.String()}, g.tiebreakBesideStatus(cmd.Context()))
		},
	}
	c.Flags().StringVar(&hostKey, "host-key", "", "trust the ssh server without asking if its key has this `FINGERPRINT`, such as SHA256:...")
	g.jsonFlag(c)
	return c
}

// printTiebreak writes the lines that status has for a pair.
func printTiebreak(w io.Writer, t *api.Tiebreak, healthy bool) {
	if t == nil {
		return
	}
	setting := tiebreakSetting(t)
	if len(t.Nodes) > 0 {
		setting += ", " + cmp.Or(t.Holder, "neither node") + " holds the third vote"
	}
	fmt.Fprintf(w, "tiebreak  %s\npromise   %s\n", setting, promiseNow(t, healthy))
}

func tiebreakSetting(t *api.Tiebreak) string {
	if t.Setting == "lan" && t.Gateway != "" {
		return "lan (gateway " + t.Gateway + ")"
	}
	return t.Setting
}

// promiseNow states the tie-breaker's promise as a fact only while the pair could keep it.
func promiseNow(t *api.Tiebreak, healthy bool) string {
	coversEitherNode := state.TiebreakMode(t.Mode).StandsIn() || t.Mode == string(state.TiebreakRegister)
	switch {
	case t.Away != nil:
		return t.Away.Name + " is missing, so the pair survives no further loss"
	case coversEitherNode && !healthy:
		return "a healthy pair " + t.Promise
	}
	return t.Promise
}

// tiebreakBesideStatus returns a tiebreakText that promises no more than status does.
func (g *globals) tiebreakBesideStatus(ctx context.Context) func(api.Tiebreak) string {
	return func(t api.Tiebreak) string {
		if !t.Ready {
			return tiebreakText(t, false)
		}
		st, err := awaitHealth(ctx, g, newsWithin)
		if err == nil && st.Health.State != api.Healthy {
			return tiebreakText(t, false) + "\n" + verdictText(st)
		}
		if err != nil { // without a status, the promise keeps its condition
			return tiebreakText(t, false)
		}
		return strings.TrimSuffix(tiebreakText(t, true)+"\n"+unwatchedNote(st), "\n")
	}
}

func tiebreakText(t api.Tiebreak, healthy bool) string {
	var b strings.Builder
	printTiebreak(&b, &t, healthy)
	if !t.Ready && len(t.Problems) == 0 {
		b.WriteString("This cluster is not a pair. The setting applies when it has exactly two nodes.\n")
	}
	for _, n := range t.Nodes {
		switch {
		case n.Fault != "":
			fmt.Fprintf(&b, "test      %s: FAILED\n", n.Name)
		case n.Claim > 0:
			fmt.Fprintf(&b, "test      %s: ok, a claim takes %s\n", n.Name, seconds(n.Claim))
		case n.Tested:
			fmt.Fprintf(&b, "test      %s: ok\n", n.Name)
		}
	}
	for _, p := range t.Problems {
		fmt.Fprintf(&b, "warning: %s\nhint: %s\n", p.What, p.Fix)
	}
	return strings.TrimSuffix(b.String(), "\n")
}

// printRoutedDelivery says how far status can see under tiebreak routed.
func printRoutedDelivery(w io.Writer, st api.Status) {
	if !st.Tiebreak.IsRouted() {
		return
	}
	text := "raftvip cannot see where the network delivers; as with VRRP, both nodes own in a split"
	for _, n := range st.Nodes {
		hasHook := func(g api.Group) bool {
			return slices.ContainsFunc(g.Nodes, func(in api.GroupNode) bool { return in.Name == n.Name && in.Owner && in.HasMasterHook })
		}
		if n.Alive && len(n.MasterHooks) == 0 && slices.ContainsFunc(st.Groups, hasHook) {
			text = "the master hook of " + n.Name + " has ended without a failure; " + text
		}
	}
	fmt.Fprintln(w, "delivery ", wrapValue(text))
}
