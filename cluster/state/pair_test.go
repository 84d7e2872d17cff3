package state

import "testing"

func TestRebuiltPairUsesNewRegisterCells(t *testing.T) {
	cells := func(nonce string) string {
		s := New()
		s.Tiebreak.Mode, s.Nodes = TiebreakOwner, map[string]NodeRecord{"a": {}, "b": {}}
		if err := s.pair(PairCommand{Nodes: []string{"a", "b"}, Nonce: nonce}); err != nil {
			t.Fatal(err)
		}
		return s.Pair.Cells
	}
	if first := cells("firstpair"); first == cells("secondpair") {
		t.Errorf("two pairs at one log index share the cells %s", first)
	}
}

func TestIsThirdVoter(t *testing.T) {
	for id, want := range map[string]bool{
		"tiebreak.8": true, "tiebreak.120": true,
		"tiebreak.": false, "tiebreak.1-2": false, "tiebreak.1\n": false, "a.tiebreak.1": false, "12": false,
	} {
		if IsThirdVoter(id) != want {
			t.Errorf("%q: want %v", id, want)
		}
	}
}
