package display

import "testing"

func TestTruncate(t *testing.T) {
	for in, want := range map[string]string{"": "", "abc": "abc", "abcd": "abc...", "ééé": "ééé", "éééé": "ééé...", "\xff\xff\xff\xff": "\xff\xff\xff..."} {
		if got := Truncate(in, 3); got != want {
			t.Errorf("Truncate(%q, 3) = %q, want %q", in, got, want)
		}
	}
}

func TestCutLeavesWholeCharacters(t *testing.T) {
	for in, want := range map[string]string{"abc": "abc", "abcd": "abc", "éé": "é", "aéé": "aé"} {
		if got := Cut(in, 3); got != want {
			t.Errorf("Cut(%q, 3) = %q, want %q", in, got, want)
		}
	}
}
