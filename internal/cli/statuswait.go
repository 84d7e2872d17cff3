package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

// readyPoll is the interval at which status --wait asks the daemon.
const readyPoll = 100 * time.Millisecond

// awaitReady is status --wait. It returns the first status at which another node may be restarted.
func awaitReady(cmd *cobra.Command, g *globals, limit time.Duration, allowIneligible bool) (api.Status, error) {
	ctx, cancel := context.WithTimeout(cmd.Context(), limit)
	defer cancel()
	awaited, hint := "the daemon has not answered", ""
	var said time.Time
	for ctx.Err() == nil {
		st, err := g.status(ctx)
		before := awaited
		hint = `see "raftvip status"`
		switch {
		case errors.Is(err, fs.ErrPermission):
			return st, err
		case err == nil:
			if awaited = verdict.Awaited(st, allowIneligible); awaited == "" {
				return st, nil
			}
			if verdict.Awaited(st, true) == "" {
				hint += "; if this node cannot own on purpose, add --allow-ineligible"
			}
		case ctx.Err() == nil:
			awaited = display.Line(err.Error())
		}
		if since := time.Since(said); since >= talkEvery || awaited != before && since >= time.Second {
			g.progress(cmd, "waiting, because "+awaited)
			said = time.Now()
		}
		_ = wait.Sleep(ctx, readyPoll) // the loop tests ctx
	}
	if err := cmd.Context().Err(); err != nil {
		return api.Status{}, err
	}
	return api.Status{}, api.WithHint(fmt.Errorf("do not restart another node: after %s, %s", display.Duration(limit), awaited), hint)
}
