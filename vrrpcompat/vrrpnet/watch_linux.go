package vrrpnet

import (
	"context"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/nlwatch"
)

// rewatchAfter is how long to wait before following the kernel again after a failure.
const rewatchAfter = 200 * time.Millisecond

// watch calls changed whenever a link or an address of this machine may have
// changed, until ctx ends.
func watch(ctx context.Context, changed func()) {
	for ctx.Err() == nil {
		_ = nlwatch.Notify(ctx, changed, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR) // after any error, check and retry
		changed()
		select {
		case <-ctx.Done():
		case <-time.After(rewatchAfter):
		}
	}
}
