package reports

import (
	"hash/crc32"
	"reflect"
	"time"

	"github.com/raftvip/raftvip/cluster/store"
)

const (
	// repeatFor is how long every report is sent after a change, so that what other nodes derive from
	// it settles. resendEvery is how often an unchanged report is sent, for its clock and sync time.
	repeatFor   = 2 * Interval
	resendEvery = time.Minute
	// clockStep is the jump of the wall clock that counts as a change.
	clockStep = 100 * time.Millisecond
	// StampsUpTo is the longest heartbeat timeout at which beats keep the reports fresh.
	StampsUpTo = time.Second
)

// A pace decides which of this node's reports are sent, and which are left to their stamps.
type pace struct {
	last                      Report
	lastAt, changedAt, sentAt time.Duration
}

// stamp returns the stamp of a report that is made now.
func (p *pace) stamp(r Report, now time.Duration) uint32 {
	r.Stamp = p.last.Stamp
	if !sameReport(p.last, r, now-p.lastAt) {
		r.Stamp, p.changedAt = max(crc32.Update(r.Stamp, crc32.IEEETable, []byte(r.NodeID+r.Run.Boot)), 1), now
	}
	p.last, p.lastAt = r, now
	return r.Stamp
}

// sends reports whether the last report must be sent. inStep says that stamps can stand in for it.
func (p *pace) sends(now time.Duration, inStep bool) bool {
	if !inStep {
		p.changedAt = now
	}
	if now-p.changedAt > repeatFor && now-p.sentAt < resendEvery {
		return false
	}
	p.sentAt = now
	return true
}

// sameReport reports whether b, which was made some time after a, has no news.
func sameReport(a, b Report, after time.Duration) bool {
	if (b.Clock.Round(0).Sub(a.Clock) - after).Abs() < clockStep {
		b.Clock = a.Clock
	}
	if a.Disk.Sync > 0 && max(a.Disk.Sync, b.Disk.Sync) < store.SlowSync {
		b.Disk.Sync = a.Disk.Sync
	}
	return reflect.DeepEqual(a, b)
}
