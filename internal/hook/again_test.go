package hook

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestRunAgainWaitsForTheRunningCommandAndAnAbandonedRequestRunsNothing(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		b := newBench(t, func(_ string, run int) (time.Duration, int) { return 10 * time.Second, run })
		b.is(Backup, 0, time.Second)

		impatient, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if _, err := b.RunAgain(impatient, api.HookRunRequest{}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("an abandoned request returns %v", err)
		}
		b.is(Backup, 0, 18*time.Second)
		b.is(Master, 1, time.Second)
		got, err := b.RunAgain(t.Context(), api.HookRunRequest{})
		testutil.Must(t, err)
		if len(got.Hooks) != 1 || got.Hooks[0].State != "MASTER" || got.Hooks[0].Status != 1 {
			t.Errorf("the results are %+v, want the second run for MASTER", got.Hooks)
		}
		b.is(Master, 1, time.Hour)
		if want := []string{"0s A backup", "20s A master", "30s A master"}; !slices.Equal(b.run.calls, want) {
			t.Errorf("the runs are %q, want %q", b.run.calls, want)
		}
		b.stop()
		close(b.released)
		<-b.ended
	})
}
