package vrrpnet

import "testing"

// A router that asks after a change must not get a list from before it.
func TestListingIsNeverOlderThanItsCall(t *testing.T) {
	var l listing
	for want := 1; want <= 3; want++ {
		got, err := l.get(func() ([]address, error) { return make([]address, want), nil })
		if len(got) != want || err != nil {
			t.Errorf("get returned %d addresses, %v; want %d", len(got), err, want)
		}
	}
}
