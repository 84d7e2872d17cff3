// Command raftvip keeps virtual IP addresses alive where multicast does not work:
// the daemon (raftvip run) and the commands to operate it.
package main

import (
	"os"
	"runtime"

	"github.com/raftvip/raftvip/internal/cli"
	"github.com/raftvip/raftvip/internal/sys/buildinfo"
)

// The linker can set another version.
var version = buildinfo.Version

func main() {
	// Go samples allocations in any program that can dump its goroutines. Nothing reads the
	// samples here, and their tables never shrink.
	runtime.MemProfileRate = 0
	os.Exit(cli.Main(version, os.Args[1:]))
}
