//go:build sim

package differential

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"testing/cryptotest"
)

var (
	from     = flag.Int("from", 0, "the number of the first sequence")
	to       = flag.Int("to", 0, "the number after the last sequence")
	shrink   = flag.Bool("shrink", true, "shrink the sequences that fail")
	sequence = flag.String("sequence", "", "one sequence, in words")
)

func init() { patchedRuntime = true }

// TestRange is one process of "sim -vrrp". The short sequences have the first numbers.
func TestRange(t *testing.T) {
	cryptotest.SetGlobalRandom(t, 1)
	var all []Sequence
	short := Short()
	for i := *from; i < *to; i++ {
		if i < len(short) {
			all = append(all, short[i])
		} else {
			all = append(all, Longer(i-len(short)))
		}
	}
	if *sequence != "" {
		all = append(all, parse(t, *sequence))
	}
	for _, f := range PlayAll(t, all, os.Stdout) {
		if t.Fail(); *shrink {
			f = f.Shrink(t)
		}
		fmt.Println(f)
	}
}

// TestCount tells the command how many short sequences there are.
func TestCount(*testing.T) { fmt.Println(len(Short())) }
