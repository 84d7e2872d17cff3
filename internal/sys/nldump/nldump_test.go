package nldump

import (
	"testing"

	"github.com/vishvananda/netlink/nl"
)

func TestRetry(t *testing.T) {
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
