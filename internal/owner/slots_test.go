package owner

import (
	"context"
	"testing"
	"time"
)

// Owners hand over a few at a time, and none waits for ever.
func TestConcurrentHandOversAreLimited(t *testing.T) {
	slots := NewSlots(2)
	first, second, third := &handoverSlot{slots: slots}, &handoverSlot{slots: slots}, &handoverSlot{slots: slots}
	for _, o := range []*handoverSlot{first, second} {
		if may := o.ready(time.Minute); !may || !o.held {
			t.Fatalf("may hand over %v, has a turn %v", may, o.held)
		}
	}
	if third.ready(time.Minute) || third.awaited() == nil {
		t.Error("a third one hands over beside two")
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if slots.acquire(ended) {
		t.Error("a turn beside two others")
	}
	if may := third.ready(time.Minute + slotWait); !may || third.held {
		t.Errorf("after %v: may hand over %v, has a turn %v", slotWait, may, third.held)
	}
	if third.ready(2 * time.Minute) {
		t.Error("it waits only once")
	}
	first.release()
	if may := third.ready(2 * time.Minute); !may || !third.held {
		t.Errorf("when one is done: may hand over %v, has a turn %v", may, third.held)
	}
	if !(&handoverSlot{}).ready(time.Minute) {
		t.Error("a lone owner waits for others")
	}
}
