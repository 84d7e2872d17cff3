package hook

import (
	"cmp"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/script"
	"slices"
	"time"
)

// slowAfter is how long the commands of a takeover may take before status says that the service may be missing.
const slowAfter = 2 * time.Second

// progress is how far a follower has come with the commands of one state. It delays no command.
type progress struct {
	of      done
	entered time.Time
	// began and ended belong to the last command that has done so. Before that, they are entered.
	began, ended time.Time
	// running is the keyword of the last command that has begun, or "".
	running string
	endless bool // that command may be the service itself
	// tried means that each command has run once, and complete that none will be retried.
	tried, complete bool
	failures        map[string]script.Result // by keyword
	// repeats is a request of RepeatBackup, and repeated means that one was granted.
	repeats  repetition
	repeated bool
	// demoteBy is set while a service that has returned with its role awaits the commands for BACKUP. It is when that wait ends.
	demoteBy time.Time
}

// next returns the progress of a new state. A failure stands while its repetition waits.
func (p progress) next(now Present, at time.Time) progress {
	next := progress{of: done{}.in(now), entered: at, began: at, ended: at, failures: make(map[string]script.Result)}
	if p.of.repeatedBy(now) {
		next.failures = p.failures
	}
	if now.State != Master {
		next.demoteBy = p.demoteBy
	}
	return next
}

// finish notes the end of a pass over the commands of a state. all means that none is due any more.
func (p *progress) finish(state State, all bool) {
	p.tried, p.complete = true, p.complete || all
	if all && state == Backup && p.repeats != repeatAll {
		p.demoteBy = time.Time{}
	}
}

// masterHook describes the commands of a MASTER. It reports false if they have succeeded, or if there are none.
func (p progress) masterHook(now Present, at time.Time) (api.MasterHook, bool) {
	first := cmp.Or(now.Hooks.Master, now.Hooks.Any)
	if now.State != Master || first == nil {
		return api.MasterHook{}, false
	}
	out := api.MasterHook{Name: now.Name, Group: now.OwnedBy, Hook: cmp.Or(p.running, first.Keyword)}
	if _, failed := p.failures[first.Keyword]; !failed && now.Hooks.Any != nil {
		first = now.Hooks.Any
	}
	failure, failed := p.failures[first.Keyword]
	if failed {
		out.Hook, out.Result, out.Output = first.Keyword, failure.Text, display.Clean(lastLine(failure.Output))
	}
	switch {
	case p.complete:
		out.Phase = api.HookFailed
		return out, failed
	case failed:
		out.Phase = api.HookRetrying
	case at.Sub(p.entered) < slowAfter:
		out.Phase = api.HookStarting
	case p.running == "":
		out.Phase = api.HookWaiting
	case !p.endless:
		out.Phase = api.HookRunning
	default:
		out.Phase = api.HookEndless
	}
	return out, true
}

// advance changes the progress, unless a newer state has begun.
func (f *follower) advance(then Present, change func(*progress)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.progress.of.is(then) {
		change(&f.progress)
	}
}

// runningHook names the last command that has begun in the present state.
func (f *follower) runningHook() string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return cmp.Or(f.progress.running, "hook")
}

// begin notes the start of a command, and marks its entry if it is a retry.
func (p *progress) begin(entry *api.Hook) {
	p.running, p.endless, p.began = entry.Hook, false, time.Now()
	if failure, failed := p.failures[entry.Hook]; failed {
		entry.Retry, entry.Result, entry.Output = true, failure.Text, lastLine(failure.Output)
	}
}

// outlast notes that the command may never end. A retry then cannot succeed, so its failure stands no longer.
func (p *progress) outlast() {
	p.endless = true
	delete(p.failures, p.running)
}

func (p *progress) end(keyword string, r script.Result) {
	p.ended = time.Now()
	if r.Exited && r.Status == 0 {
		delete(p.failures, keyword)
	} else {
		p.failures[keyword] = r
	}
}

// MasterHooks lists the subjects that are MASTER, and whose commands for that have not succeeded.
func (h *Hooks) MasterHooks() (all []api.MasterHook) {
	h.mu.Lock()
	defer h.mu.Unlock()
	now := time.Now()
	for _, f := range h.followers {
		f.mu.Lock()
		if hook, pending := f.progress.masterHook(f.now, now); pending {
			all = append(all, hook)
		}
		f.mu.Unlock()
	}
	slices.SortFunc(all, func(a, b api.MasterHook) int { return cmp.Compare(a.Name, b.Name) })
	return all
}
