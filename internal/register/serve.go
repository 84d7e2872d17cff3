package register

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/wait"
)

// protocol is the version of the JSON lines between a Client and its driver: one hello, then
// requests, which are answered in any order.
const protocol = 1

// requestTimeout limits the work on one request.
const requestTimeout = 10 * time.Second

type hello struct {
	Protocol int    `json:"protocol"`
	Location string `json:"location"`
	Local    Local  `json:"local"`
}

type operation string

const (
	opCreate  operation = "create"
	opRead    operation = "read"
	opPrepare operation = "prepare"
	opPing    operation = "ping" // answered by the driver without the store
)

type request struct {
	ID      uint64    `json:"id"`
	Do      operation `json:"do"`
	Cell    string    `json:"cell,omitempty"`
	Value   string    `json:"value,omitempty"`
	HostKey []byte    `json:"host_key,omitempty"`
	// Urgent passes wait.Urgently on to the store.
	Urgent bool `json:"urgent,omitempty"`
}

func (r request) check() error {
	switch r.Do {
	case opCreate:
		return errors.Join(checkCell(r.Cell), checkValue(r.Value))
	case opRead:
		return checkCell(r.Cell)
	case opPing, opPrepare:
		return nil
	}
	return fmt.Errorf("unknown request %q", r.Do)
}

type answer struct {
	ID      uint64 `json:"id"`
	Created bool   `json:"created,omitempty"`
	Found   bool   `json:"found,omitempty"`
	Value   string `json:"value,omitempty"`
	Login   Login  `json:"login,omitzero"`
	Error   string `json:"error,omitempty"`
}

// A Store is the driver's side of a register. Its methods have the meaning of the Client's, and are
// called concurrently with valid cells and values.
type Store interface {
	// Run keeps the store ready for a request until ctx ends, which is after the last request.
	Run(ctx context.Context) error
	Create(ctx context.Context, cell, value string) (created bool, err error)
	Read(ctx context.Context, cell string) (value string, found bool, err error)
}

// Serve answers a Client's requests until in ends. open must not use the network.
func Serve(ctx context.Context, in io.Reader, out io.Writer, open func(Location, Local) (Store, error)) error {
	requests := json.NewDecoder(in)
	var h hello
	if err := requests.Decode(&h); err != nil {
		return fmt.Errorf("read the daemon's first message: %w", err)
	}
	if h.Protocol != protocol {
		return fmt.Errorf("the daemon uses protocol version %d and the driver uses version %d; install both from one release and restart raftvip", h.Protocol, protocol)
	}
	location, err := Parse(h.Location)
	if err != nil {
		return err
	}
	store, err := open(location, h.Local)
	if err != nil {
		return err
	}
	keeping, closeStore := context.WithCancel(context.WithoutCancel(ctx))
	ran := make(chan error, 1)
	go func() { ran <- store.Run(keeping) }()
	ctx, stop := context.WithCancel(ctx)
	var running sync.WaitGroup
	var writing sync.Mutex
	for {
		var r request
		if err = requests.Decode(&r); err != nil {
			break
		}
		running.Go(func() {
			a := perform(ctx, store, r)
			writing.Lock()
			defer writing.Unlock()
			// This fails only if the daemon is gone, which also ends the input.
			_ = json.NewEncoder(out).Encode(a)
		})
	}
	stop()
	running.Wait()
	closeStore()
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return errors.Join(err, <-ran)
}

func perform(ctx context.Context, store Store, r request) answer {
	ctx, cancel := context.WithTimeoutCause(ctx, requestTimeout, fmt.Errorf("the store has not answered within %s", requestTimeout))
	defer cancel()
	if r.Urgent {
		ctx = wait.Urgently(ctx)
	}
	a, err := answer{ID: r.ID}, r.check()
	switch {
	case err != nil:
	case r.Do == opCreate:
		a.Created, err = store.Create(ctx, r.Cell, r.Value)
	case r.Do == opRead:
		a.Value, a.Found, err = store.Read(ctx, r.Cell)
	case r.Do == opPrepare:
		a.Login, err = prepare(ctx, store, r.HostKey)
	}
	if err != nil {
		return answer{ID: r.ID, Error: err.Error()}
	}
	return a
}
