// Command raftvip-register reads and creates the cells of a pair's register on an ssh server, in an
// S3 bucket or on a file share. The daemon starts it and talks to it over standard input and output.
package main

import (
	"context"
	"io"
	"os"

	"github.com/raftvip/raftvip/cmd/raftvip-register/internal/store"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/sys/buildinfo"
)

// The linker can set another version.
var version = buildinfo.Version

const usage = `raftvip-register is started by the raftvip daemon of a pair whose tie-breaker is a register.
It reads requests from standard input and writes answers to standard output.

  raftvip-register             serve the daemon
  raftvip-register --version   print the version
`

func main() { os.Exit(run(os.Args[1:], os.Stdin, os.Stdout, os.Stderr)) }

func run(args []string, in io.Reader, out, talk io.Writer) int {
	serve := func() error { return register.Serve(context.Background(), in, out, store.Open) }
	return driver.Program{Name: "raftvip-register", Version: version, Usage: usage, Serve: serve}.Run(args, out, talk)
}
