package cli

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

func TestInterruptedWaitForTheTiebreakerIsAnError(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	interrupt()
	var out strings.Builder
	err := reportPair(ctx, new(globals), &out, io.Discard, routedAfterJoin)
	if err == nil || !strings.Contains(err.Error(), "no failover") || !strings.Contains(api.HintOf(err), "repeat") || out.Len() > 0 {
		t.Errorf("reportPair = %v, and prints %q; want an error with a hint, and no promise", err, &out)
	}
}
