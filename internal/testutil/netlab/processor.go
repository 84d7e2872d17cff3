package netlab

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// UseProcessor confines the machine's threads to one processor, and with them the services that start later.
// It lasts until the next boot. Commands of Run are not confined: start them with "taskset -c".
func (m *Machine) UseProcessor(cpu int) error {
	var only unix.CPUSet
	only.Set(cpu)
	return filepath.WalkDir(m.cgroup, func(path string, d fs.DirEntry, err error) error {
		var threads []byte
		if err == nil && d.Name() == "cgroup.threads" {
			threads, err = os.ReadFile(path)
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENODEV) { // a unit has just ended
			return nil
		}
		for text := range strings.FieldsSeq(string(threads)) {
			if tid, _ := strconv.Atoi(text); tid > 0 { // 0 would be the caller
				if err := unix.SchedSetaffinity(tid, &only); err != nil && !errors.Is(err, unix.ESRCH) {
					return fmt.Errorf("confine %s to processor %d: %w", m.Name, cpu, err)
				}
			}
		}
		return err
	})
}
