//go:build sim

package group

import (
	"flag"
	"fmt"
	"testing"
)

var (
	replaySeed   = flag.Uint64("seed", 1, "what everything is drawn by")
	replayFaults = flag.Int("faults", 100, "how many faults in each set-up")
)

// TestSeed is one seed of "make sim". internal/lab/cmd/sim builds it with a deterministic runtime.
func TestSeed(t *testing.T) {
	seed := *replaySeed
	for _, setup := range []struct {
		name        string
		many, short bool
	}{
		{name: "one group"},
		{name: "many groups", many: true},
		{name: "short logs", short: true},
	} {
		nodes := 3 + 2*int(seed%3/2)
		got := simulate(t, simOptions{seed: seed, nodes: nodes, faults: *replayFaults, many: setup.many, short: setup.short, replay: true})
		got.kinds = nil
		fmt.Printf("seed %d, %s: %v held for %v\n", seed, setup.name, got, got.held)
		if got.takes < got.faults/20 {
			t.Errorf("only %d takeovers in %d faults: the faults hardly touch the owner", got.takes, got.faults)
		}
	}
}
