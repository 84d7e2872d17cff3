package port

import (
	"slices"
	"testing"
)

func TestAddressBookChoosesTheAddressToDial(t *testing.T) {
	var b AddressBook
	dials := func(what, known, want string) {
		t.Helper()
		if got := b.Where("n", known); got != want {
			t.Errorf("%s: dials %q, want %q", what, got, want)
		}
	}
	dials("a node that nothing is known of", "", "")
	b.Missed("n", "") // which is no news
	dials("what the caller knows", "a:1", "a:1")
	b.Answered("n", "a:1")
	b.Heard("n", "b:1")
	dials("hearsay does not move one that answers", "a:1", "a:1")
	b.Answered("n", "b:1")
	dials("one that answers at two addresses stays", "a:1", "a:1")
	b.Missed("n", "b:1")
	dials("the other one has failed", "a:1", "a:1")
	b.Missed("n", "a:1")
	dials("the next one after a failure", "a:1", "b:1")
	b.Missed("n", "b:1")
	dials("and round", "a:1", "a:1")
	if !b.Said("n", "c:1") {
		t.Error("a node's word is no news")
	}
	dials("a node's own word comes first", "a:1", "c:1")
	b.Missed("n", "c:1")
	if b.Said("n", "c:1") {
		t.Error("the same word twice")
	}
	dials("what it says may not work from here", "a:1", "a:1")
	b.Answered("n", "c:1")
	b.Settle("n", "a:1")
	if got := b.All()["n"]; len(got) != 3 {
		t.Errorf("listed elsewhere, and settled: %v", got)
	}
	b.Settle("n", "c:1")
	if got := b.All()["n"]; !slices.Equal(got, []string{"c:1"}) {
		t.Errorf("settled: %v", got)
	}
	for _, a := range []string{"d:1", "e:1", "f:1", "g:1", "h:1"} {
		b.Heard("n", a)
	}
	if got := b.All()["n"]; len(got) != maxKnown || got[0] != "c:1" {
		t.Errorf("bounded: %v", got)
	}
}

// Two nodes exchange their addresses.
func TestAddressBookFollowsNodesThatSwapAddresses(t *testing.T) {
	var b AddressBook
	b.Heard("n", "a:1")
	if id, proven := b.NodeAt("a:1"); id != "n" || proven {
		t.Errorf("by hearsay: %q %v", id, proven)
	}
	b.Heard("m", "a:1")
	if id, _ := b.NodeAt("a:1"); id != "" {
		t.Errorf("one of two: %q", id)
	}
	b.Answered("m", "a:1")
	if id, proven := b.NodeAt("a:1"); id != "m" || !proven {
		t.Errorf("proven: %q %v", id, proven)
	}
}
