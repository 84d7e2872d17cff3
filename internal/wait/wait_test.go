package wait

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestNotificationsAreCoalesced(t *testing.T) {
	c := make(chan struct{}, 1)
	Notify(c)
	Notify(c)
	if len(c) != 1 {
		t.Errorf("%d notifications are waiting", len(c))
	}
}

func TestSleepEndsWithItsContext(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		begin := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if err := Sleep(ctx, time.Second); err != nil || time.Since(begin) != time.Second {
			t.Errorf("%v after %v", err, time.Since(begin))
		}
		if err := Sleep(ctx, time.Hour); !errors.Is(err, context.DeadlineExceeded) || time.Since(begin) != time.Minute {
			t.Errorf("%v after %v", err, time.Since(begin))
		}
	})
}
