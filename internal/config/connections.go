package config

import (
	"fmt"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

const (
	maxDrain     = 24 * time.Hour
	allowedDrain = "0, or between 1s and 24h"
)

// CheckDrain returns an error if connections cannot drain for d.
func CheckDrain(d time.Duration) error {
	if d != 0 && (d < time.Second || d > maxDrain) {
		return fmt.Errorf("%s: must be %s", d, allowedDrain)
	}
	return nil
}

// DrainObstacle returns why the instance's connections cannot drain on any machine, or "".
func (in *Instance) DrainObstacle() string {
	switch {
	case in.VRRP != nil:
		return "the instance speaks VRRP, and other routers do not relay"
	case in.NeedsAnnouncers():
		return "the instance has an announcer other than arp"
	}
	return ""
}

func (in *instanceBlock) drainTime(l *loader, n *syntax.Node) (time.Duration, bool) {
	d, ok := l.duration(n, allowedDrain+", with unit, or without one in seconds", 0, maxDrain)
	if err := CheckDrain(d); ok && err != nil {
		l.errorf(n.Pos, "drain_connections %v", err)
		return 0, false
	}
	in.DrainWritten = ok
	return d, ok
}

// checkConnections warns where drain_connections or tickle_connections cannot work.
func (l *loader) checkConnections(in *instanceBlock) {
	if in.TickleConnections && !in.Shared() {
		l.warnf(l.pos(in, "tickle_connections"), "tickle_connections: has no effect with vrrp only")
	}
	switch pos, guard := l.pos(in, "drain_connections"), l.cfg.Raft.Guard; {
	case in.DrainConnections == 0:
	case in.DrainObstacle() != "":
		l.warnf(pos, "drain_connections: has no effect, because %s", in.DrainObstacle())
	case guard != "" && guard != "auto" && !strings.HasPrefix(guard, "bpf"):
		l.warnf(pos, "drain_connections: has no effect with guard %s; draining needs an eBPF guard", guard)
	case len(in.Routes)+len(in.Rules) > 0:
		l.warnf(pos, "drain_connections: virtual_routes and virtual_rules move at once, so connections that need them cannot drain")
	}
}
