package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// TestStalledLogReaderDoesNotBlockFailover: a node whose standard error is a full pipe still takes over and hands over.
func TestStalledLogReaderDoesNotBlockFailover(t *testing.T) {
	c := newCluster(t, setup{nodes: 3})
	fifo := filepath.Join(c.Lab.Dir(), "stderr")
	must(t, syscall.Mkfifo(fifo, 0o600))
	pipe := get[*os.File](t)(os.OpenFile(fifo, os.O_RDWR, 0))
	defer pipe.Close()
	must(t, pipe.SetWriteDeadline(time.Now().Add(time.Second)))
	if _, err := pipe.Write(make([]byte, 16<<20)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("fill the pipe: %v", err)
	}
	must(t, c.Found(bounded(t, time.Minute), "--vip", vip4.String()+"/24@eth0"))
	first := owner(t, c, nil)
	stalled := c.Others(first)[0]
	_, err := stalled.Stop()
	must(t, err)
	stalled.Wrapper = []string{"sh", "-c", `exec "$@" 2>"$0"`, fifo}
	must(t, stalled.Start())
	must(t, c.WaitFormed(bounded(t, 20*time.Second)))
	transferWhenEligible(t, stalled)
	owner(t, c, stalled)
	transferWhenEligible(t, first)
	owner(t, c, first)
}
