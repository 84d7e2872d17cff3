package testutil

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// FlipSource returns random numbers from the seed in RAFTVIP_FLIP_SEED, or from 1.
func FlipSource(t testing.TB) *rand.Rand {
	t.Helper()
	seed := uint64(1)
	if text := os.Getenv("RAFTVIP_FLIP_SEED"); text != "" {
		var err error
		seed, err = strconv.ParseUint(text, 10, 64)
		Must(t, err)
	}
	t.Logf("RAFTVIP_FLIP_SEED=%d", seed)
	return rand.New(rand.NewPCG(seed, 0))
}

// A Flip is one wrong bit in a file.
type Flip struct {
	File        string
	Offset, Bit int
}

func (f Flip) String() string { return fmt.Sprintf("bit %d of byte %d of %s", f.Bit, f.Offset, f.File) }

// Flips chooses bits in the result of FilesIn. It skips padding. A large file gets more of them, but small ones get their share.
func Flips(t testing.TB, files map[string]string, count int) (all []Flip) {
	t.Helper()
	const word, bytesPerShare, mostShares = 8, 1000, 20
	random, used := FlipSource(t), make(map[string][]int)
	var shares []string
	for _, name := range slices.Sorted(maps.Keys(files)) {
		text := files[name]
		for at := range len(text) {
			if around := text[max(at-word, 0):min(at+word, len(text))]; strings.Trim(around, "\x00 ") != "" {
				used[name] = append(used[name], at)
			}
		}
		shares = append(shares, slices.Repeat([]string{name}, min((len(used[name])+bytesPerShare-1)/bytesPerShare, mostShares))...)
	}
	for range count {
		name := shares[random.IntN(len(shares))]
		all = append(all, Flip{name, used[name][random.IntN(len(used[name]))], random.IntN(8)})
	}
	return all
}

// Apply gives a directory those files and no others, with the bit flipped.
func (f Flip) Apply(t testing.TB, dir string, files map[string]string) {
	t.Helper()
	entries, err := os.ReadDir(dir)
	Must(t, err)
	for _, e := range entries {
		Must(t, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	for name, text := range files {
		content, path := []byte(text), filepath.Join(dir, name)
		if name == f.File {
			content[f.Offset] ^= 1 << f.Bit
		}
		Must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		Must(t, os.WriteFile(path, content, 0o600))
	}
}
