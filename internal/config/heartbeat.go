package config

import (
	"cmp"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// defaultHeartbeat is where "heartbeat_timeout auto" starts.
const defaultHeartbeat = 300 * time.Millisecond

func (l *loader) heartbeatTimeout(n *syntax.Node) (time.Duration, bool) {
	args := n.Args()
	if l.cfg.Raft.HeartbeatFixed = len(args) != 1 || args[0].Text != "auto"; !l.cfg.Raft.HeartbeatFixed {
		return defaultHeartbeat, true
	}
	return l.duration(n, "auto, or between 20ms and 10s, with unit (as 300ms), or without one in seconds", 20*time.Millisecond, maxHeartbeat)
}

func (r *Raft) heartbeatText(d time.Duration) string {
	if !r.HeartbeatFixed {
		return "auto"
	}
	return d.String()
}

// HeartbeatLimit returns how far pauses may raise the heartbeat timeout, between low and high. A
// number in the file allows no rise, and "vrrp hybrid" needs a failover before a VRRP peer takes over.
func (c *Config) HeartbeatLimit(low, high time.Duration) time.Duration {
	if c.Raft.HeartbeatFixed {
		return low
	}
	for _, in := range c.Instances {
		if r := in.VRRP; r != nil && r.Mode == VRRPHybrid {
			high = min(high, time.Duration(r.DownTimerAdverts)*in.AdvertInt/raftTakeover)
		}
	}
	return max(low, high)
}

// RoutedTimeout returns about how long keepalived waits for a silent master: three advertisements of the fastest instance.
func (c *Config) RoutedTimeout() time.Duration {
	if len(c.Instances) == 0 {
		return 3 * time.Second
	}
	fastest := slices.MinFunc(c.Instances, func(a, b *Instance) int { return cmp.Compare(a.AdvertInt, b.AdvertInt) })
	return min(3*fastest.AdvertInt, maxHeartbeat)
}
