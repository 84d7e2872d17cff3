package group

import (
	"context"
	"fmt"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

// FollowList commits to this group's log the addresses that it may own according to s, a state of
// the default group, if they differ. It works only on the leader. s may be outdated.
func (g *Group) FollowList(ctx context.Context, s *state.State) error {
	if has := g.State(); s.FeatureLevel() > has.FeatureLevel() {
		if err := g.Apply(ctx, state.Command{Raise: &state.RaiseCommand{Level: s.FeatureLevel()}}); err != nil {
			return fmt.Errorf("raise the feature level: %w", err)
		}
	}
	if !s.ListDue(g.State()) {
		return nil
	}
	if err := g.Apply(ctx, state.Command{At: time.Now(), List: &state.ListCommand{Version: s.Version, Instances: s.ListOf(g.name)}}); err != nil {
		return fmt.Errorf("update the list of addresses: %w", err)
	}
	return nil
}
