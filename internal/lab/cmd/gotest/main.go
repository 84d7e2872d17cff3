// Command gotest runs go test, and also fails if a test is skipped for a reason that is not
// allowed. It prints the output of failed tests, a line for each package, and the slowest tests.
//
//	go run ./internal/lab/cmd/gotest -allow-skip 'needs root' -- -race ./...
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
)

func main() {
	allow := flag.String("allow-skip", "", "accept a skip whose reason matches `REGEXP`")
	flag.Parse()
	if err := run(*allow, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "error:", err)
		os.Exit(1)
	}
}

func run(allow string, args []string) (err error) {
	r := newReport(os.Stdout)
	if allow != "" {
		if r.allowSkip, err = regexp.Compile(allow); err != nil {
			return fmt.Errorf("-allow-skip: %w", err)
		}
	}
	cmd := exec.Command("go", append([]string{"test", "-json"}, args...)...)
	cmd.Stderr = os.Stderr
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	if err = r.read(events); err != nil {
		err = errors.Join(err, cmd.Process.Kill())
	}
	return errors.Join(err, cmd.Wait(), r.finish())
}
