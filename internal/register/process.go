package register

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/script"
)

const (
	// restartInterval is the least time between two starts of a driver.
	restartInterval = time.Second
	// retryInterval is the pause before a driver that fails at once is started without a call.
	retryInterval = 30 * time.Second
	// exitTimeout is how long a driver that has closed its output may take to exit.
	exitTimeout = time.Second
)

// supervise calls run, which returns when the driver has ended, until ctx ends.
func (c *Client) supervise(ctx context.Context, run func(first []call) error) {
	var first []call
	var logged string
	for ctx.Err() == nil {
		began := time.Now()
		err := run(first)
		if ctx.Err() != nil {
			return
		}
		var pause time.Duration
		if time.Since(began) < restartInterval {
			pause = retryInterval
		}
		if err.Error() != logged || time.Since(began) > retryInterval {
			logged = err.Error()
			c.log.Warn("driver ended", "reason", err, "again_in", pause)
		}
		first = c.pause(ctx, pause, began.Add(restartInterval), err)
	}
}

// pause waits for d, or for the first call after earliest, which it returns. Earlier calls fail.
func (c *Client) pause(ctx context.Context, d time.Duration, earliest time.Time, why error) []call {
	for over := time.After(d); ; {
		select {
		case next := <-c.calls:
			if !time.Now().Before(earliest) {
				return []call{next}
			}
			next.fail(why)
		case <-over:
			return nil
		case <-ctx.Done():
			return nil
		}
	}
}

// runDriver runs one driver process, and returns why it has ended.
func (c *Client) runDriver(ctx context.Context, executor *script.Executor, first []call) (why error) {
	s := newSession(first)
	defer func() { s.fail(why) }()
	argv, err := c.driver()
	if err != nil {
		return err
	}
	p, err := start(ctx, executor, script.Command{Argv: argv, Own: true})
	if err != nil {
		return err
	}
	err = s.run(ctx, hello{protocol, c.location.String(), c.local}, c.calls, p.in, p.out)
	if !errors.Is(err, io.EOF) {
		s.fail(err)
		p.wait(0)
		return err
	}
	return fmt.Errorf("the driver %s %s", argv[0], describe(p.wait(exitTimeout)))
}

// driver returns the command line of the driver.
func (c *Client) driver() ([]string, error) {
	argv, pkg := []string{"raftvip-register"}, "raftvip"
	if c.location.Kind == Azure || c.location.Kind == GCS {
		argv, pkg = []string{"raftvip-cloud", "register"}, "raftvip-cloud"
	}
	var err error
	if name := argv[0]; c.local.Driver != "" {
		argv[0] = c.local.Driver
	} else if argv[0], err = script.LookupBundled(name); err != nil {
		return nil, fmt.Errorf("%w; install the package %s, or run in raftvip's source directory: GOBIN=/usr/local/sbin go install ./cmd/%s", err, pkg, name)
	}
	return argv, nil
}

// A process is a running command with pipes to its standard input and output.
type process struct {
	in, out *os.File
	stop    context.CancelCauseFunc
	ended   chan script.Result
}

// start starts a command. The caller must call wait.
func start(ctx context.Context, executor *script.Executor, command script.Command) (*process, error) {
	stdin, in, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	out, stdout, err := os.Pipe()
	if err != nil {
		stdin.Close()
		in.Close()
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	command.Streams = &script.Streams{In: stdin, Out: stdout, Err: io.Discard}
	ctx, stop := context.WithCancelCause(ctx)
	p := &process{in, out, stop, make(chan script.Result, 1)}
	go func() {
		result := executor.Run(ctx, command)
		// A child of the command may keep the pipe open. The call fails if the pipe is closed.
		_ = out.SetReadDeadline(time.Now().Add(exitTimeout))
		p.ended <- result
	}()
	return p, nil
}

// wait closes the pipes and waits for the process, which is stopped after grace.
func (p *process) wait(grace time.Duration) script.Result {
	p.in.Close()
	p.out.Close()
	defer p.stop(nil)
	defer time.AfterFunc(grace, func() { p.stop(errors.New("it did not exit")) }).Stop()
	return <-p.ended
}

// describe says how a process ended, with the end of its standard error.
func describe(r script.Result) string {
	if output := strings.Join(strings.Fields(r.Output), " "); output != "" {
		return r.Text + ": " + strings.TrimPrefix(output, "error: ")
	}
	return r.Text
}
