package wait

import (
	"os"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestStintLetsAWaitingReaderRun(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	var read atomic.Int32
	var reader sync.WaitGroup
	defer r.Close()
	defer reader.Wait()
	defer w.Close()
	reader.Go(func() {
		for b := make([]byte, 1); ; read.Add(1) {
			if _, err := r.Read(b); err != nil {
				return
			}
		}
	})
	var s Stint
	for sent := int32(1); sent <= 5; sent++ {
		s.Begin()
		time.Sleep(longestStint)
		if _, err := w.Write([]byte{0}); err != nil {
			t.Fatal(err)
		}
		if s.GiveWay(); read.Load() != sent {
			t.Fatalf("the reader has %d of %d bytes", read.Load(), sent)
		}
	}
}

func TestStintCountsOnlyWorkOnOneProcessor(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for processors, counts := range map[int]bool{1: true, 2: false} {
		runtime.GOMAXPROCS(processors)
		var s Stint
		if s.Begin(); (s.since != 0) != counts {
			t.Errorf("with %d processors, the stint is %+v", processors, s)
		}
	}
}
