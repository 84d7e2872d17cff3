package server

import (
	"errors"
	"fmt"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
)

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
