package server

import (
	"context"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/conflict"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/network/clientpath"
	"github.com/raftvip/raftvip/internal/server/commands"
	"github.com/raftvip/raftvip/internal/server/diagnose"
	"github.com/raftvip/raftvip/vip"
)

// A Host inspects this machine and probes its network. Each method behaves as the function that
// Linux calls for it.
type Host interface {
	clientpath.Host
	conflict.Host
	diagnose.Host
	commands.Watcher
	KeepalivedDropIns() []string
}

// Linux is the real Host.
type Linux struct{ diagnose.Linux }

func (Linux) Observe(ctx context.Context, link string, ip netip.Addr, every time.Duration) (vip.Observation, error) {
	return vip.Observe(ctx, link, ip, every)
}

func (Linux) Reach(ctx context.Context, ip netip.Addr, every time.Duration) (vip.Observation, error) {
	return vip.Ping(ctx, ip, every)
}

func (Linux) HasDefaultRoute(six bool) (bool, error) { return doctor.HasDefaultRoute(six) }

func (Linux) KeepalivedDropIns() []string { return keepalived.BlockingDropIns("/") }
