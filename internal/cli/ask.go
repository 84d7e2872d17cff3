package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/datafiles"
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
	if errors.Is(err, api.ErrNoDaemon) && g.inNoCluster() {
		return notSetUp{err}
	}
	if errors.Is(err, api.ErrNoDaemon) && g.hasLeft() {
		return api.WithHint(err, leftHint)
	}
	return err
}

const leftHint = "this node has left its cluster; before it creates or joins one, run: raftvip reset"

func (g *globals) hasLeft() bool {
	dir := g.settings().Raft().DataDir
	id, _, _, err := store.PeekDataDir(dir)
	return err == nil && datafiles.HasLeft(dir, id.NodeID)
}

// notSetUp is a missing daemon that would have nothing to run.
type notSetUp struct{ error }

func (n notSetUp) Unwrap() error { return n.error }

// inNoCluster reports whether this machine has neither a node's data nor a file that works without init.
func (g *globals) inNoCluster() bool {
	c, _, err := g.settings().LoadConfig()
	if err != nil || len(c.Raft.Peers) > 0 || slices.ContainsFunc(c.Instances, func(in *config.Instance) bool { return !in.Shared() }) {
		return false
	}
	own, _, err := datafiles.List(c.Raft.DataDir)
	return len(own) == 0 && !errors.Is(err, fs.ErrPermission)
}

// list runs one request and prints its answer, for people through text.
func list[Out any](cmd *cobra.Command, g *globals, path string, in any, text func(io.Writer, Out)) error {
	var out Out
	if err := ask(cmd, g, path, in, &out); err != nil {
		return err
	}
	return g.show(cmd.OutOrStdout(), out, func() { text(cmd.OutOrStdout(), out) })
}

// call is list for an answer that people get as one text, which may be empty.
func call[Out any](cmd *cobra.Command, g *globals, path string, in any, text func(Out) string) error {
	return list(cmd, g, path, in, func(w io.Writer, out Out) {
		if t := text(out); t != "" {
			fmt.Fprintln(w, t)
		}
	})
}

// jsonFlag adds --json to a command that prints data.
func (g *globals) jsonFlag(c *cobra.Command) {
	c.Flags().BoolVar(&g.json, "json", false, "print JSON")
}

// show prints a result: as JSON with --json, and otherwise through text.
func (g *globals) show(w io.Writer, result any, text func()) error {
	if g.json {
		return printJSON(w, result)
	}
	text()
	return nil
}

// printLines prints each line after a prefix.
func printLines(w io.Writer, prefix string, lines []string) {
	for _, line := range lines {
		fmt.Fprintln(w, prefix+line)
	}
}

func printJSON(w io.Writer, v any) error {
	e := json.NewEncoder(w)
	e.SetIndent("", "  ")
	return e.Encode(v)
}

// table prints aligned columns.
func table(w io.Writer, header string, rows [][]string) {
	t := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	fmt.Fprintln(t, header)
	for _, r := range rows {
		cells := make([]string, len(r))
		for i, cell := range r {
			cells[i] = display.Line(cell)
		}
		fmt.Fprintln(t, strings.Join(cells, "\t"))
	}
	t.Flush()
}

// seconds prints a number of seconds as a duration.
func seconds(s float64) string {
	d := time.Duration(s * float64(time.Second))
	switch {
	case d >= 10*time.Second:
		return display.Duration(d.Round(time.Second))
	case d >= time.Second:
		return d.Round(100 * time.Millisecond).String()
	}
	return d.Round(100 * time.Microsecond).String()
}
