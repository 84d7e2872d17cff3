package hook

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/wait"
)

// A record stores the runs of commands across restarts. It is written without fsync, because a
// power failure also undoes the effects of the commands.
type record struct {
	path string // "" for none
	log  *slog.Logger

	// The file is written in the background, so that no hook and no status waits for the disk.
	writer wait.Background
	failed bool // only the writer uses it

	mu      sync.Mutex
	content recorded
}

// interrupted is the result of a command that an earlier process has not seen end.
const interrupted = "was interrupted when the daemon stopped"

// recorded is the content of the file.
type recorded struct {
	// Reached has, for each subject, the last state whose commands have all run.
	Reached map[string]State `json:"reached"`
	// Runs has the latest run of each command.
	Runs []api.Hook `json:"runs"`
	// Left has, for each subject, the command that the last stop has left running.
	Left map[string]leftover `json:"left,omitempty"`
	// Told is what the last message about the cluster's health has told.
	Told Trouble `json:"told,omitzero"`
}

func (s Subject) key() string { return s.Kind + " " + s.Name }

// openRecord loads the record. An unreadable file is logged and treated as empty.
func openRecord(path string, log *slog.Logger) *record {
	r := &record{path: path, log: log}
	b, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(b, &r.content)
	}
	if err != nil && path != "" && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read the record of hook runs", "error", err)
		r.content = recorded{}
	}
	if r.content.Reached == nil {
		r.content.Reached = make(map[string]State)
	}
	if r.content.Left == nil {
		r.content.Left = make(map[string]leftover)
	}
	for i, run := range r.content.Runs {
		if run.Running {
			run.Running, run.Retry, run.Result = false, false, interrupted
			r.content.Runs[i] = run
		}
	}
	return r
}

// before is the last state of which all commands have run.
func (r *record) before(s Subject) State {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.content.Reached[s.key()]
}

// reached notes that all commands of a state have run. It forgets the runs of hooks that the file no longer has,
// because no later run would replace their failures.
func (r *record) reached(now Present) {
	r.mu.Lock()
	defer r.mu.Unlock()
	inFile, before := now.Hooks.All(), len(r.content.Runs)
	r.content.Runs = slices.DeleteFunc(r.content.Runs, func(run api.Hook) bool {
		kept := slices.ContainsFunc(inFile, func(h *config.Hook) bool { return h.Keyword == run.Hook })
		return run.Kind == now.Kind && run.Name == now.Name && !kept
	})
	if r.content.Reached[now.key()] != now.State || len(r.content.Runs) < before {
		r.content.Reached[now.key()] = now.State
		r.writer.Start(r.write)
	}
}

// ran notes a run, in place of the last one of the same command. The end of an outdated run replaces no later run.
func (r *record) ran(h api.Hook) {
	r.mu.Lock()
	defer r.mu.Unlock()
	same := func(o api.Hook) bool { return o.Kind == h.Kind && o.Name == h.Name && o.Hook == h.Hook }
	if i := slices.IndexFunc(r.content.Runs, same); i < 0 {
		r.content.Runs = append(r.content.Runs, h)
	} else if !h.Outdated || r.content.Runs[i].At.Equal(h.At) {
		r.content.Runs[i] = h
	}
	r.writer.Start(r.write)
}

// outlast is progress.outlast for the running command of a subject.
func (r *record) outlast(s Subject) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.content.Runs {
		if h := &r.content.Runs[i]; h.Retry && h.Kind == s.Kind && h.Name == s.Name {
			h.Retry, h.Result, h.Output = false, "", ""
		}
	}
}

// rename gives the state and the ended runs of a subject its new name, so that a later run replaces them.
func (r *record) rename(s Subject, name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.content.Reached[Subject{s.Kind, name}.key()] = r.content.Reached[s.key()]
	delete(r.content.Reached, s.key())
	r.content.Runs = slices.DeleteFunc(r.content.Runs, func(h api.Hook) bool { return h.Kind == s.Kind && h.Name == name })
	for i, h := range r.content.Runs {
		if h.Kind == s.Kind && h.Name == s.Name && !h.Running {
			r.content.Runs[i].Name = name
		}
	}
	r.writer.Start(r.write)
}

func (r *record) leftover(s Subject) (_ leftover, found bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	left, found := r.content.Left[s.key()]
	return left, found
}

// leave notes a subject's command that goes on without the daemon. nil forgets it.
func (r *record) leave(s Subject, left *leftover) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.content.Left, s.key())
	if left != nil {
		r.content.Left[s.key()] = *left
	}
	r.writer.Start(r.write)
}

func (r *record) told() Trouble {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.content.Told
}

func (r *record) setTold(t Trouble) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.content.Told = t
	r.writer.Start(r.write)
}

// forget removes the run of a hook of the whole node, which the file no longer has.
func (r *record) forget(keyword string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if i := slices.IndexFunc(r.content.Runs, func(run api.Hook) bool { return run.Hook == keyword }); i >= 0 {
		r.content.Runs = slices.Delete(r.content.Runs, i, i+1)
		r.writer.Start(r.write)
	}
}

func (r *record) runs() []api.Hook {
	r.mu.Lock()
	defer r.mu.Unlock()
	runs := slices.Clone(r.content.Runs)
	for i, run := range runs {
		if left, found := r.content.Left[Subject{run.Kind, run.Name}.key()]; found && left.Hook == run.Hook && left.Runs() {
			runs[i].Running = true
		}
	}
	return runs
}

// flush waits briefly for the file to be written.
func (r *record) flush() { _ = r.writer.Wait(time.Second) } // write logs its errors

// write replaces the file.
func (r *record) write() error {
	if r.path == "" {
		return nil
	}
	r.mu.Lock()
	content := recorded{maps.Clone(r.content.Reached), slices.Clone(r.content.Runs), maps.Clone(r.content.Left), r.content.Told}
	r.mu.Unlock()
	b, err := json.MarshalIndent(content, "", "  ")
	if err == nil {
		err = atomicfile.Write(r.path, b, 0o600)
	}
	if err != nil && !r.failed {
		r.log.Warn("cannot write the record of hook runs", "error", fmt.Errorf("write %s: %w", r.path, err))
	}
	r.failed = err != nil
	return err
}

// run runs a command, and records its start and its result under entry. outdated, which may be nil, returns api.Hook.Outdated.
func (r *record) run(ctx context.Context, runner Runner, entry api.Hook, c script.Command, outdated func() bool) (script.Result, time.Duration) {
	begun := time.Now()
	entry.At, entry.Running = begun.Round(0), true
	r.ran(entry)
	result := runner.Run(ctx, c)
	took := time.Since(begun)
	entry.Running, entry.Retry, entry.Took, entry.Outdated = false, false, took.Seconds(), result.Left != nil || outdated != nil && outdated()
	entry.Exited, entry.Status, entry.Result, entry.Output = result.Exited, result.Status, result.Text, lastLine(result.Output)
	r.ran(entry)
	return result, took
}
