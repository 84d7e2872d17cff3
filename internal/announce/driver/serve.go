package driver

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
)

// A Driver moves addresses in the network. Its methods may be called concurrently. A *message.Error
// carries its own class; any other error counts as message.Retryable.
type Driver interface {
	// Hello takes the settings. It is called once, before all others.
	Hello(ctx context.Context, s message.Settings) error
	// Do carries out Preflight, Observe, Ensure or Release. The context has the lease of the
	// request's group (Permit), and ends with the request's deadline.
	Do(ctx context.Context, r message.Request) (message.Answer, error)
}

// A Lapser is a Driver that must act when a lease ends, even without a request.
type Lapser interface {
	// Lapsed says that the group is not owned here any more. It must not block.
	Lapsed(group string)
}

// Serve executes the requests from in until EOF. EOF means that the daemon is gone, so when Serve
// returns every lease has lapsed and no request is running. Cancelling ctx cancels the running
// requests, and also stops the reading if in supports deadlines (see Input).
func Serve(ctx context.Context, in io.Reader, out io.Writer, d Driver) error {
	if in, ok := in.(interface{ SetReadDeadline(time.Time) error }); ok {
		defer context.AfterFunc(ctx, func() { _ = in.SetReadDeadline(time.Unix(1, 0)) })()
	}
	ctx, cancel := context.WithCancel(ctx)
	s := &server{driver: d, out: json.NewEncoder(out), leases: newLeases(d)}
	defer s.running.Wait()
	defer s.leases.end()
	defer cancel()
	lines := bufio.NewScanner(in)
	lines.Buffer(nil, message.MaxLine)
	for lines.Scan() {
		var r message.Request
		if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
			return fmt.Errorf("read a request: %w", err)
		}
		if err := s.take(ctx, r); err != nil {
			return err
		}
	}
	if err := lines.Err(); err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("read a request: %w", err)
	}
	return nil
}

// Input returns the standard input, with support for deadlines if it is a pipe.
func Input() *os.File {
	if err := syscall.SetNonblock(syscall.Stdin, true); err != nil {
		return os.Stdin
	}
	return os.NewFile(uintptr(syscall.Stdin), os.Stdin.Name())
}

type server struct {
	driver  Driver
	leases  *leases
	greeted bool
	running sync.WaitGroup

	mu  sync.Mutex // guards out
	out *json.Encoder
}

// take starts a request. It returns an error if serving cannot continue.
func (s *server) take(ctx context.Context, r message.Request) error {
	if r.Group != "" {
		s.leases.set(r.Group, r.Epoch, r.Until())
	}
	switch {
	case r.Do == message.Lease:
		return nil
	case r.Do == message.Hello:
		if r.Settings == nil {
			r.Settings = &message.Settings{}
		}
		err := s.driver.Hello(ctx, *r.Settings)
		s.greeted = err == nil
		return s.answer(r, message.Answer{Version: message.Version}, err)
	case !s.greeted:
		return s.answer(r, message.Answer{}, &message.Error{Class: message.Config, Text: "the first request must be hello"})
	}
	s.running.Go(func() {
		ctx := ctx
		if r.DeadlineMS > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, time.Duration(r.DeadlineMS)*time.Millisecond)
			defer cancel()
		}
		a, err := s.driver.Do(context.WithValue(ctx, permitKey{}, s.leases.permit(r.Group, r.Epoch)), r)
		// A daemon that stops reading answers also closes the input, which ends Serve.
		_ = s.answer(r, a, err)
	})
	return nil
}

func (s *server) answer(r message.Request, a message.Answer, err error) error {
	a.ID, a.OK = r.ID, err == nil
	if err != nil && !errors.As(err, &a.Error) {
		a.Error = &message.Error{Class: message.Retryable, Text: err.Error()}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.out.Encode(a); err != nil {
		return fmt.Errorf("write an answer: %w", err)
	}
	return nil
}

// A Program is one of the bundled commands that the daemon starts.
type Program struct {
	Name, Version, Usage string
	Serve                func() error
}

// Run serves the daemon, or answers --help or --version. It returns the exit code.
func (p Program) Run(args []string, out, talk io.Writer) int {
	switch {
	case len(args) == 1 && (args[0] == "--help" || args[0] == "-h"):
		fmt.Fprint(out, p.Usage)
	case len(args) == 1 && args[0] == "--version":
		fmt.Fprintln(out, p.Name, p.Version)
	case len(args) > 0:
		fmt.Fprintf(talk, "error: %q is not known\nhint: see \"%s --help\"\n", args[0], p.Name)
		return 2
	default:
		if err := p.Serve(); err != nil {
			fmt.Fprintln(talk, "error:", err)
			return 1
		}
	}
	return 0
}
