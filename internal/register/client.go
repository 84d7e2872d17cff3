package register

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"

	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/wait"
)

// maxError limits the length of an error text that comes from a store.
const maxError = 600

var errStopped = errors.New("the register is no longer in use")

// A Client reads and creates the cells of one register. Its methods may be called concurrently, and
// return as soon as their context ends. Calls made before Run wait for it.
type Client struct {
	location Location
	local    Local
	log      *slog.Logger
	calls    chan call
	stopped  chan struct{}
}

// A call is a request on its way from the caller to Run.
type call struct {
	request
	ctx    context.Context
	answer chan answer // has room for the one answer
}

func newCall(ctx context.Context, r request) call { return call{r, ctx, make(chan answer, 1)} }

func (c call) fail(err error) { c.answer <- answer{Error: err.Error()} }

// New returns a client for the register at a location. log may be nil.
func New(location Location, local Local, log *slog.Logger) *Client {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	return &Client{location, local, log.With("register", location.String()), make(chan call), make(chan struct{})}
}

// Run keeps the driver running until ctx ends, and then returns nil. A driver that cannot start
// fails the calls, not Run. Run may be called once.
func (c *Client) Run(ctx context.Context) error {
	defer close(c.stopped)
	executor := script.NewExecutor()
	var serving sync.WaitGroup
	defer serving.Wait()
	// The executor outlives ctx, because it has to stop the processes.
	forking, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	serving.Go(func() { executor.Serve(forking) })
	if c.location.Kind == Exec {
		c.runCommands(ctx, executor)
	} else {
		c.supervise(ctx, func(first []call) error { return c.runDriver(ctx, executor, first) })
	}
	return nil
}

// Create writes a cell unless it exists. After an error the outcome is unknown: the cell may have
// been created, or may still be created later.
func (c *Client) Create(ctx context.Context, cell, value string) (created bool, err error) {
	a, err := c.ask(ctx, request{Do: opCreate, Cell: cell, Value: value})
	return a.Created, err
}

// Read returns the value of a cell.
func (c *Client) Read(ctx context.Context, cell string) (value string, found bool, err error) {
	a, err := c.ask(ctx, request{Do: opRead, Cell: cell})
	return a.Value, a.Found, err
}

func (c *Client) ask(ctx context.Context, r request) (answer, error) {
	a, err := c.exchange(ctx, r)
	switch {
	case err != nil:
	case a.Error != "":
		err = errors.New(display.Line(display.Truncate(a.Error, maxError)))
	case a.Found:
		err = checkValue(a.Value)
	}
	if err == nil {
		return a, nil
	}
	if r.Do != opPrepare {
		err = fmt.Errorf("%s a cell in %s: %w", r.Do, c.location, err)
	}
	return answer{}, err
}

func (c *Client) exchange(ctx context.Context, r request) (answer, error) {
	if err := errors.Join(r.check(), context.Cause(ctx)); err != nil {
		return answer{}, err
	}
	r.Urgent = wait.IsUrgent(ctx)
	call, calls := newCall(ctx, r), c.calls
	for {
		select {
		case calls <- call:
			calls = nil
		case a := <-call.answer:
			return a, nil
		case <-c.stopped:
			return answer{}, errStopped
		case <-ctx.Done():
			return answer{}, fmt.Errorf("no answer: %w", context.Cause(ctx))
		}
	}
}

// Files in Local.Dir that "raftvip tiebreak set" creates for an ssh register.
const (
	OwnKey        = "register_key"
	OwnKnownHosts = "register_known_hosts"
)

// A Login says what a node still needs in order to log in to an ssh register. Keys are bytes, so that
// no text of another node can reach a command or a file.
type Login struct {
	// HostKey is the server's key in the wire format. Trusted means that the node has pinned it.
	HostKey []byte `json:"host_key"`
	Trusted bool   `json:"trusted"`
	// Refused is the node's Ed25519 public key if the server does not accept it yet.
	Refused []byte `json:"refused,omitempty"`
	// Dropbear is true if the server is Dropbear, whose authorized_keys differs from OpenSSH's.
	Dropbear bool `json:"dropbear,omitempty"`
}

// A Preparer is a Store with a login that can be set up, or a Client.
type Preparer interface {
	// Prepare tries to log in. It pins hostKey, unless that is nil or the server's key is pinned
	// already. It creates a key for the node if the server accepts no other.
	Prepare(ctx context.Context, hostKey []byte) (Login, error)
}

// Prepare implements Preparer.
func (c *Client) Prepare(ctx context.Context, hostKey []byte) (Login, error) {
	a, err := c.ask(ctx, request{Do: opPrepare, HostKey: hostKey})
	return a.Login, err
}

func prepare(ctx context.Context, store Store, hostKey []byte) (Login, error) {
	if p, ok := store.(Preparer); ok {
		return p.Prepare(ctx, hostKey)
	}
	return Login{}, errors.New("this kind of register has no login")
}
