package config

import (
	"cmp"
	"strconv"
	"strings"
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

// downTimer reads down_timer_adverts where no VRRP is spoken, and reports whether keepalived would use the value.
func (l *loader) downTimer(n *syntax.Node) bool {
	adverts, err := strconv.Atoi(strings.Join(texts(n.Args()), " "))
	if err != nil || adverts < 1 || adverts > 100 {
		return false
	}
	if l.cfg.downTimers == nil {
		l.cfg.downTimers = map[string]int{}
	}
	l.cfg.downTimers[l.block] = adverts
	if !l.cfg.KeepsTimeout() {
		l.notef(n.Pos, "%s: without VRRP it only sets the timeout under tiebreak routed", n.Keyword())
	}
	return true
}

// KeepalivedTimeout returns about how long keepalived waits for a silent master: the missed advertisements of the fastest instance.
func (c *Config) KeepalivedTimeout() time.Duration {
	if len(c.Instances) == 0 {
		return 3 * time.Second
	}
	shortest := maxHeartbeat
	for _, in := range c.Instances {
		adverts := cmp.Or(c.downTimers["vrrp_instance "+in.Name], c.downTimers["global_defs"], 3)
		if in.VRRP != nil {
			adverts = in.VRRP.DownTimerAdverts
		}
		shortest = min(shortest, time.Duration(adverts)*in.AdvertInt)
	}
	return shortest
}
