package netlab

import (
	"net/netip"
	"slices"
	"testing"
)

func TestOutagesAreExcusedOnlyWithinAFaultsBudget(t *testing.T) {
	a, b := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	answers := []Answer{{At: 30, VIP: a}, {At: 5, VIP: a}, {At: 10, VIP: a}, {At: 35, VIP: a}, {At: 99, VIP: b}}
	first, second, never := Silence{a, 10, 30}, Silence{a, 35, 50}, Silence{b, 0, 50}
	silences := Silences(answers, []netip.Addr{a, b}, 0, 50, 5)
	if !slices.Equal(silences, []Silence{first, second, never}) {
		t.Fatalf("silences: %+v", silences)
	}
	for _, tt := range []struct {
		name      string
		excuses   []Excuse
		charge    Charge
		unexcused []Silence
	}{
		{"a budget for each address", []Excuse{{"kill", 0, 40, 50}}, Charge{"kill", 1, 85, 50}, nil},
		{"it began before the fault", []Excuse{{"kill", 11, 40, 99}}, Charge{"kill", 1, 15, 15}, []Silence{first, never}},
		{"it began after the fault", []Excuse{{"kill", 0, 34, 99}}, Charge{"kill", 1, 70, 50}, []Silence{second}},
		{"the budget is spent", []Excuse{{"kill", 0, 40, 34}}, Charge{"kill", 1, 20, 20}, []Silence{second, never}},
		{"two faults", []Excuse{{"kill", 9, 11, 20}, {"kill", 9, 36, 20}}, Charge{"kill", 2, 35, 20}, []Silence{never}},
	} {
		charges, unexcused := Attribute(silences, tt.excuses)
		if !slices.Equal(charges, []Charge{tt.charge}) || !slices.Equal(unexcused, tt.unexcused) {
			t.Errorf("%s: %+v, unexcused %+v", tt.name, charges, unexcused)
		}
	}
}
