// Command raftvip-register reads and creates the cells of a pair's register on an ssh server, in an
// S3 bucket or on a file share. The daemon starts it and talks to it over standard input and output.
package main

import (
	"context"
	"fmt"
	"io"
	"os"

	"github.com/raftvip/raftvip/cmd/raftvip-register/internal/store"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/sys/buildinfo"
)

// version is set by the linker.
var version = buildinfo.Unknown

const usage = `raftvip-register is started by the raftvip daemon of a pair whose tie-breaker is a register.
It reads requests from standard input and writes answers to standard output.

  raftvip-register             serve the daemon
  raftvip-register --version   print the version
`

func main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

func run(args []string, in io.Reader, out, talk io.Writer) int {
	switch {
	case len(args) == 1 && (args[0] == "--help" || args[0] == "-h"):
		fmt.Fprint(out, usage)
		return 0
	case len(args) == 1 && args[0] == "--version":
		fmt.Fprintln(out, "raftvip-register", buildinfo.Version(version))
		return 0
	case len(args) > 0:
		fmt.Fprintf(talk, "error: %q is not known\nhint: see \"raftvip-register --help\"\n", args[0])
		return 2
	}
	if err := register.Serve(context.Background(), in, out, store.Open); err != nil {
		fmt.Fprintln(talk, "error:", err)
		return 1
	}
	return 0
}
