package cli

import (
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/wait"
)

// stopPoll is the interval at which the stop of a service asks the daemon.
const stopPoll = 10 * time.Millisecond

// longPoll replaces stopPoll while connections drain, or another node restarts.
const longPoll = 50 * time.Millisecond

func serviceCommand(g *globals) *cobra.Command {
	return parentCommand("service", "Make the addresses follow a systemd service",
		serviceListCommand(g),
		trackCommand(g, "track SERVICE", "Keep the addresses on a node where this service is up", true),
		trackCommand(g, "untrack SERVICE", "Stop tracking a service", false),
		acceptClosedCommand(g),
		&cobra.Command{
			Use: "await-move SERVICE", Short: "Wait until a service of this node may stop", Args: cobra.ExactArgs(1), Hidden: true,
			Run: func(cmd *cobra.Command, args []string) {
				awaitMove(cmd.Context(), g.client(), args[0], cmd.ErrOrStderr())
			},
		})
}

func trackCommand(g *globals, use, short string, tracked bool) *cobra.Command {
	request := api.TrackRequest{Tracked: tracked}
	c := &cobra.Command{
		Use: use, Short: short, Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Service = strings.TrimSuffix(args[0], ".service")
			_, err := config.ParseService(args[0])
			if !tracked { // an older version also tracked other types of units
				err = state.CheckService(request.Service)
			}
			if err != nil {
				return usageError{err}
			}
			return list(cmd, g, api.PathTrack, request, doneWithWarnings(cmd))
		},
	}
	if tracked {
		c.Flags().BoolVar(&request.Force, "force", false, "track the service even if no node has it yet")
	}
	g.jsonFlag(c)
	return c
}

func acceptClosedCommand(g *globals) *cobra.Command {
	c := &cobra.Command{
		Use: "accept-closed PORT", Short: "End the alarm about a port that you have closed to the other nodes", Args: cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			port, err := strconv.ParseUint(args[0], 10, 16)
			if err != nil || port == 0 {
				return usageError{fmt.Errorf("port %q: must be a number from 1 to 65535", args[0])}
			}
			return list(cmd, g, api.PathAcceptClosed, api.AcceptClosedRequest{Port: uint16(port)}, doneWithWarnings(cmd))
		},
	}
	g.jsonFlag(c)
	return c
}

func doneWithWarnings(cmd *cobra.Command) func(io.Writer, api.Done) {
	return func(w io.Writer, d api.Done) {
		fmt.Fprintln(w, d.Message)
		printLines(cmd.ErrOrStderr(), "warning: ", d.Warnings)
	}
}

// A caller is an *api.Client.
type caller interface {
	Call(ctx context.Context, path string, in, out any) error
}

// awaitMove holds up the stop of a service until it is this node's turn, the node has handed over, a cloud provider has
// followed, and the connections have drained. It never fails, because the service must stop in any case.
func awaitMove(ctx context.Context, daemon caller, name string, talk io.Writer) {
	began, turnCame, told := time.Now(), time.Now(), make(map[string]bool)
	tell := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); !told[text] {
			told[text] = true
			fmt.Fprintln(talk, text)
		}
	}
	for ctx.Err() == nil {
		var stop api.ServiceStop
		bounded, cancel := context.WithTimeout(ctx, stopbudget.ServiceMove)
		err := daemon.Call(bounded, api.PathServiceStop, api.ServiceStopRequest{Service: name}, &stop)
		cancel()
		pause := stopPoll
		switch waited := time.Since(began); {
		case err != nil:
			tell("%s stops without a hand-over: %v", name, err)
			return
		case stop.After != "" && waited < stopbudget.Drain:
			tell("waiting up to %s until %s has restarted %s", stopbudget.Drain, stop.After, name)
			turnCame, pause = time.Now(), longPoll
		case stop.Moving && time.Since(turnCame) >= stopbudget.ServiceMove:
			tell("%s stops, although the addresses have not moved within %s", name, stopbudget.ServiceMove)
			return
		case stop.Delivering && waited < stopbudget.Provider:
			tell("waiting up to %s until the cloud provider confirms the move", stopbudget.Provider)
		case !stop.Moving && (!stop.Draining || waited >= stopbudget.Drain):
			return
		case !stop.Moving && stop.Connections > 0:
			tell("waiting up to %s for the connections of %s to drain", stopbudget.Drain, name)
			pause = longPoll
		}
		if stop.Reload.Outcome != "" {
			tell("%s", stop.Reload.Text("raftvip"))
		}
		_ = wait.Sleep(ctx, pause) // the loop tests ctx
	}
}
