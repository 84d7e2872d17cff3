package vrrpnet

import (
	"errors"
	"testing"
)

func TestListingLastsUntilAChangeOrAFailure(t *testing.T) {
	var l listing
	lists := 0
	for _, step := range []struct {
		name           string
		before, during bool // a change
		waited         bool // since before the last list
		err            error
		want           int
	}{
		{name: "the first router", want: 1},
		{name: "the next router", want: 1},
		{name: "after a change", before: true, during: true, want: 2},
		{name: "one that has waited for that list", waited: true, want: 2},
		{name: "after a change during the list", err: errors.New("no buffer"), want: 3},
		{name: "after a failure", want: 4},
		{name: "at rest", want: 4},
	} {
		if step.before {
			l.outdate()
		}
		asked := l.begun.Load()
		if step.waited {
			asked--
		}
		got, err := l.get(asked, func() ([]address, error) {
			if lists++; step.during {
				l.outdate()
			}
			return make([]address, lists), step.err
		})
		if len(got) != step.want || !errors.Is(err, step.err) {
			t.Errorf("%s: list %d, %v; want %d, %v", step.name, len(got), err, step.want, step.err)
		}
	}
}
