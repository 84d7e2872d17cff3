package commands

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
)

// A peer that leads would not know a token that this node keeps, and must not be named for replacement.
func TestWhenThePeerCommitsAToken(t *testing.T) {
	for name, tt := range map[string]struct {
		group.Status
		want bool
	}{
		"it leads":                {group.Status{LeaderID: "peer", Heard: time.Millisecond}, true},
		"it has fallen silent":    {group.Status{LeaderID: "peer", Heard: time.Second}, false},
		"no leader is known":      {group.Status{}, false},
		"this node is the leader": {group.Status{LeaderID: "self", Leading: true}, false},
	} {
		if got := followsPeer(tt.Status, time.Second); got != tt.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}
