// Command suites runs the tests that take too long for every change. .ci/nightly and .ci/gate call it in the root of the repository.
//
//	suites nightly [-quick] [-list] [NAME...]
//	suites gate [-list] [NAME...]
//
// A name is a suite, such as chaos, or one of its parts, such as chaos/pair. A part that fails stops no other part.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, args []string) error {
	if len(args) == 0 || args[0] != "nightly" && args[0] != "gate" {
		return errors.New("the first argument must be nightly or gate")
	}
	flags := flag.NewFlagSet(args[0], flag.ExitOnError)
	list := flags.Bool("list", false, "print the commands, and run none")
	if args[0] == "gate" {
		_ = flags.Parse(args[1:]) // it exits on an error
		return gate{dir: ".", parts: catalogue("1"), out: os.Stdout}.run(ctx, flags.Args(), *list)
	}
	quick := flags.Bool("quick", false, "make each part as small as it can be")
	_ = flags.Parse(args[1:])
	return nightly(ctx, flags.Args(), *quick, *list)
}
