package commands

import (
	"context"
	"errors"
	"testing"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
)

type fakeLeaderLog struct {
	term    uint64
	applied state.State
}

func (l *fakeLeaderLog) Barrier(context.Context) error { return nil }
func (l *fakeLeaderLog) Status() group.Status          { return group.Status{Term: l.term} }
func (l *fakeLeaderLog) State() *state.State           { return new(l.applied) }

func TestReloadIsRefusedIfTheAddressListChangedMeanwhile(t *testing.T) {
	for name, tt := range map[string]struct {
		meanwhile func(*fakeLeaderLog)
		want      error
	}{
		"a history entry": {func(l *fakeLeaderLog) { l.applied.Version++ }, nil},
		"a vip add":       {func(l *fakeLeaderLog) { l.applied.Instances = []state.Instance{{Name: "default"}} }, errMoved},
		"another leader, whose entries are not applied yet": {func(l *fakeLeaderLog) { l.term += 2 }, errMoved},
	} {
		log := &fakeLeaderLog{term: 3}
		b, err := readBase(t.Context(), log)
		if err != nil {
			t.Fatal(err)
		}
		tt.meanwhile(log)
		if err := b.check(log); !errors.Is(err, tt.want) {
			t.Errorf("after %s: %v, want %v", name, err, tt.want)
		}
	}
}
