package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// tourPoll is how often a tour asks whether the address has arrived.
const tourPoll = 200 * time.Millisecond

func announceTestCommand(g *globals) *cobra.Command {
	t := tour{g: g}
	c := &cobra.Command{
		Use:   "test ADDRESS",
		Short: "Move a spare address to each node and back through the real provider",
		Long: `Move ADDRESS to each node in turn and back, and wait each time until its announcers have
delivered it. Each move is printed with its time, or with the reason for its failure,
such as a missing permission. The exit code is 1 if a node could not take the address.

ADDRESS must have an announce line in every node's file. Its whole ownership group moves,
so a group with other addresses needs --force.`,
		Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if t.address, err = netip.ParseAddr(args[0]); err != nil {
				return usageError{api.WithHint(fmt.Errorf("%q is not an IP address", args[0]), "raftvip announce status lists the addresses")}
			}
			if t.timeout <= 0 {
				return usageError{errors.New("--timeout must be more than 0")}
			}
			t.cmd = cmd
			return t.run(cmd.Context())
		},
	}
	c.Flags().BoolVar(&t.force, "force", false, "proceed even if other addresses move too, and are interrupted")
	c.Flags().DurationVar(&t.timeout, "timeout", 5*time.Minute, "how long each move may take")
	g.jsonFlag(c)
	return c
}

// A tour takes an address to each node. It only asks for transfers, so the lease covers each move.
type tour struct {
	g       *globals
	cmd     *cobra.Command
	address netip.Addr
	force   bool
	timeout time.Duration
	group   string
}

// A tourStep is the move to one node.
type tourStep struct {
	Node       string          `json:"node"`
	HandOver   float64         `json:"hand_over_seconds"`
	Announcers []api.Announcer `json:"announcers,omitempty"`
	Error      string          `json:"error,omitempty"`
}

func (s tourStep) String() string {
	if s.Error != "" {
		return display.Line(s.Node + ": FAILED: " + s.Error)
	}
	text := s.Node + ": handing over took " + seconds(s.HandOver)
	if s.HandOver == 0 {
		text = s.Node + ": was already the owner"
	}
	for _, a := range s.Announcers {
		if text += fmt.Sprintf("; %s delivered the address in %s", a.Announcer, seconds(a.Took)); !a.Changed {
			text += " without a change, so its permission to write is not proven"
		}
	}
	return text
}

func (t *tour) run(ctx context.Context) error {
	st, err := t.g.status(ctx)
	if err != nil {
		return err
	}
	stops, err := t.plan(st)
	if err != nil {
		return err
	}
	var steps []tourStep
	var failed error
	for i, node := range stops {
		t.g.progress(t.cmd, fmt.Sprintf("move %d of %d: %s to %s", i+1, len(stops), t.address, node))
		step := tourStep{Node: node}
		if err := waiting(t.cmd.ErrOrStderr(), func() error { return t.visit(ctx, &step, i == len(stops)-1) }); err != nil {
			step.Error, failed = err.Error(), quietError{exitError}
		}
		if ctx.Err() != nil {
			return api.WithHint(errors.New("the test was interrupted"), fmt.Sprintf("to move the address back: raftvip transfer --group %s %s", t.group, stops[len(stops)-1]))
		}
		if steps = append(steps, step); !t.g.json {
			fmt.Fprintln(t.cmd.OutOrStdout(), step)
		}
	}
	if t.g.json {
		return cmp.Or(printJSON(t.cmd.OutOrStdout(), steps), failed)
	}
	return failed
}

// plan finds the address's group, and returns the nodes to visit. The last is the present owner.
func (t *tour) plan(st api.Status) (stops []string, err error) {
	i := slices.IndexFunc(st.Groups, func(g api.Group) bool {
		return slices.ContainsFunc(g.Addresses, func(a api.Address) bool { return a.Prefix.Addr() == t.address })
	})
	if i < 0 || !slices.ContainsFunc(st.Nodes, func(n api.Node) bool { return len(t.announcers(n)) > 0 }) {
		return nil, api.WithHint(fmt.Errorf("%s has no announcer other than ARP", t.address), "give it an announce line in every node's file, and reload")
	}
	group := st.Groups[i]
	t.group = group.Name
	for _, n := range st.Nodes {
		if n.Role != "witness" && n.Name != group.Owner {
			stops = append(stops, n.Name)
		}
	}
	switch {
	case len(group.Addresses) > 1 && !t.force:
		return nil, api.WithHint(fmt.Errorf("all %d addresses of group %s would move, not only %s", len(group.Addresses), group.Name, t.address),
			`give the address its own instance under "ownership separate", or add --force`)
	case group.Owner == "" || len(stops) == 0:
		return nil, api.WithHint(errors.New("the test needs an owner and another node that can own"), `see "raftvip status"`)
	}
	return append(stops, group.Owner), nil
}

// visit moves the group to a node, and waits for its announcers. Back home a better node may preempt.
func (t *tour) visit(ctx context.Context, step *tourStep, home bool) error {
	ctx, cancel := context.WithTimeout(ctx, t.timeout)
	defer cancel()
	before, err := t.node(ctx, step.Node)
	if err != nil {
		return err
	}
	if err := tourObstacle(t.announcers(before)); err != nil && !home {
		return err
	}
	var moved api.TransferResult
	request := api.TransferRequest{Group: t.group, Node: step.Node, Reason: cause.AnnounceTest.Text(), Preemptible: home}
	if err := t.g.client().Call(ctx, api.PathTransfer, request, &moved); err != nil {
		return err
	}
	if moved.From == moved.To {
		before = api.Node{} // the group came by itself, after a failure elsewhere, or has never left
	} else {
		step.HandOver = moved.Took
	}
	for pending := "the node has not reported the move"; ; time.Sleep(tourPoll) {
		now, err := t.node(ctx, step.Node)
		if ctx.Err() != nil {
			return fmt.Errorf("not delivered within %s: %s", display.Duration(t.timeout), pending)
		}
		if err != nil {
			return err
		}
		step.Announcers = t.announcers(now)
		if arrived(t.announcers(before), step.Announcers) {
			return nil
		}
		for _, a := range step.Announcers {
			if pending = cmp.Or(a.Error, pending); a.Wanted && message.Class(a.Class).Lasting() {
				return fmt.Errorf("%s: %s", a.Announcer, a.Error)
			}
		}
		// A node that fails may lose the group between two of its reports.
		worse := now.Missing > before.Missing || before.Eligible && !now.Eligible
		if worse && !slices.EqualFunc(t.announcers(before), step.Announcers, func(a, b api.Announcer) bool { return maps.Equal(a.Errors, b.Errors) }) {
			return errors.New(cmp.Or(now.MissingWhy, now.Why))
		}
	}
}

// tourObstacle returns why a node's announcers should not be tried.
func tourObstacle(all []api.Announcer) error {
	if len(all) == 0 {
		return errors.New("the node reports no announcer for the address; it is down, or its file lacks the announce line")
	}
	for _, a := range all {
		if a.Unready != "" {
			return fmt.Errorf("%s is not ready: %s", a.Announcer, a.Unready)
		}
	}
	return nil
}

// arrived reports whether each announcer has completed a move since before.
func arrived(before, now []api.Announcer) bool {
	return len(now) > 0 && !slices.ContainsFunc(now, func(a api.Announcer) bool {
		return !a.Wanted || !a.Here || slices.ContainsFunc(before, func(b api.Announcer) bool { return b.Ensured.Equal(a.Ensured) })
	})
}

func (t *tour) announcers(n api.Node) []api.Announcer {
	return slices.DeleteFunc(slices.Clone(n.Announcers), func(a api.Announcer) bool { return !slices.Contains(a.Addresses, t.address) })
}

func (t *tour) node(ctx context.Context, name string) (api.Node, error) {
	st, err := t.g.status(ctx)
	if i := slices.IndexFunc(st.Nodes, func(n api.Node) bool { return n.Name == name }); i >= 0 {
		return st.Nodes[i], err
	}
	return api.Node{}, cmp.Or(err, errors.New("the node has left the cluster"))
}
