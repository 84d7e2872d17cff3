package check

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/check/checktest"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

// TestProcessQuorumAndDelays: at one second after another there are so many processes.
func TestProcessQuorumAndDelays(t *testing.T) {
	const s = time.Second
	tests := []struct {
		name   string
		block  config.Process
		counts []int
		want   string // + good, - bad
	}{
		{"one must run", config.Process{Quorum: 1, QuorumMax: -1}, []int{0, 1, 5, 0}, "-++-"},
		{"between two and three", config.Process{Quorum: 2, QuorumMax: 3}, []int{1, 2, 3, 4, 3}, "-++-+"},
		{"none may run", config.Process{QuorumMax: 0}, []int{0, 1, 0}, "+-+"},
		{"the first number counts at once", config.Process{Quorum: 1, QuorumMax: -1, ForkDelay: 9 * s, TerminateDelay: 9 * s}, []int{1}, "+"},
		{"fork_delay", config.Process{Quorum: 1, QuorumMax: -1, ForkDelay: 2 * s}, []int{0, 1, 1, 1, 0, 1, 0, 1, 1, 1}, "---+-----+"},
		{"terminate_delay", config.Process{Quorum: 1, QuorumMax: -1, TerminateDelay: 2 * s}, []int{1, 0, 1, 0, 0, 0, 1}, "+++++-+"},
		{"a further end does not begin the delay anew", config.Process{Quorum: 3, QuorumMax: -1, TerminateDelay: 2 * s}, []int{3, 2, 1, 0}, "+++-"},
		{"one too many has come, not gone", config.Process{Quorum: 1, QuorumMax: 1, ForkDelay: 2 * s}, []int{1, 2, 1, 2, 2, 2, 1}, "+++++-+"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			q, now, got := quorum{block: &tt.block}, time.Unix(1000, 0), ""
			for _, count := range tt.counts {
				q.settle(now)
				q.record(now, count)
				got += map[bool]string{true: "+", false: "-"}[q.ok]
				now = now.Add(s)
			}
			if got != tt.want {
				t.Errorf("%v: got %s, want %s", tt.counts, got, tt.want)
			}
		})
	}
}

// fakeProcesses reports what it is sent; a negative number makes it fail.
type fakeProcesses chan int

func (f fakeProcesses) Watch(ctx context.Context, _ *config.Process, report func(int)) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case n := <-f:
			if n < 0 {
				return errors.New("no more files")
			}
			report(n)
		}
	}
}

func TestTrackedProcessesChangeThePriority(t *testing.T) {
	track := func(weight int, delay time.Duration) *config.Config {
		return &config.Config{
			Processes: []*config.Process{{Name: "lb", Command: "haproxy", Quorum: 1, QuorumMax: -1, TerminateDelay: delay}},
			Instances: []*config.Instance{{Name: "VI", Priority: 100, TrackProcesses: []config.TrackRef{{Name: "lb", Weight: weight}}}},
		}
	}
	testutil.Synctest(t, func(t *testing.T) {
		counts := make(fakeProcesses)
		k := New(Config{Config: track(0, 3*time.Second), Links: checktest.NewFakeLinks(), Processes: counts})
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- k.Run(ctx) }()
		want := func(ready bool, arithmetic, fault string) {
			t.Helper()
			synctest.Wait()
			r := k.Report()
			if r.Ready != ready || r.Arithmetic() != arithmetic || strings.Join(r.Faults, ", ") != fault {
				t.Errorf("got ready %v, %s, faults %q; want %v, %s, %q", r.Ready, r.Arithmetic(), r.Faults, ready, arithmetic, fault)
			}
		}
		want(false, "100", "")
		counts <- 2
		want(true, "100", "")
		counts <- 0
		want(true, "100", "") // a reload of haproxy
		time.Sleep(4 * time.Second)
		want(true, "100", "process lb is not running")

		k.Reload(track(20, 0))
		want(true, "100 (lb is failing, would add 20)", "")
		counts <- 1
		want(true, "120 = 100 + 20 lb", "")
		counts <- -1 // that nobody can count is no fault of the service
		want(true, "120 = 100 + 20 lb", "")
		if stale := k.Report().Instances[0].Terms[0].Stale; stale != "cannot be watched: no more files" {
			t.Errorf("stale: %q", stale)
		}
		time.Sleep(2 * resubscribeDelay)
		counts <- 0
		want(true, "100 (lb is failing, would add 20)", "")

		k.Reload(&config.Config{Instances: []*config.Instance{{Name: "VI", Priority: 100}}})
		want(true, "100", "")
		select {
		case counts <- 1:
			t.Error("still followed")
		case <-time.After(time.Minute):
		}
		cancel()
		<-ended
	})
}
