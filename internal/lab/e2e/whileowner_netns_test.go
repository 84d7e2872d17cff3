package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestRunWhileOwner: a job that runs on each node runs on the owner alone, also when the
// owner's daemon is killed, frozen, or hands over; its term grows each time.
func TestRunWhileOwner(t *testing.T) {
	c := newFormed(t, setup{nodes: 3})
	path := filepath.Join(t.TempDir(), "ran")
	job := fmt.Sprintf(`echo "$0 $RAFTVIP_TERM $$" >> %s; exec sleep 1000`, path)
	for _, n := range c.Nodes {
		_, err := n.Host.Start(netlab.Cmd{Args: append(n.args("run-while-owner"), "sh", "-c", job, n.Name)})
		must(t, err)
	}
	terms := make(map[int]bool)
	// elsewhere waits until the newest run is on another node, and the only one that lives.
	elsewhere := func(than *Node) (now *Node) {
		t.Helper()
		netlab.MustWait(t, 20*time.Second, "the job to run on one other node", func() error {
			b, err := os.ReadFile(path)
			lines := strings.Split(strings.TrimSpace(string(b)), "\n")
			for i, line := range lines {
				var node string
				var term, pid int
				if _, err := fmt.Sscan(line, &node, &term, &pid); err != nil {
					return fmt.Errorf("%q: %w", line, err)
				}
				lives, newest := syscall.Kill(pid, 0) == nil, i == len(lines)-1
				if lives != newest || newest && (than != nil && node == than.Name || terms[term]) {
					return fmt.Errorf("%s lives: %v", line, lives)
				}
				if newest {
					now, terms[term] = c.Node(node), true
				}
			}
			return err
		})
		return now
	}
	first := elsewhere(nil)
	run(t, first, "transfer")
	second := elsewhere(first)
	must(t, second.Daemon().Signal(syscall.SIGSTOP))
	third := elsewhere(second)
	must(t, second.Daemon().Signal(syscall.SIGCONT))
	must(t, third.Kill())
	elsewhere(third)
}
