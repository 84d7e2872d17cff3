package cli

import (
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
)

// groupFlag is for commands that are about one ownership group.
func groupFlag(c *cobra.Command, group *string) {
	c.Flags().StringVarP(group, "group", "g", "", "the ownership `GROUP`, if there are several (ownership separate)")
}

func transferCommand(g *globals) *cobra.Command {
	var in api.TransferRequest
	c := &cobra.Command{
		Use:   "transfer [NODE]",
		Short: "Move the addresses to the given node, or to the best other node",
		Long: `Move the addresses to NODE, or to the best other node. They stay there until a check
fails on that node or until the next move, even if another node has a higher priority.
With "ownership separate" each group has its own owner; choose the group with --group.`,
		Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 {
				in.Node = args[0]
			}
			return list(cmd, g, api.PathTransfer, in, func(w io.Writer, r api.TransferResult) {
				doneWithWarnings(cmd)(w, api.Done{Message: transferText(r), Warnings: r.Warnings})
			})
		},
	}
	drainLimitFlag(c, &in.DrainConnections)
	groupFlag(c, &in.Group)
	g.jsonFlag(c)
	return c
}

func transferText(r api.TransferResult) string {
	switch {
	case r.From == r.To:
		return r.To + " is already the owner; nothing was moved"
	case r.Unconfirmed:
		return r.To + " is now the owner\n" + api.UnconfirmedMove
	}
	return fmt.Sprintf("moved from %s to %s; handing over took %s", r.From, r.To, seconds(r.Took))
}

func drillCommand(g *globals) *cobra.Command {
	var in api.DrillRequest
	c := &cobra.Command{
		Use:   "drill",
		Short: "Move the addresses to the best other node and back, and measure the gap",
		Long: `Move the addresses to the best other node and back. Meanwhile a third node probes the
first address every millisecond. Without a third node, the old owner of each move does
that. The gaps are printed and recorded in the history.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			err := call(cmd, g, api.PathDrill, in, func(r api.DrillResult) string {
				if len(r.Moves) > 0 && r.Moves[0].From == r.Observer {
					r.Observer = "the old owner of each move"
				}
				lines := []string{fmt.Sprintf("%s, watched from %s:", r.Address, r.Observer)}
				for _, m := range r.Moves {
					lines = append(lines, fmt.Sprintf("%s -> %s: gap %s", m.From, m.To, seconds(m.Gap)))
				}
				if slices.ContainsFunc(r.Moves, func(m api.DrillLeg) bool { return m.Unprobed }) {
					lines = append(lines, "not verified: the probes got no replies, as behind port security, so the nodes have timed themselves",
						"hint: the network may need longer to follow; measure from a client")
				}
				return strings.Join(lines, "\n")
			})
			if err == nil {
				warnBehindTheAddress(cmd, g)
			}
			return err
		},
	}
	groupFlag(c, &in.Group)
	g.jsonFlag(c)
	return c
}

// warnBehindTheAddress keeps a short gap from reading as a working failover: a drill probes only the address.
func warnBehindTheAddress(cmd *cobra.Command, g *globals) {
	st, err := g.status(cmd.Context())
	if err != nil {
		fmt.Fprintln(cmd.ErrOrStderr(), "warning: the state of the services is unknown:", err)
	}
	for _, p := range st.Problems {
		if verdict.BehindTheAddress(p) {
			fmt.Fprintln(cmd.ErrOrStderr(), "warning:", p)
		}
	}
}

// nodeOrSelf is the name of the node named, or of the one whose daemon is asked.
func nodeOrSelf(cmd *cobra.Command, g *globals, args []string) (string, error) {
	if len(args) == 1 {
		return args[0], nil
	}
	var st api.Status
	if err := ask(cmd, g, api.PathStatus, struct{}{}, &st); err != nil {
		return "", err
	}
	return st.Node.Name, nil
}

func drainCommand(g *globals) *cobra.Command {
	return setDrain(g, true, "drain [NODE]", "Move the addresses away from a node, and stop it from owning any")
}

func undrainCommand(g *globals) *cobra.Command {
	return setDrain(g, false, "undrain [NODE]", "Allow a drained node to own addresses again")
}

// forceSilence is the flag of commands that may leave nobody who answers.
func forceSilence(c *cobra.Command, force *bool) {
	c.Flags().BoolVar(force, "force", false, "proceed even if no eligible node remains, so that no node serves the addresses")
}

func setDrain(g *globals, drained bool, use, short string) *cobra.Command {
	in := api.DrainRequest{Drained: drained}
	var waits bool
	c := &cobra.Command{
		Use: use, Short: short, Args: cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			node, err := nodeOrSelf(cmd, g, args)
			if err != nil {
				return err
			}
			in.Node = node
			if drained {
				where := ""
				if in.Group != "" {
					where = " in group " + in.Group
				}
				g.progress(cmd, "draining "+node+" and waiting until it owns nothing"+where)
			}
			if waits {
				return drainAndWait(cmd, g, in)
			}
			return list(cmd, g, api.PathDrain, in, doneWithWarnings(cmd))
		},
	}
	c.Flags().StringVarP(&in.Group, "group", "g", "", "only in this ownership `GROUP` (ownership separate)")
	if drained {
		forceSilence(c, &in.Force)
		drainLimitFlag(c, &in.DrainConnections)
		c.Flags().BoolVar(&waits, "wait", false, "return only when the node's connections have finished or are reset, and under tiebreak routed when the new owner's master hook has ended")
	}
	g.jsonFlag(c)
	return c
}
