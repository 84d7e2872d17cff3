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
	deafSurvivor:       "one LAN: the tie-breaker is tested; n2 loses power; n1 receives nothing; n2 gets the higher priority; n2 boots; after 15s n2 gets its old priority",
	thirdMachine:       "one LAN: a third machine answers; n2 loses power; n1 is killed; n1 is restarted; the tie-breaker is tested",
	interruptedChange:  "one LAN: the disk of n2 is slow; the tie-breaker is set; after 1s the daemons' port is blocked",
	laggingGateway:     "one LAN at 30ms: the gateway is slow; n2 loses power",
	slowDisk:           "one LAN at 30ms: the disk of n2 is slow; the check of n1 fails",
	reconnection:       "one LAN at 30ms: the switch passes only VRRP; n2 freezes; after 426ms the check of n1 fails",
	flappingLink:       "one LAN at 30ms: n2 loses power; n1 loses its carrier; after 2ms n1 regains its carrier",
	returnedLink:       "one LAN: n2 loses its carrier; n1 loses power; n2 regains its carrier",
	rejoinedOwners:     "one LAN: the switch drops VRRP too; the daemons' port is blocked; after 3s n1 receives nothing",
	splitInGrace:       "no gateway: the check of n1 fails; after 15ms the port of n1 is blocked",
	lostRegister:       "register: the register is gone; n1 loses power",
	peerHasVote:        "register: the daemons' port is blocked; n1 loses power",
	unwritableVote:     "register: the tie-breaker is tested; after 10s the disk of n2 is read-only; n1 loses power",
	filteredProbes:     "no forwarding with port security: the switch drops VRRP too; the tie-breaker is tested; n2 loses power",
	unrankedProbes:     "two LANs: the switch drops VRRP too; n1 loses its carrier and address on the second link",
	lostProbes:         "one LAN: the switch drops VRRP too; the peer does not hear n2",
	unwritableDisk:     "one LAN: the disk of n2 is read-only; the check of n1 fails",
}

// TestEachExceptionIsNeeded fails when the cause of an exception has gone. Remove its row then.
func TestEachExceptionIsNeeded(t *testing.T) {
	for e := noException + 1; e < exceptionCount; e++ {
		text := examples[e]
		s := parse(t, text)
		needed := failsWithout(t, e, s)
		// A timed event must fall into a change, whose moment depends on the daemons' phase.
		for last := &s.steps[len(s.steps)-1]; !needed && last.after != 0 && last.after < 5*time.Second; {
			last.after += slowSync
			needed = failsWithout(t, e, s)
		}
		if !needed {
			t.Errorf("%s passes without %v", text, e)
		}
	}
}

func failsWithout(t *testing.T, e exception, s Sequence) (fails bool) {
	inWorld(t, s.layout, func(w *world) {
		if finding := w.play(s, nil); finding != nil {
			t.Errorf("%v\n%v", s, finding)
		}
		fails = w.needed().has(e)
	})
	return fails
}
