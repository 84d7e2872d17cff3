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
		{"it returns to an address that has worked, while this node still lacks that LAN", func() { b.Said(id, advertised); b.Missed(id, advertised) }, returnAttempts},
		{"it returns to the address behind NAT", func() { b.Said(id, translated) }, 0},
		{"it returns after two substitutes that have worked", func() {
			for _, address := range []string{advertised, substitute, "203.0.113.7:7355"} {
				b.Said(id, address)
				b.Answered(id, address)
			}
			b.Said(id, advertised)
		}, returnAttempts},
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
