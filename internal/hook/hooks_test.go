package hook

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/wait"
)

// A fakeRunner plays commands: each takes its time, or hangs, and has its status.
type fakeRunner struct {
	play func(command string, run int) (takes time.Duration, status int)

	mu    sync.Mutex
	begin time.Time
	calls []string // when each began, and what it was
	envs  []string
	runs  map[string]int
	live  map[string]bool // by instance
	twice bool
}

// hangs is longer than any timeout.
const hangs = 1000 * time.Hour

func (r *fakeRunner) Run(ctx context.Context, c script.Command) script.Result {
	command := strings.Join(c.Argv, " ")
	env := strings.Join(c.Env, "\n")
	subject, _, _ := strings.Cut(env, "\n")
	r.mu.Lock()
	r.calls = append(r.calls, fmt.Sprintf("%v %s", time.Since(r.begin).Round(time.Millisecond), command))
	r.envs = append(r.envs, env)
	takes, status := r.play(command, r.runs[command])
	r.runs[command]++
	r.twice = r.twice || r.live[subject]
	r.live[subject] = true
	r.mu.Unlock()
	defer func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.live[subject] = false
	}()
	limit := make(<-chan time.Time)
	if c.Timeout > 0 {
		limit = time.After(c.Timeout)
	}
	select {
	case <-time.After(takes):
		return script.Result{Exited: true, Status: status, Text: fmt.Sprint("exited ", status), Output: "one\nlast\n"}
	case <-limit:
		return script.Result{Text: "timed out"}
	case <-ctx.Done():
		return script.Result{Text: "was ended"}
	}
}

// A bench has the hooks of one node, with a state that the test sets.
type bench struct {
	*Hooks
	t        *testing.T
	run      *fakeRunner
	released chan struct{}
	stop     context.CancelFunc
	ended    chan struct{}
	// predecessor is how long the hooks of the previous owner take.
	predecessor time.Duration

	mu   sync.Mutex
	file *config.Config
	now  []Present
}

func notify(argv ...string) *config.Hook { return &config.Hook{Keyword: "notify_x", Argv: argv} }

// hooksOf runs one command for each state, named like it.
func hooksOf(name string) config.Hooks {
	return config.Hooks{
		Master: notify(name, "master"), Backup: notify(name, "backup"), Fault: notify(name, "fault"), Stop: notify(name, "stop"), Deleted: notify(name, "deleted"),
	}
}

// newBench has instance A, with a command for each state that is played as told.
func newBench(t *testing.T, play func(command string, run int) (time.Duration, int), change ...func(*config.Config)) *bench {
	return idleBench(t, play, change...).start()
}

// idleBench is newBench before start.
func idleBench(t *testing.T, play func(command string, run int) (time.Duration, int), change ...func(*config.Config)) *bench {
	file := config.Default("lb1")
	file.Instances = []*config.Instance{{Name: "A", Hooks: hooksOf("A")}}
	for _, c := range change {
		c(file)
	}
	b := &bench{
		t: t, file: file, released: make(chan struct{}), ended: make(chan struct{}),
		run: &fakeRunner{play: play, begin: time.Now(), runs: make(map[string]int), live: make(map[string]bool)},
	}
	b.Hooks = New(Config{
		Log: testutil.Logger(t, "lb1"), Runner: b.run, Started: func() {}, Path: filepath.Join(t.TempDir(), "hooks.json"),
		File:    func() *config.Config { b.mu.Lock(); defer b.mu.Unlock(); return b.file },
		Present: func() []Present { b.mu.Lock(); defer b.mu.Unlock(); return append([]Present(nil), b.now...) },
	})
	b.AwaitRelease = func(ctx context.Context, _ string, _ uint64) { _ = wait.Sleep(ctx, b.predecessor) }
	return b
}

func (b *bench) start() *bench {
	ctx, stop := context.WithCancel(b.t.Context())
	b.stop = stop
	go func() { defer close(b.ended); b.Hooks.Run(ctx, b.released) }()
	return b
}

// is sets what A is, waits until that is seen, and then for d.
func (b *bench) is(s State, term uint64, d time.Duration) {
	b.set(Present{Subject: Subject{Instance, "A"}, State: s, Ownership: Ownership{Term: term}, Priority: 100, OwnedBy: "default", Reason: "a reason"})
	time.Sleep(d)
	synctest.Wait()
}

func (b *bench) set(now ...Present) {
	b.mu.Lock()
	b.now = now
	b.mu.Unlock()
	b.Wake()
	synctest.Wait()
}

func (b *bench) want(calls ...string) {
	b.t.Helper()
	synctest.Wait()
	b.run.mu.Lock()
	defer b.run.mu.Unlock()
	if got, want := strings.Join(b.run.calls, "\n"), strings.Join(calls, "\n"); got != want {
		b.t.Errorf("got\n%s\nwant\n%s", got, want)
	}
	if b.run.twice {
		b.t.Error("two commands of one instance ran at once")
	}
}

// end stops everything as a daemon does that has nothing to hand over.
func (b *bench) end() time.Duration {
	begin := time.Now()
	b.stop()
	close(b.released)
	<-b.ended
	return time.Since(begin)
}

func at(takes time.Duration, status int) func(string, int) (time.Duration, int) {
	return func(string, int) (time.Duration, int) { return takes, status }
}

func TestHooksOfAnInstanceRunInOrder(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(3*time.Second, 0))
		b.is(Backup, 1, time.Second)
		b.is(Master, 2, time.Second)
		b.is(Fault, 2, time.Second) // master was over before its command could begin
		b.is(Unknown, 2, 10*time.Second)
		b.want("0s A backup", "3s A fault")
		b.end()
		b.want("0s A backup", "3s A fault", "13s A stop")
	})
}

func TestOvertakenStateRunsNoHook(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(3*time.Second, 0))
		b.is(Backup, 1, time.Second)
		b.is(Master, 2, 100*time.Millisecond)
		b.is(Backup, 2, 10*time.Second) // as what has run says already
		b.is(Master, 4, 10*time.Second)
		b.is(Master, 6, 10*time.Second) // it was lost in between, which nobody saw
		b.want("0s A backup", "11.1s A master", "21.1s A master")
		b.end()
	})
}

// TestBackupHookRunsBeforeTheFirstMasterHook: also if this node is master before anybody has looked.
func TestBackupHookRunsBeforeTheFirstMasterHook(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(time.Second, 0))
		f := newFollower(b.Hooks)
		for _, s := range []State{Unknown, Backup, Master} {
			f.update(Present{Subject: Subject{Instance, "B"}, State: s, Hooks: hooksOf("B")})
		}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan struct{})
		go func() { defer close(ended); f.follow(ctx, ctx, ctx) }()
		time.Sleep(5 * time.Second)
		b.want("0s B backup", "1s B master")
		cancel()
		<-ended
		b.end()
	})
}

// A command that hangs is ended after its time, and run again as long as its state lasts;
// it keeps the next state's waiting, and nothing else.
func TestHangingHookIsKilledAndRetried(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, func(command string, run int) (time.Duration, int) {
			if command == "A master" && run < 3 {
				return hangs, 0
			}
			return 0, 0
		}, func(c *config.Config) { c.Raft.HookTimeout = time.Minute })
		b.is(Master, 1, 70*time.Second)
		b.want("0s A master", "1m1s A master")
		b.is(Backup, 1, 80*time.Second)
		b.want("0s A master", "1m1s A master", "2m1s A backup")
		b.is(Master, 3, 70*time.Second)
		b.is(Master, 3, time.Hour)
		b.want("0s A master", "1m1s A master", "2m1s A backup", "2m30s A master", "3m31s A master")
		b.end()
	})
}

func TestHookIsRetriedOnlyAfterExitTempFail(t *testing.T) {
	for status, want := range map[int]string{0: "0s A master", 1: "0s A master", exitTempFail: "0s A master\n1s A master\n3s A master\n7s A master"} {
		testutil.Synctest(t, func(t *testing.T) {
			b := newBench(t, at(0, status))
			b.is(Master, 1, 10*time.Second)
			b.want(strings.Split(want, "\n")...)
			if r := b.Runs(); len(r) != 1 || r[0].Status != status || r[0].Output != "last" || !r[0].Exited || r[0].State != "MASTER" || r[0].Name != "A" {
				t.Errorf("%+v", r)
			}
			b.end()
		})
	}
}

// A daemon that stops waits until it has given everything up, ends what still runs after a
// moment, and then runs notify_stop, for no longer than it may take.
func TestShutdownRunsNotifyStopWithinALimit(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(hangs, 0))
		b.is(Master, 1, time.Second)
		b.stop()
		time.Sleep(time.Second)
		b.want("0s A master")
		close(b.released)
		begin := time.Now()
		<-b.ended
		if took := time.Since(begin); took != stopbudget.Hooks {
			t.Errorf("it took %v", took)
		}
		b.want("0s A master", "6s A stop")
	})
}

// startup_script is first, with a time of its own, and shutdown_script last.
func TestStartupScriptRunsFirstAndShutdownScriptLast(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, func(command string, _ int) (time.Duration, int) {
			if command == "start" {
				return hangs, 0
			}
			return 0, 0
		}, func(c *config.Config) {
			c.Startup = config.Once{Hook: notify("start"), Timeout: 3 * time.Second}
			c.Shutdown = config.Once{Hook: notify("finish"), Timeout: 3 * time.Second}
		})
		b.is(Backup, 1, 2*time.Second)
		b.want("0s start")
		time.Sleep(2 * time.Second)
		b.want("0s start", "3s A backup")
		b.end()
		b.Shutdown()
		b.want("0s start", "3s A backup", "4s A stop", "4s finish")
	})
}

func TestReloadNotifiesAddedAndDeletedInstances(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(0, 0))
		b.is(Master, 1, time.Second)
		change := func(f func(*config.Instance)) {
			b.mu.Lock()
			file, in := *b.file, *b.file.Instances[0]
			f(&in)
			file.Instances = []*config.Instance{&in}
			b.file = &file
			b.mu.Unlock()
			b.is(Master, 1, time.Second)
		}
		change(func(in *config.Instance) { in.Hooks.Backup = notify("another") }) // not now
		change(func(in *config.Instance) { in.Hooks.Master = notify("new", "master") })
		b.want("0s A master", "2s new master")
		// Without notify_deleted the end is told as FAULT, as by keepalived.
		b.set()
		time.Sleep(time.Second)
		b.want("0s A master", "2s new master", "3s A fault")
		b.is(Backup, 1, time.Second)
		change(func(in *config.Instance) { in.Hooks.NotifyDeleted = true })
		b.set()
		b.want("0s A master", "2s new master", "3s A fault", "4s another", "5s new master", "6s A deleted")
		if took := b.end(); took != 0 {
			t.Errorf("the end took %v", took)
		}
	})
}

func TestSyncGroupsRunTheirOwnHooks(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(0, 0), func(c *config.Config) {
			c.Instances = append(c.Instances, &config.Instance{Name: "B"})
			c.SyncGroups = []*config.SyncGroup{{Name: "G", Members: []string{"A", "B"}, Hooks: config.Hooks{Any: notify("all")}}}
		})
		in := func(name string, s State) Present { return Present{Subject: Subject{Instance, name}, State: s} }
		b.set(in("A", Backup), in("B", Backup))
		time.Sleep(time.Second)
		b.set(in("A", Master), in("B", Backup))
		time.Sleep(time.Second)
		b.set(in("A", Master), in("B", Master))
		b.run.mu.Lock()
		got := strings.Join(b.run.calls, ", ")
		b.run.mu.Unlock()
		if n := strings.Count(got, "all "); n != 2 || !strings.Contains(got, "0s all GROUP G BACKUP 0") || !strings.Contains(got, "2s all GROUP G MASTER 0") {
			t.Error(got)
		}
		b.end()
	})
}

func TestHookEnvironmentDescribesTheEvent(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(0, 0))
		b.is(Backup, 1, time.Second)
		b.is(Master, 2, time.Second)
		want := "RAFTVIP_INSTANCE=A\nRAFTVIP_GROUP=default\nRAFTVIP_STATE=MASTER\nRAFTVIP_PREVIOUS_STATE=BACKUP\nRAFTVIP_TERM=2\nRAFTVIP_PRIORITY=100\nRAFTVIP_REASON=a reason\nRAFTVIP_ADDRESSES="
		if got := b.run.envs[1]; got != want {
			t.Errorf("%s", got)
		}
		b.end()
	})
}

// After a crash the command of the present state runs again, and learns which one had run
// before.
func TestHookRunsAgainAfterACrash(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, at(0, 0))
		b.is(Master, 1, time.Second)
		kept, err := os.ReadFile(b.Path)
		if err != nil {
			t.Fatal(err)
		}
		b.end()
		if err := os.WriteFile(b.Path, kept, 0o600); err != nil {
			t.Fatal(err)
		}
		r := openRecord(b.Path, testutil.Logger(t, "lb1"))
		if got := r.before(Subject{Instance, "A"}); got != Master || len(r.runs()) != 1 {
			t.Errorf("%s, %+v", got, r.runs())
		}
		for _, damaged := range []string{"", "{", `{"reached": 7}`, `null`} {
			if err := os.WriteFile(b.Path, []byte(damaged), 0o600); err != nil {
				t.Fatal(err)
			}
			r := openRecord(b.Path, testutil.Logger(t, "lb1"))
			r.ran(api.Hook{Hook: "x"})
			r.reached(Present{State: Backup})
			r.flush()
		}
	})
}
