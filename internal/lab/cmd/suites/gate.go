package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// A gate decides whether the commit in a directory may be released.
type gate struct {
	dir   string
	parts []part
	out   io.Writer
}

// run runs the named parts, or those that have not passed on this commit, and prints the report of all.
func (g gate) run(ctx context.Context, names []string, list bool) error {
	parts, err := g.required()
	if err != nil {
		return err
	}
	chosen, err := choose(parts, names)
	if err != nil {
		return err
	}
	if list {
		for _, p := range chosen {
			fmt.Fprintf(g.out, "%s: %s\n", p.name, p.line(p.gate))
		}
		return nil
	}
	s, err := g.open()
	if err != nil {
		return err
	}
	if len(names) == 0 {
		chosen = slices.DeleteFunc(chosen, func(p part) bool { return s.results.passed(p.name) })
	}
	endProgress := s.showProgress()
	err = s.runAll(ctx, chosen)
	endProgress()
	report, due := s.results.report(s.commit, parts)
	fmt.Fprint(g.out, "\n"+report)
	err = errors.Join(err, os.WriteFile(s.path("report.txt"), []byte(report), 0o644))
	if err == nil && len(due) > 0 {
		return fmt.Errorf("commit %s may not be released\nhint: the logs are in %s; to repeat, run: .ci/gate %s", s.commit, s.logs, strings.Join(due, " "))
	}
	return err
}

func (g gate) git(args ...string) (string, error) {
	var problems strings.Builder
	cmd := exec.Command("git", args...)
	cmd.Dir, cmd.Stderr = g.dir, &problems
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("git %s: %w: %s", args[0], err, strings.TrimSpace(problems.String()))
	}
	return strings.TrimSpace(string(out)), nil
}

// required adds the parts that the changes since the previous release ask for.
func (g gate) required() ([]part, error) {
	previous, err := os.ReadFile(filepath.Join(g.dir, "deploy/previous-release"))
	if err != nil {
		return nil, err
	}
	changed, err := g.git("diff", "--name-only", "--no-renames", strings.TrimSpace(string(previous)), "HEAD", "--")
	return inGate(g.parts, strings.Split(changed, "\n")), err
}

// commit fails for a tree that differs from its commit, because the report would then be about other code.
func (g gate) commit() (string, error) {
	changes, err := g.git("status", "--porcelain")
	if err == nil && changes != "" {
		err = fmt.Errorf("the gate tests one commit\nhint: commit or remove these changes:\n%s", changes)
	}
	if err != nil {
		return "", err
	}
	return g.git("rev-parse", "--short=8", "HEAD")
}

// A session runs parts on one commit, and keeps their results beside the logs.
type session struct {
	*runner
	gate   gate
	commit string

	saving  sync.Mutex
	results results
}

func (g gate) open() (*session, error) {
	commit, err := g.commit()
	if err != nil {
		return nil, err
	}
	s := &session{gate: g, commit: commit, results: results{Attempts: make(map[string][]attempt)}, runner: &runner{
		dir: g.dir, logs: filepath.Join("bin/gate", commit), out: g.out,
		env: []string{"RAFTVIP_SEED=1"}, unset: []string{"RAFTVIP_DAY_SEEDS", "RAFTVIP_SITE_CASES", "RAFTVIP_SUITES", "RAFTVIP_BINARY"},
	}}
	text, err := os.ReadFile(s.path("results.json"))
	if errors.Is(err, fs.ErrNotExist) {
		return s, os.MkdirAll(s.path(""), 0o755)
	}
	if err == nil {
		err = json.Unmarshal(text, &s.results)
	}
	return s, err
}

func (s *session) path(name string) string { return filepath.Join(s.dir, s.logs, name) }

func (s *session) runAll(ctx context.Context, parts []part) error {
	for _, lanes := range [][]lane{{alone}, {realTime, virtualTime}, {onChange}} {
		clock, counted := &s.results.Took, time.Now()
		if lanes[0] == onChange {
			clock = &s.results.TookForChanges
		}
		side, ctx := errgroup.WithContext(ctx)
		for _, l := range lanes {
			side.Go(func() error {
				for _, p := range parts {
					if p.lane != l {
						continue
					}
					if err := s.try(ctx, p, clock, &counted); err != nil {
						return err
					}
				}
				return nil
			})
		}
		if err := side.Wait(); err != nil {
			return err
		}
	}
	return nil
}

// try runs a part and saves its result at once, so that a lost machine costs only the parts that run. It adds the time since counted to clock.
func (s *session) try(ctx context.Context, p part, clock *time.Duration, counted *time.Time) error {
	a, err := s.run(ctx, p.name, p.line(p.gate), p.lane == virtualTime)
	if err != nil {
		return err
	}
	s.saving.Lock()
	defer s.saving.Unlock()
	if now, err := s.gate.commit(); err != nil || now != s.commit {
		return errors.Join(fmt.Errorf("the code has changed during %s, so its result does not count", p.name), err)
	}
	s.results.Attempts[p.name] = append(s.results.Attempts[p.name], a)
	*clock, *counted = *clock+time.Since(*counted), time.Now()
	text, err := json.MarshalIndent(s.results, "", "  ")
	if err != nil {
		return err
	}
	return atomicfile.Write(s.path("results.json"), text, 0o644)
}
