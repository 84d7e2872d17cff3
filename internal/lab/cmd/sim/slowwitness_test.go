package main

import (
	"testing"
	"time"
)

// slowWitness is the excuse for a failover on slow disks in which the witness is elected first.
// It owns no address, so it hands over, and the next election needs its syncs again.
const slowWitness = "slow-witness-elected"

// slowWitnessSyncs is how many syncs that adds. docs/troubleshooting.md states it.
const slowWitnessSyncs = 3

// A failover is what the judge knows when it waits for the owners after a loss.
type failover struct {
	// within is the bound without an excuse.
	within time.Duration
	// witnessSync is how long a sync of the witness takes.
	witnessSync    time.Duration
	witnessElected bool
}

// longest is the bound with the excuse.
func (f failover) longest() time.Duration { return f.within + slowWitnessSyncs*f.witnessSync }

// excuses reports whether an address may still lack an owner, although within has passed.
func (f failover) excuses(waited time.Duration) bool {
	return f.witnessElected && waited <= f.longest()
}

func TestBoundsOfASlowWitness(t *testing.T) {
	const within, sync = 8 * time.Second, 2 * time.Second
	for name, tt := range map[string]struct {
		failover
		waited time.Duration
		want   bool
	}{
		"the witness hands over":      {failover{within, sync, true}, 14 * time.Second, true},
		"it takes too long":           {failover{within, sync, true}, 14*time.Second + 1, false},
		"the witness was not elected": {failover{within, sync, false}, within + 1, false},
		"its disk is fast":            {failover{within, 0, true}, within + 1, false},
	} {
		if got := tt.excuses(tt.waited); got != tt.want {
			t.Errorf("%s: excused %t, want %t", name, got, tt.want)
		}
	}
}
