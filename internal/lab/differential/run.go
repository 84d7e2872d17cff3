package differential

import (
	"fmt"
	"io"
	"runtime"
	"testing"
)

// An Outcome counts the owners of the first address that a client reaches, when an event has settled.
type Outcome struct{ Raftvip, VRRP int }

// Play runs a sequence on a new pair. It returns the first finding or nil, and an Outcome for each
// event that has settled until then.
func Play(t *testing.T, s Sequence) (finding *Finding, outcomes []Outcome) {
	inWorld(t, s.layout, func(w *world) {
		finding = w.play(s, func(o Outcome) { outcomes = append(outcomes, o) })
	})
	return finding, outcomes
}

// A Failure is a sequence with its finding.
type Failure struct {
	Sequence
	*Finding
}

func (f Failure) String() string { return fmt.Sprintf("%v\n\t%v", f.Sequence, f.Finding) }

// collectEvery is after how many sequences memory is freed. The deterministic runtime has no collector of its own.
const collectEvery = 10

// PlayAll runs sequences and returns those that fail. Forming a pair costs more than a sequence, so
// one pair goes through all of a layout until one fails or raises the timeout. needs gets a line for each
// exception without which a sequence would have failed. recording gets a line for each sequence, change of an
// owner and frame of a daemon, unless it is nil.
func PlayAll(t *testing.T, all []Sequence, needs, recording io.Writer) (failures []Failure) {
	for len(all) > 0 {
		inWorld(t, all[0].layout, func(w *world) {
			w.locked(func() { w.recording = recording })
			for len(all) > 0 && all[0].layout == w.layout && w.now().timeout == w.firstTimeout() {
				s := all[0]
				if all = all[1:]; len(all)%collectEvery == 0 {
					runtime.GC()
				}
				w.daemons.Say("sequence: %v", s)
				w.locked(func() { w.recordSequence(s) })
				if finding := w.play(s, nil); finding != nil {
					failures = append(failures, Failure{s, finding})
					return
				}
				for e := range exceptionCount {
					if w.needed().has(e) {
						fmt.Fprintf(needs, "needs %v: %v\n", e, s)
					}
				}
			}
		})
	}
	return failures
}

// Shrink returns the simplest sequence with a finding of the same kind on a new pair. If the failure
// needs the sequences before it, or their timing, it is returned as it is.
func (f Failure) Shrink(t *testing.T) Failure {
	kind := f.Kind
	f.Sequence = f.shrink(func(s Sequence) bool {
		finding, _ := Play(t, s)
		if finding == nil || finding.Kind != kind {
			return false
		}
		f.Finding = finding
		return true
	})
	return f
}
