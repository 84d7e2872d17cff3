package systemd

import (
	"context"
	"log/slog"
	"os"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

// TestRestartsBackOffUntilTheServiceWorks: a service that fails again and again is started ever less often, until it works.
func TestRestartsBackOffUntilTheServiceWorks(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("RUNTIME_DIRECTORY", dir)
	t.Setenv("NOTIFY_SOCKET", "/does/not/exist")
	testutil.Synctest(t, func(t *testing.T) {
		fail := func(ctx context.Context) time.Duration {
			began := time.Now()
			Pause(ctx, slog.New(slog.DiscardHandler))
			return time.Since(began)
		}
		for i, want := range []time.Duration{0, 2 * time.Second, 4 * time.Second, 8 * time.Second, 16 * time.Second, 32 * time.Second, time.Minute, time.Minute} {
			if got := fail(context.Background()); got != want {
				t.Errorf("failure %d: ends after %v, want %v", i+1, got, want)
			}
		}
		stopped, stop := context.WithCancel(context.Background())
		stop()
		if got := fail(stopped); got != 0 {
			t.Errorf("asked to end: after %v", got)
		}
		Socket{}.Ready()
		if got := fail(context.Background()); got != 0 {
			t.Errorf("after it has worked: %v", got)
		}
	})
	os.Unsetenv("NOTIFY_SOCKET")
	Pause(t.Context(), slog.New(slog.DiscardHandler)) // by hand: at once
}
