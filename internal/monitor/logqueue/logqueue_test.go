package logqueue

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

// A stalled reader gets the oldest records in order, and then the exact number of the others.
func TestStalledReader(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		const size, extra = 1024, 7
		r, w := io.Pipe()
		q := New(w)
		stop := q.Start(func(dropped int) { fmt.Fprintf(q, "dropped %d\n", dropped) })
		var want strings.Builder
		for i := range maxQueued/size + extra {
			record := fmt.Sprintf("%0*d\n", size-1, i)
			fmt.Fprint(q, record) // would deadlock the bubble if it blocked
			synctest.Wait()
			if i < maxQueued/size {
				want.WriteString(record)
			}
		}
		var got bytes.Buffer
		go io.Copy(&got, r)
		stop(time.Minute)
		w.Close()
		synctest.Wait()
		if rest, ok := strings.CutPrefix(got.String(), want.String()); !ok || rest != "dropped 7\n" {
			t.Errorf("the log has %d bytes, and ends with %q", got.Len(), got.String()[max(got.Len()-30, 0):])
		}
	})
}

func TestStopGivesUpOnAStalledReader(t *testing.T) {
	testutil.Synctest(t, func(t *testing.T) {
		r, w := io.Pipe()
		defer r.Close()
		q := New(w)
		stop := q.Start(func(int) {})
		fmt.Fprintln(q, "never read")
		begin := time.Now()
		if stop(time.Second); time.Since(begin) != time.Second {
			t.Errorf("stop took %v", time.Since(begin))
		}
	})
}
