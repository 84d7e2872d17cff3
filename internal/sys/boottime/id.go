package boottime

import (
	"os"
	"strings"
)

// BootID identifies the machine's current boot (random(4)). It is "" if it cannot be read.
func BootID() string {
	b, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	return strings.TrimSpace(string(b))
}
