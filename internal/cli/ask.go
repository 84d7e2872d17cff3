package cli

import (
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/display"
)

// talkEvery is how often a command that waits says that it does.
const talkEvery = 3 * time.Second

// waiting runs f and says from time to time that it still does.
func waiting(talk io.Writer, f func() error) error {
	done := make(chan error, 1)
	go func() { done <- f() }()
	tick := time.NewTicker(talkEvery)
	defer tick.Stop()
	for start := time.Now(); ; {
		select {
		case err := <-done:
			return err
		case <-tick.C:
			fmt.Fprintf(talk, "still waiting, %s so far ...\n", display.Duration(time.Since(start).Round(time.Second)))
		}
	}
}

// progress prints what a command waits for now. It prints nothing with --json.
func (g *globals) progress(cmd *cobra.Command, step string) {
	if !g.json {
		fmt.Fprintln(cmd.ErrOrStderr(), step, "...")
	}
}

// ask has the daemon answer a request, and says so if that takes long. Where people read
// the answer its moments are in their zone.
func ask(cmd *cobra.Command, g *globals, path string, in, out any) error {
	client := g.client()
	client.Progress = func(step string) { g.progress(cmd, step) }
	err := waiting(cmd.ErrOrStderr(), func() error { return client.Call(cmd.Context(), path, in, out) })
	if err == nil && !g.json {
		display.Each(out, display.LocalizeTimes)
	}
	return err
}

// call runs one request and prints its answer, or a line of text for people.
func call[Out any](cmd *cobra.Command, g *globals, path string, in any, text func(Out) string) error {
	var out Out
	if err := ask(cmd, g, path, in, &out); err != nil {
		return err
	}
	if g.json {
		return printJSON(cmd.OutOrStdout(), out)
	}
	if t := text(out); t != "" {
		fmt.Fprintln(cmd.OutOrStdout(), t)
	}
	return nil
}
