package identity

import "testing"

func TestEpochsAreOrdered(t *testing.T) {
	const a, b = "00000000000000aa", "00000000000000bb"
	for _, c := range []struct {
		e, o Recovery
		want bool
	}{
		{Recovery{}, Recovery{}, false},
		{Recovery{}, Recovery{1, a}, true},
		{Recovery{1, a}, Recovery{}, false},
		{Recovery{1, b}, Recovery{2, a}, true},
		{Recovery{1, a}, Recovery{1, b}, true}, // two survivors that did not hear each other
		{Recovery{1, b}, Recovery{1, a}, false},
	} {
		if got := c.e.Before(c.o); got != c.want {
			t.Errorf("%v before %v: %v", c.e, c.o, got)
		}
	}
	first := Recovery{}
	if one, other := first.Next(), first.Next(); one == other || !first.Before(one) || one.Before(other) == other.Before(one) {
		t.Errorf("two successors of the first epoch: %v, %v", one, other)
	}
}

// What no cluster can have reached is not believed: nothing could come after it.
func TestImpossiblyHighEpochIsRefused(t *testing.T) {
	const a = "00000000000000aa"
	if e := (Recovery{5, a}); !e.GoesOnIn(Recovery{6, a}) || !e.GoesOnIn(Recovery{5 + epochReach, a}) || e.GoesOnIn(Recovery{6 + epochReach, a}) || e.GoesOnIn(e) || e.GoesOnIn(Recovery{}) {
		t.Error("reach")
	}
}

func TestEpochTextRoundTrips(t *testing.T) {
	for _, e := range []Recovery{{}, Recovery{}.Next(), {MaxTerm, "0123456789abcdef"}} {
		if got, ok := ParseRecovery(e.Text()); !ok || got != e {
			t.Errorf("%v: read as %v, %v", e, got, ok)
		}
	}
	for _, text := range []string{"0", "1", "1.", "1.xyz", "0.0123456789abcdef", "-1.0123456789abcdef", "99999999999999999999.0123456789abcdef", "1.0123456789abcdef.2"} {
		if e, ok := ParseRecovery(text); ok {
			t.Errorf("%q was read as %v", text, e)
		}
	}
}
