package cli

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/script"
)

// A checkRun is how one check went that "check-config --run" has run.
type checkRun struct {
	Script string  `json:"script"`
	OK     bool    `json:"ok"`
	Result string  `json:"result"`
	Took   float64 `json:"took_seconds"`
	Output string  `json:"output,omitempty"`
}

// runChecks runs each check that an instance tracks once, all at the same time, as the
// users that they have in the file.
func runChecks(ctx context.Context, c *config.Config) []checkRun {
	used := make(map[string]bool)
	for _, in := range c.Instances {
		for _, t := range in.TrackScripts {
			used[t.Name] = true
		}
	}
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	runner, served := script.NewExecutor(), make(chan struct{})
	go func() { defer close(served); runner.Serve(serving) }()
	defer func() { stop(); <-served }()

	scripts := slices.DeleteFunc(slices.Clone(c.Scripts), func(s *config.Script) bool { return !used[s.Name] })
	runs := make([]checkRun, len(scripts))
	var all sync.WaitGroup
	for i, s := range scripts {
		all.Go(func() {
			begun := time.Now()
			r := runner.Run(ctx, script.Command{Argv: s.Argv, User: s.User, Group: s.Group, Policy: c.Global.ScriptPolicy(), Timeout: s.Timeout})
			runs[i] = checkRun{Script: s.Name, OK: r.Exited && r.Status == 0, Result: r.Text, Took: time.Since(begun).Seconds(), Output: r.Output}
		})
	}
	all.Wait()
	return runs
}

func printRuns(w io.Writer, runs []checkRun) {
	for _, r := range runs {
		fmt.Fprintf(w, "check %s: %s in %s\n", r.Script, r.Result, time.Duration(r.Took*float64(time.Second)).Round(time.Millisecond))
		if r.Output != "" {
			fmt.Fprintln(w, display.Text("    "+r.Output))
		}
	}
}
