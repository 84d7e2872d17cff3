package hook

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file repeats the commands of the current state on an operator's request.

// A request waits for one run of a follower's commands. Its channel, of capacity 1, gets those that have run.
type request chan []api.Hook

// RunAgain runs the commands of the current state once more, and returns their results. Each subject first
// finishes the command that it runs. If ctx ends, the commands that have begun go on.
func (h *Hooks) RunAgain(ctx context.Context, in api.HookRunRequest) (api.HookRunResult, error) {
	if file := h.File(); slices.Equal(in.Names, []string{config.NotifyHealth}) {
		if file.Raft.NotifyHealth == nil {
			return api.HookRunResult{}, state.Refuse(state.CodeNotFound, "add it to the raft block, and reload", "this node's file has no notify_health")
		}
		return api.HookRunResult{Hooks: []api.Hook{h.tellHealth(ctx, file, messageOf(h.Public(h.Status())))}}, nil
	}
	h.mu.Lock()
	followers := maps.Clone(h.followers)
	h.mu.Unlock()
	maps.DeleteFunc(followers, func(s Subject, f *follower) bool {
		return f.present().Last || len(in.Names) > 0 && !slices.Contains(in.Names, s.Name)
	})
	subjects := slices.SortedFunc(maps.Keys(followers), compareSubjects)
	for _, name := range in.Names {
		if !slices.ContainsFunc(subjects, func(s Subject) bool { return s.Name == name }) {
			return api.HookRunResult{}, state.Refuse(state.CodeNotFound, `see "raftvip config show"`, "this node has no instance or sync group named %s", name)
		}
	}
	asked := make(map[Subject]request)
	for s, f := range followers {
		if len(due(done{}, f.present())) > 0 {
			asked[s] = f.ask()
			defer f.withdraw(asked[s])
		}
	}
	out := api.HookRunResult{Hooks: []api.Hook{}}
	for _, s := range subjects {
		if asked[s] == nil {
			continue
		}
		ran, err := followers[s].await(ctx, asked[s])
		if err != nil {
			return out, err
		}
		out.Hooks = append(out.Hooks, ran...)
	}
	return out, nil
}

func (f *follower) ask() request {
	r := make(request, 1)
	f.mu.Lock()
	f.requests = append(f.requests, r)
	f.mu.Unlock()
	wait.Notify(f.wake)
	return r
}

func (f *follower) withdraw(r request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.requests = slices.DeleteFunc(f.requests, func(other request) bool { return other == r })
}

func (f *follower) await(ctx context.Context, r request) ([]api.Hook, error) {
	say := time.NewTicker(time.Second)
	defer say.Stop()
	for {
		select {
		case ran := <-r:
			return ran, nil
		case <-say.C:
			api.Progress(ctx, "waiting for %s of %s", f.runningHook(), f.present().Name)
		case <-f.ended:
			return nil, state.Refuse(state.CodeNotReady, `see "raftvip status"`, "%s has been removed, or the daemon stops", f.present().Name)
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// takeRequests returns the requests that the next run for a state answers. That state is then incomplete again.
func (f *follower) takeRequests(now Present) (taken []request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.requests) == 0 || !f.progress.of.is(now) {
		return nil
	}
	f.progress.complete, f.progress.entered = false, time.Now()
	taken, f.requests = f.requests, nil
	return taken
}

// answer sends the runs of a subject that have begun since a time.
func (f *follower) answer(requests []request, s Subject, since time.Time) {
	for _, r := range requests {
		r <- slices.DeleteFunc(f.record.runs(), func(run api.Hook) bool {
			return Subject{run.Kind, run.Name} != s || run.At.Before(since)
		})
	}
}
