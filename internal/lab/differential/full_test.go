//go:build sim

package differential

import (
	"bytes"
	"flag"
	"fmt"
	"io"
	"os"
	"testing"
	"testing/cryptotest"
)

var (
	from     = flag.Int("from", 0, "the number of the first sequence")
	to       = flag.Int("to", 0, "the number after the last sequence")
	shrink   = flag.Bool("shrink", true, "shrink the sequences that fail")
	sequence = flag.String("sequence", "", "one sequence, in words")
	record   = flag.Bool("record", false, "print the owners and frames")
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
	var recording io.Writer
	if *record {
		recording = new(bytes.Buffer) // a write to the pipe would take longer than the frame's simulation
		defer fmt.Print(recording)
	}
	for _, f := range PlayAll(t, all, os.Stdout, recording) {
		if t.Fail(); *shrink {
			f = f.Shrink(t)
		}
		fmt.Println(f)
	}
}

// TestCount tells the command how many short sequences there are.
func TestCount(*testing.T) { fmt.Println(len(Short())) }
