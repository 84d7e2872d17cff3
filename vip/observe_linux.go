package vip

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/sys/neighbor"
)

// An Observation is the result of probing an address repeatedly from one node.
type Observation struct {
	// Asked and Answers count the probes and the replies.
	Asked, Answers int
	// Gaps are the longest times without a reply, longest first, at most ten. They include the time
	// before the first reply and after the last.
	Gaps  []time.Duration
	Began time.Time
	// First is the time from Began to the first reply, less one interval. It is also one of the gaps.
	First time.Duration
	// Silent is the time from the last reply to the end of the observation.
	Silent time.Duration
	// Holders are the hardware addresses that answered, in order of appearance.
	Holders []net.HardwareAddr
}

// A watch notes answers as they come.
type watch struct {
	interval time.Duration
	last     time.Time
	seen     Observation
}

func newWatch(interval time.Duration) *watch {
	now := time.Now()
	return &watch{interval: interval, last: now, seen: Observation{Began: now}}
}

func (w *watch) answered() {
	w.seen.Answers++
	if w.gap(); w.seen.Answers == 1 {
		w.seen.First = w.seen.Gaps[0]
	}
}

func (w *watch) gap() {
	now := time.Now()
	w.seen.Silent = now.Sub(w.last)
	w.seen.Gaps = append(w.seen.Gaps, max(w.seen.Silent-w.interval, 0))
	if len(w.seen.Gaps) > 4*maxGaps {
		w.seen.Gaps = longest(w.seen.Gaps)
	}
	w.last = now
}

func (w *watch) end() Observation {
	w.gap()
	w.seen.Gaps = longest(w.seen.Gaps)
	return w.seen
}

// maxGaps bounds Observation.Gaps.
const maxGaps = 10

// Observe probes for addr on the link at each interval until ctx ends. The probes (RFC 5227, RFC
// 4862) change no neighbour cache. It needs CAP_NET_RAW. The resolution is the interval, and a
// pause of this process looks like a gap.
func Observe(ctx context.Context, link string, addr netip.Addr, interval time.Duration) (Observation, error) {
	addr = addr.Unmap().WithZone("")
	q, err := openProber(link, addr)
	if err != nil {
		return Observation{}, fmt.Errorf("observe %s on %s: %w", addr, link, err)
	}
	defer func() { _ = q.conn.Close() }()
	buf := make([]byte, 2048)
	w := newWatch(interval)
	for ctx.Err() == nil {
		next := time.Now().Add(interval)
		// A probe that cannot be sent (link down, queue full) counts as unanswered.
		_, err := q.conn.WriteTo(q.frame, q.to)
		w.seen.Asked++
		if err := q.conn.SetReadDeadline(next); err != nil {
			return w.seen, fmt.Errorf("observe %s on %s: %w", addr, link, err)
		}
		for err == nil {
			var n int
			if n, _, err = q.conn.ReadFrom(buf); err != nil {
				break
			}
			mac, ok := neighbor.Claimant(buf[:n], addr)
			if !ok || slices.Contains(q.own, mac.String()) {
				continue
			}
			w.answered()
			if !slices.ContainsFunc(w.seen.Holders, func(h net.HardwareAddr) bool { return h.String() == mac.String() }) {
				w.seen.Holders = append(w.seen.Holders, slices.Clone(mac))
			}
		}
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			time.Sleep(time.Until(next))
		}
	}
	return w.end(), nil
}

// longest returns the longest gaps, longest first.
func longest(gaps []time.Duration) []time.Duration {
	slices.SortFunc(gaps, func(a, b time.Duration) int { return cmp.Compare(b, a) })
	return gaps[:min(len(gaps), maxGaps)]
}
