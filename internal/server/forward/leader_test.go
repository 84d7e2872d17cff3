package forward

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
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

// TestOnlyAnUnsentRequestIsRetried: only a request that was never sent may be sent again, and nobody is left
// without advice.
func TestOnlyAnUnsentRequestIsRetried(t *testing.T) {
	call := func(err error) error { return fmt.Errorf("call 10.0.0.1:7355: %w", err) }
	said := state.Refuse(state.CodeSilences, "mind", "it would silence")
	for _, tt := range []struct {
		name  string
		err   error
		again bool
	}{
		{"the leader has just died", call(&net.OpError{Op: "dial", Err: syscall.ECONNREFUSED}), true},
		{"it has been cut off", call(&net.OpError{Op: "dial", Err: syscall.EHOSTUNREACH}), true},
		{"it died with the request", call(&net.OpError{Op: "read", Err: syscall.ECONNRESET}), false},
		{"the same", call(io.EOF), false},
		{"it refused", said, false},
	} {
		got := unanswered(tt.err, "10.0.0.1:7355")
		r, _ := errors.AsType[*state.Refusal](got)
		if again := r != nil && r.Code == state.CodeNoLeader; again != tt.again {
			t.Errorf("%s: %v; again %v", tt.name, got, again)
		}
		if r == nil && api.HintOf(got) == "" || r != nil && r.Hint == "" {
			t.Errorf("%s: %v has no hint", tt.name, got)
		}
	}
	if unanswered(nil, "") != nil {
		t.Error("an answer is an error")
	}
}
