// Command raftvip-bgp announces the addresses that a node owns to its routers by BGP. The daemon
// starts one process for each bgp block and sends requests on its standard input. See
// docs/cloud/bgp.md and docs/announce.md.
package main

import (
	"context"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/raftvip/raftvip/cmd/raftvip-bgp/internal/bgp"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/sys/buildinfo"
)

// The linker can set another version.
var version = buildinfo.Version

const usage = `raftvip-bgp is started by the raftvip daemon for each "bgp" block of its configuration.
It reads requests from standard input and writes answers to standard output, a JSON object on a line.

  raftvip-bgp             serve the daemon
  raftvip-bgp --version   print the version
`

func main() {
	program := driver.Program{Name: "raftvip-bgp", Version: version, Usage: usage, Serve: serve}
	os.Exit(program.Run(os.Args[1:], os.Stdout, os.Stderr))
}

func serve() error {
	// When the daemon has died, what is written to it must not end this program, which has
	// routes to withdraw.
	signal.Ignore(syscall.SIGPIPE)
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	d := &bgp.Driver{Log: log.New(os.Stderr, "", 0)}
	err := driver.Serve(ctx, driver.Input(), os.Stdout, d)
	stop() // a second signal ends it at once
	d.Close()
	return err
}
