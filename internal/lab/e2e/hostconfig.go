package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
)

// hideHostConfig returns the flags that keep a node without a file from reading the machine's, and
// from running its hooks. They name an empty configuration, which is written to path.
// On a machine without raftvip they are nil, so that the tests also cover a node with no file at all.
func hideHostConfig(path string) []string {
	if _, err := os.Stat("/etc/raftvip"); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := os.WriteFile(path, []byte("raft {\n}\n"), 0o644); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err) // the node then refuses the missing file
	}
	return []string{"--config", path}
}
