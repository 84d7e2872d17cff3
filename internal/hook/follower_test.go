package hook

import "testing"

// A wake-up that outlives its state would end the pause before a retry. One that is discarded too
// early would leave a newer state without its commands.
func TestWakeUpRemainsOnlyForAnUnreadState(t *testing.T) {
	backup := Present{State: Backup}
	master := Present{State: Master, Ownership: Ownership{Term: 1}}
	again := Present{State: Master, Ownership: Ownership{Term: 2}}
	for name, tt := range map[string]struct {
		updates []Present
		first   bool
		remains bool
	}{
		"the only state":                  {[]Present{master}, true, false},
		"the newest state":                {[]Present{backup, master}, false, false},
		"the first of two states":         {[]Present{backup, master}, true, true},
		"the first of two owning periods": {[]Present{master, again}, true, true},
	} {
		t.Run(name, func(t *testing.T) {
			f := &follower{wake: make(chan struct{}, 1)}
			for _, now := range tt.updates {
				f.update(now)
			}
			f.nextState(tt.first)
			if remains := len(f.wake) > 0; remains != tt.remains {
				t.Errorf("a wake-up remains: %t, want %t", remains, tt.remains)
			}
		})
	}
}
