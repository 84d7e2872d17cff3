package port

import "testing"

func TestOnlyAnAddressThatHasWorkedGetsAttemptsToReturn(t *testing.T) {
	const id, advertised, substitute, translated = "lb2", "192.0.2.12:7355", "10.98.0.12:7355", "203.0.113.12:7355"
	var b AddressBook
	for _, step := range []struct {
		what   string
		change func()
		want   int
	}{
		{"it answered before it gave its address", func() { b.Answered(id, advertised); b.Said(id, advertised) }, returnAttempts},
		{"it answers only at a substitute", func() { b.Missed(id, advertised); b.Answered(id, substitute) }, 0},
		{"another call reaches the advertised address", func() { b.Answered(id, advertised) }, returnAttempts},
		{"it advertises an address behind NAT", func() { b.Answered(id, advertised); b.Said(id, translated) }, 0},
	} {
		step.change()
		attempts := 0
		for b.beginReturn(id) {
			attempts++
		}
		if attempts != step.want {
			t.Errorf("%s: %d attempts, want %d", step.what, attempts, step.want)
		}
	}
}
