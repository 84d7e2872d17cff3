package configfile

import (
	"context"
	"log/slog"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/wait"
)

func TestDriftIsComparedOutsideTheOwnerLoop(t *testing.T) {
	f := Open(Settings{ConfigPath: writeFile(t, "vrrp_instance A {\nvirtual_router_id 1\n}\n")}, slog.New(slog.DiscardHandler))
	f.Keep(&memory{}, true)
	f.Join(&leader{state: &state.State{ClusterID: "c"}})
	changed := make(wait.Token, 9)
	f.Changed.Subscribe(changed)
	if lines := f.LastDrift(); lines != nil {
		t.Errorf("LastDrift has compared: %q", lines)
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	f.Follow(ctx)
	f.Follow(ctx)
	if lines := f.LastDrift(); len(lines) != 1 || len(changed) != 1 {
		t.Errorf("drift %q, the owner was woken %d times", lines, len(changed))
	}
}
