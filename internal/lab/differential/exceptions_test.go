//go:build sim

package differential

import (
	"testing"
	"time"
)

// examples has a sequence that needs each exception.
var examples = map[exception]string{
	lostPeerAndGateway: "one LAN: the host of n1 and the gateway dies",
	loneStart:          "one LAN: n2 loses power; n1 is killed; n1 is restarted",
	portWithoutArbiter: "two LANs with heartbeats on the first: the port of n1 is blocked on the second link",
	partialGroup:       "two LANs: the check of n1 fails; n2 loses its carrier and address on the second link",
	deafSurvivor:       "one LAN: n2 loses power; n1 receives nothing; n2 gets the higher priority; n2 boots; after 15s n2 gets its old priority",
	thirdMachine:       "one LAN: a third machine answers; n2 loses power; n1 is killed; n1 is restarted; the tie-breaker is tested",
	interruptedChange:  "one LAN: the disk of n2 is slow; the tie-breaker is set; after 1s the daemons' port is blocked",
	laggingGateway:     "one LAN at 30ms: the gateway is slow; n2 loses power",
	faultyDisk:         "one LAN: the disk of n2 is read-only; the check of n1 fails",
}

// TestEachExceptionIsNeeded fails when the cause of an exception has gone. Remove its row then.
func TestEachExceptionIsNeeded(t *testing.T) {
	for e, text := range examples {
		s := parse(t, text)
		needed := failsWithout(t, e, s)
		// A timed event must fall into a change, whose moment depends on the daemons' phase.
		for last := &s.steps[len(s.steps)-1]; !needed && last.after != 0 && last.after < 5*time.Second; {
			last.after += slowSync
			needed = failsWithout(t, e, s)
		}
		if !needed {
			t.Errorf("%s passes without row %d", text, e)
		}
	}
}

func failsWithout(t *testing.T, e exception, s Sequence) bool {
	var finding *Finding
	inWorld(t, s.layout, func(w *world) {
		w.locked(func() { w.judge.denied = e })
		finding = w.play(s, nil)
	})
	return finding != nil
}
