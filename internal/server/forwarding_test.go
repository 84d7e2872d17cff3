package server

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

// TestForwardedRequestEndsSoonAfterItsLeaderStepsDown: a leader's answer is waited for as long as it leads, and for a while
// after that.
func TestForwardedRequestEndsSoonAfterItsLeaderStepsDown(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		var leads atomic.Bool
		changes := make(chan struct{})
		ctx, cancel := whileLeads(t.Context(), leads.Load, func() bool { return true }, func() <-chan struct{} { return changes })
		defer cancel()
		at := time.Now()
		until := func(d time.Duration, want error) {
			t.Helper()
			time.Sleep(time.Until(at.Add(d)))
			synctest.Wait()
			if got := context.Cause(ctx); !errors.Is(got, want) {
				t.Errorf("after %v: %v, want %v", d, got, want)
			}
		}
		set := func(l bool) { leads.Store(l); changes <- struct{}{} }
		until(answerWait-time.Second, nil)
		set(true)
		until(time.Hour, nil)
		set(false)
		until(time.Hour+answerWait-time.Millisecond, nil)
		changes <- struct{}{} // something else: it begins no new wait
		until(time.Hour+answerWait, errLeaderGone)
	})
}

func TestUnsentRequestWaitsForNoFormerLeader(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		no := func() bool { return false }
		ctx, cancel := whileLeads(t.Context(), no, no, func() <-chan struct{} { return nil })
		defer cancel()
		time.Sleep(time.Millisecond)
		if ctx.Err() == nil {
			t.Error("the dial goes on")
		}
	})
}
