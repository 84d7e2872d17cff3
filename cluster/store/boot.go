package store

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// bootFile is in the directory of the log. It holds the machine's boot ID from when the group was
// last opened.
const bootFile = "boot"

// sameBoot reports whether the machine has not rebooted since the group was last opened. If so,
// writes without a sync have survived. In doubt it returns false.
func sameBoot(dir string) bool {
	boot := boottime.BootID()
	if boot == "" {
		return false
	}
	last, err := os.ReadFile(filepath.Join(dir, bootFile))
	return err == nil && strings.TrimSpace(string(last)) == boot
}

// noteBoot records the boot ID for sameBoot. If the record is lost, a reserved vote counts as cast.
func noteBoot(dir string) error {
	boot := boottime.BootID()
	if boot == "" {
		return nil // without a boot ID, the next start assumes a reboot
	}
	f, err := os.OpenFile(filepath.Join(dir, bootFile), os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		err = errors.Join(overwrite(f, []byte(boot+"\n")), f.Close())
	}
	if err != nil {
		return fmt.Errorf("note boot: %w", err)
	}
	return nil
}
