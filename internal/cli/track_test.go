package cli

import (
	"context"
	"io"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
)

// A stoppingDaemon moves the addresses and drains the connections by the given times.
type stoppingDaemon struct {
	began          time.Time
	moves, drains  time.Duration
	delivers, turn time.Duration
	frozen, absent bool
	open           int
}

func (d stoppingDaemon) Call(ctx context.Context, _ string, _, out any) error {
	switch {
	case d.absent:
		return api.ErrNoDaemon
	case d.frozen:
		<-ctx.Done()
		return ctx.Err()
	}
	now := time.Since(d.began)
	*out.(*api.ServiceStop) = api.ServiceStop{Moving: now < d.moves, Delivering: now < d.delivers, Draining: now < d.drains, Connections: d.open}
	if now < d.turn {
		*out.(*api.ServiceStop) = api.ServiceStop{After: "lb2"}
	}
	return nil
}

func TestStopOfAServiceIsNeverBlockedForLong(t *testing.T) {
	for name, tt := range map[string]struct {
		daemon stoppingDaemon
		want   time.Duration
	}{
		"nothing to wait for":   {},
		"no daemon":             {daemon: stoppingDaemon{absent: true}},
		"frozen daemon":         {stoppingDaemon{frozen: true}, 2 * time.Second},
		"a move":                {stoppingDaemon{moves: 20 * time.Millisecond}, 20 * time.Millisecond},
		"a move that fails":     {stoppingDaemon{moves: time.Hour, drains: time.Hour}, 2 * time.Second},
		"draining":              {stoppingDaemon{drains: 7 * time.Second, open: 1}, 7 * time.Second},
		"draining without end":  {stoppingDaemon{drains: time.Hour, open: 1}, 25 * time.Second},
		"a slow provider":       {stoppingDaemon{delivers: 5 * time.Second}, 5 * time.Second},
		"a provider that hangs": {stoppingDaemon{delivers: time.Hour}, 20 * time.Second},
		"a move after a turn":   {stoppingDaemon{turn: 5 * time.Second, moves: 6 * time.Second}, 6 * time.Second},
		"a turn without end":    {stoppingDaemon{turn: time.Hour}, 25 * time.Second},
		"a turn and a drain":    {stoppingDaemon{turn: 9 * time.Second, drains: time.Hour, open: 1}, 25 * time.Second},
		"nothing to drain":      {stoppingDaemon{drains: time.Second}, time.Second},
	} {
		testutil.Synctest(t, func(t *testing.T) {
			tt.daemon.began = time.Now()
			awaitMove(t.Context(), tt.daemon, "haproxy", io.Discard)
			if got := time.Since(tt.daemon.began); got != tt.want {
				t.Errorf("%s: waited %v, want %v", name, got, tt.want)
			}
		})
	}
}
