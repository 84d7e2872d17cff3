package e2e

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
)

// A usage is how much a daemon has of each resource.
type usage map[string]int

const (
	memory      = "resident MiB"
	goroutines  = "goroutines"
	descriptors = "descriptors"
	dataSize    = "data KiB"
)

// usageOf measures a daemon that runs.
func usageOf(t *testing.T, n *Node) usage {
	t.Helper()
	proc := fmt.Sprint("/proc/", n.Daemon().Pid())
	_, size := filesIn(n.DataDir)
	return usage{
		memory:      numberAfter(t, get[[]byte](t)(os.ReadFile(proc+"/status")), "VmRSS:") >> 10,
		descriptors: len(get[[]os.DirEntry](t)(os.ReadDir(proc + "/fd"))),
		goroutines:  numberAfter(t, get[[]byte](t)(api.NewClient(n.Socket).Text(t.Context(), api.PathGoroutines)), "total"),
		dataSize:    size >> 10,
	}
}

// numberAfter reads the number that follows a label.
func numberAfter(t *testing.T, text []byte, label string) int {
	t.Helper()
	_, rest, _ := strings.Cut(string(text), label)
	var number float64
	get[int](t)(fmt.Sscan(rest, &number))
	return int(number)
}

// filesIn counts the files below a directory and their bytes, but for those that go meanwhile.
func filesIn(dir string) (count, bytes int) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil && !info.IsDir() {
			count, bytes = count+1, bytes+int(info.Size())
		}
		return nil
	})
	return count, bytes
}

// mustStayWithin fails the test for each resource that has grown by more than it may.
func (u usage) mustStayWithin(t *testing.T, before, growth usage) {
	t.Helper()
	for resource, most := range growth {
		if u[resource] > before[resource]+most {
			t.Errorf("%s grew from %d to %d, by more than %d", resource, before[resource], u[resource], most)
		}
	}
}
