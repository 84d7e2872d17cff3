package nldump

import (
	"testing"

	"github.com/vishvananda/netlink/nl"
)

func TestInterruptedDumpIsRetried(t *testing.T) {
	for _, interruptions := range []int{0, 1, attempts - 1, attempts} {
		calls := 0
		got, err := Retry(func() (int, error) {
			if calls++; calls <= interruptions {
				return calls, nl.ErrDumpInterrupted
			}
			return calls, nil
		})
		if got != min(interruptions+1, attempts) || Interrupted(err) != (interruptions == attempts) {
			t.Errorf("%d interruptions: the result of call %d, %v", interruptions, got, err)
		}
	}
}

func TestAddressDumpIsRepeatedUntilItIsStable(t *testing.T) {
	for name, lengths := range map[string][]int{
		"one part":          {onePart},
		"several parts":     {500, 500},
		"silent deletions":  {500, 499, 480, 480},
		"shrinks to a part": {500, 3},
	} {
		calls := 0
		got, err := Addresses(func() ([]bool, error) {
			calls++
			return make([]bool, lengths[calls-1]), nil
		})
		if err != nil || calls != len(lengths) || len(got) != lengths[calls-1] {
			t.Errorf("%s: %d addresses after %d of %d dumps, %v", name, len(got), calls, len(lengths), err)
		}
	}
}
