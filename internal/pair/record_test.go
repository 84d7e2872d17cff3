package pair

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
)

func TestFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "pair")
	load := (&File{Path: path}).Load
	if r, err := load(); err != nil || r != (Record{}) {
		t.Fatalf("without a file: %+v, %v", r, err)
	}
	long := state.Pair{Series: 5, Nodes: [2]string{"a", "b"}, Tiebreak: state.Tiebreak{Mode: state.TiebreakRegister, Register: "file:///share"}}
	short := state.Pair{Series: 9, Nodes: long.Nodes}
	f := &File{Path: path}
	for _, want := range []Record{{long, Position{0, Shared}}, {long, Position{1 << 40, Holder}}, {long, Position{7, Out}}, {short, Position{0, Shared}}} {
		if err := f.Save(want); err != nil {
			t.Fatal(err)
		}
		if got, err := load(); err != nil || got != want {
			t.Fatalf("loaded %+v, %v; want %+v", got, err, want)
		}
	}
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for i := range good {
		flipped := slices.Clone(good)
		flipped[i] ^= 1
		for _, bad := range [][]byte{flipped, good[:i]} {
			if r, err := decodeRecord(bad); err == nil {
				t.Fatalf("%q was read as %+v", bad, r)
			}
		}
	}
	if err := os.WriteFile(path, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := load(); err == nil || !strings.Contains(err.Error(), path) {
		t.Errorf("an empty file: %v", err)
	}
}
