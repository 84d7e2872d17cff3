package outage

import (
	"context"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
)

func TestHistoryIsNotWrittenToABadDisk(t *testing.T) {
	for _, writable := range []bool{true, false} {
		r, applied := recorder{Source: Source{Writable: func() bool { return writable }}}, false
		leader := Group{Leading: true, Apply: func(context.Context, state.Command) error { applied = true; return nil }}
		if written := r.write(t.Context(), leader, state.Command{}); written != writable || applied != writable {
			t.Errorf("writable %v: written %v, applied %v", writable, written, applied)
		}
	}
}
