package script

import (
	"syscall"
	"testing"
	"time"
)

func TestWithoutOutput(t *testing.T) {
	for _, result := range []string{Exited(3).Text, Signalled(syscall.SIGKILL).Text, TimedOut(1500 * time.Millisecond).Text, TimedOut(90 * time.Second).Text, "was ended: shutting down"} {
		for _, want := range []string{"lb1 is in fault: script db " + result, "notify_master of V " + result + " on the owner lb1"} {
			if got := WithoutOutput(want + ": password: a; b"); got != want || WithoutOutput(want) != want {
				t.Errorf("WithoutOutput = %q, want %q", got, want)
			}
		}
	}
}
