package hook

import (
	"context"
	"errors"
	"os/exec"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/testutil"
)

// A leavingRunner counts the commands that a stop kills. It reports left for those that it leaves running.
type leavingRunner struct {
	Runner
	left   *script.Leftover
	killed atomic.Int32
}

func (r *leavingRunner) Run(ctx context.Context, c script.Command) script.Result {
	result := r.Runner.Run(ctx, c)
	if c.Outlives && errors.Is(context.Cause(ctx), script.ErrLeave) {
		result.Left = r.left
	} else if !result.Exited {
		r.killed.Add(1)
	}
	return result
}

func slowStop(takes time.Duration) func(string, int) (time.Duration, int) {
	return func(command string, _ int) (time.Duration, int) {
		if command == "A stop" {
			return takes, 0
		}
		return 0, 0
	}
}

func TestStopKillsNoCommandForStop(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		disk                           bool
		takes, timeout, script, within time.Duration
		killed                         int32
	}{
		"a quick command":          {takes: 3 * s, within: 3 * s},
		"a slow one":               {takes: 18 * s, within: 12 * s},
		"with a disk":              {disk: true, takes: 18 * s, within: 18 * s},
		"an endless one":           {disk: true, takes: hangs, within: 54500 * time.Millisecond},
		"before a shutdown_script": {disk: true, takes: hangs, script: 10 * s, within: 44500 * time.Millisecond},
		"hook_timeout":             {disk: true, takes: hangs, timeout: 5 * s, within: 5 * s, killed: 1},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Synctest(t, func(t *testing.T) {
				b := idleBench(t, slowStop(c.takes), func(file *config.Config) {
					if file.Raft.HookTimeout = c.timeout; c.script > 0 {
						file.Shutdown = config.Once{Hook: notify("finish"), Timeout: c.script}
					}
				})
				runner := &leavingRunner{Runner: b.run}
				if b.Runner = runner; c.disk {
					b.Disks = func(string) []string { return []string{"/srv"} }
				}
				b.start().is(Master, 1, s)
				if took, killed := b.end(), runner.killed.Load(); took != c.within || killed != c.killed {
					t.Errorf("the stop took %v and killed %d commands, want %v and %d", took, killed, c.within, c.killed)
				}
			})
		})
	}
}

func TestNextDaemonWaitsForACommandThatWasLeftRunning(t *testing.T) {
	// The command has run for 12 s when the next daemon starts.
	for name, c := range map[string]struct {
		ends, killed bool
		timeout      time.Duration
		want         string
	}{
		"it ends":      {ends: true, want: "5.1s A backup"},
		"it hangs":     {want: "48s A backup"},
		"hook_timeout": {timeout: 20 * time.Second, killed: true, want: "10s A backup"},
	} {
		process := exec.Command("sh", "-c", "trap '' TERM; echo; exec cat")
		process.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		stdin, err := process.StdinPipe()
		testutil.Must(t, err)
		stdout, err := process.StdoutPipe()
		testutil.Must(t, errors.Join(err, process.Start()))
		_, err = stdout.Read(make([]byte, 1))
		testutil.Must(t, err)
		end := sync.OnceValue(func() error { return errors.Join(stdin.Close(), process.Wait()) })
		limited := func(file *config.Config) { file.Raft.HookTimeout = c.timeout }
		t.Run(name, func(t *testing.T) {
			testutil.Synctest(t, func(t *testing.T) {
				first := idleBench(t, slowStop(hangs), limited)
				first.Runner = &leavingRunner{Runner: first.run, left: script.LeftoverOf(process.Process.Pid)}
				first.start().is(Master, 1, time.Second)
				first.end()

				b := idleBench(t, at(0, 0), limited)
				b.record = openRecord(first.Path, b.Log)
				b.start().is(Backup, 1, 5050*time.Millisecond)
				if b.want(); !b.Activity("default").Running || !slices.ContainsFunc(b.Runs(), func(run api.Hook) bool { return run.Running }) {
					t.Errorf("a failback would not wait, or status has no running command in %+v", b.Runs())
				}
				if c.ends {
					testutil.Must(t, end())
				}
				time.Sleep(time.Minute)
				b.want(c.want)
				if slices.ContainsFunc(b.Runs(), api.Hook.Failed) {
					t.Errorf("one of %+v counts as a failure", b.Runs())
				}
				b.end()
			})
			if err := end(); (err != nil) != c.killed {
				t.Errorf("the command ends with %v; killed should be %t", err, c.killed)
			}
		})
	}
}

func TestOvertakenReleaseStillHoldsItsDisk(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := idleBench(t, func(command string, run int) (time.Duration, int) {
			if command == "A backup" {
				return 10 * time.Second, 0
			}
			return 0, 0
		}, overlapping)
		b.Disks = func(string) []string { return []string{"/srv"} }
		b.start().is(Master, 1, time.Second)
		b.is(Backup, 1, 2*time.Second)
		for _, want := range [][]string{{"/srv"}, nil} {
			if b.is(Fault, 1, 5*time.Second); !slices.Equal(b.Unmounting("default"), want) {
				t.Errorf("Unmounting = %q, want %q", b.Unmounting("default"), want)
			}
		}
		b.end()
	})
}

func TestInheritedHookRunsAgainOnlyAfterItsProcesses(t *testing.T) {
	for name, c := range map[string]struct {
		states []State
		want   []string
	}{
		"the state lasts":   {[]State{Backup, Backup, Backup}, []string{"30s A backup"}},
		"a newer state":     {[]State{Backup, Master, Master}, []string{"12s A master"}},
		"the state returns": {[]State{Backup, Master, Backup}, []string{"12s A master", "24s A backup"}},
	} {
		t.Run(name, func(t *testing.T) {
			testutil.Synctest(t, func(t *testing.T) {
				b, began := idleBench(t, at(0, 0), func(c *config.Config) { c.Instances[0].Hooks.Backup.Pos = promotion }), time.Now()
				b.Inherit = func(context.Context) (Inheritance, error) {
					return Inheritance{
						States: map[Subject]State{{Instance, "A"}: Backup}, Unfinished: map[config.Pos]bool{promotion: true},
						Lingering: map[config.Pos]func() bool{promotion: func() bool { return time.Since(began) < 30*time.Second }},
					}, nil
				}
				b.start()
				for _, s := range c.states {
					b.is(s, 1, 12*time.Second)
				}
				b.want(c.want...)
				b.end()
			})
		})
	}
}
