package differential

import (
	"fmt"
	"os"
	"strings"
	"syscall"
	"time"
)

// slowSync is how long a slow disk takes for a sync.
const slowSync = 200 * time.Millisecond

// hookDisks has hook called before each sync and each positioned write, in the runtime of internal/lab/cmd/sim.
func hookDisks(hook func(fd int, sync bool) error) {
	_ = hook // the command sim replaces this line
}

// useDisk applies the condition of a node's disk to an operation on one of its files.
func (w *world) useDisk(fd int, sync bool) error {
	for node, n := range w.now().nodes {
		if !n.readOnly && !n.slowDisk {
			continue
		}
		path, err := os.Readlink(fmt.Sprint("/proc/self/fd/", fd))
		switch {
		case err != nil || !strings.HasPrefix(path, w.machines[node].Dir):
		case n.readOnly:
			return syscall.EROFS
		case sync:
			time.Sleep(slowSync)
		}
	}
	return nil
}
