package announce

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait/backoff"
)

const (
	// lateAnswer is the grace period after a deadline. It lets a driver that times out report why.
	lateAnswer = time.Second
	// exitTimeout is how long a driver may take to exit after its input is closed.
	exitTimeout = 3 * time.Second
	// healthy is the run time after which a driver's restart backoff is reset.
	healthy = time.Minute
	// lastStart is the longest pause before a driver is started again.
	lastStart = time.Minute
)

// A Runner runs commands: a script.Executor.
type Runner interface {
	Run(context.Context, script.Command) script.Result
}

// A process is a driver that runs as a child program. It starts at the first request and restarts
// after an exit. A driver that exits after one answer is detected and then started for each
// request.
type process struct {
	log     *slog.Logger
	runner  Runner
	command func() (script.Command, error)
	hello   message.Request
	// lease returns this node's current ownership of a group.
	lease func(group string) ownership
	// died is called when the driver exits unexpectedly. It must not block.
	died func()
	// maySingle: the driver is an operator's own command.
	maySingle bool

	starting sync.Mutex     // one start at a time
	running  sync.WaitGroup // sessions

	mu     sync.Mutex
	ids    uint64
	closed bool
	single bool
	now    *session
	all    map[*session]bool // with those that were started for one request
	failed int               // consecutive unexpected exits
	again  time.Time         // earliest time of the next start
	why    error             // reason of the last exit
}

// errClosed is the answer of a driver that the configuration does not name any more.
var errClosed = errors.New("the announcer was removed from the configuration")

// Ask sends a request and waits for the answer or the deadline. At the deadline it kills the
// driver, which would probably hang again. Cancelling ctx stops a command that was started for this
// request; a long-lived driver keeps running.
func (p *process) Ask(ctx context.Context, r message.Request) message.Answer {
	for {
		s, err := p.session(ctx, r)
		if err != nil {
			return unanswered(err)
		}
		a, err := s.ask(ctx, r)
		switch {
		case s.single && ctx.Err() != nil:
			s.stop("the driver is no longer needed")
		case s.single:
			s.end()
		}
		if err == nil {
			return a
		}
		if s.single || !p.isSingle() {
			return unanswered(err)
		}
		// A one-shot command exited after hello and has not read this request.
	}
}

// unanswered turns an error into a failed answer.
func unanswered(err error) message.Answer {
	e, ok := errors.AsType[*message.Error](err)
	if !ok {
		e = &message.Error{Class: message.Retryable, Text: err.Error()}
	}
	return message.Answer{Error: e}
}

// Hurry lets the next request start the driver without backoff.
func (p *process) Hurry() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.again = time.Time{}
}

// Renew queues a lease update for a group and epoch. It never blocks.
func (p *process) Renew(group string, epoch uint64) {
	p.mu.Lock()
	s := p.now
	p.mu.Unlock()
	if s != nil {
		s.renew(group, epoch)
	}
}

// Close closes the driver's input and waits until it has exited.
func (p *process) Close() {
	p.mu.Lock()
	p.closed = true
	for s := range p.all {
		s.end()
	}
	p.mu.Unlock()
	p.running.Wait()
}

func (p *process) isSingle() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.single
}

// session returns a running session that can take r.
func (p *process) session(ctx context.Context, r message.Request) (*session, error) {
	p.starting.Lock()
	defer p.starting.Unlock()
	if ctx.Err() != nil { // waiting for another start may have taken long
		return nil, notWaitedFor(ctx)
	}
	p.mu.Lock()
	s, single, closed, wait, why := p.now, p.single, p.closed, time.Until(p.again), p.why
	p.mu.Unlock()
	switch {
	case closed:
		return nil, errClosed
	case single:
		return p.start(true, r)
	case s != nil:
		return s, nil
	case wait > 0:
		e := *unanswered(why).Error
		e.RetryAfterMS = wait.Milliseconds()
		return nil, &e
	}
	s, err := p.start(false, p.hello)
	if err != nil {
		return nil, err
	}
	a, err := s.ask(context.WithoutCancel(ctx), p.hello) // others may wait for it, too
	switch {
	case err != nil:
	case a.Error != nil:
		err = a.Error
	case a.Version > message.Version:
		err = &message.Error{Class: message.Config, Text: fmt.Sprintf("the driver uses protocol version %d and this raftvip uses version %d; install both from one release", a.Version, message.Version)}
	default:
		return s, nil
	}
	s.refuse(err)
	return nil, err
}

// environment encodes a request as environment variables, for commands that do not parse JSON.
func environment(r message.Request) []string {
	var addresses []string
	for _, a := range r.Addresses {
		addresses = append(addresses, netip.PrefixFrom(a.Address, a.Length).String())
	}
	return []string{
		"RAFTVIP_DO=" + string(r.Do), "RAFTVIP_NODE=" + r.Node, "RAFTVIP_INSTANCE=" + r.Instance,
		fmt.Sprintf("RAFTVIP_TERM=%d", r.Epoch), "RAFTVIP_ADDRESSES=" + strings.Join(addresses, " "),
	}
}

// start starts the command. r is its first request, or its only request if single is set.
func (p *process) start(single bool, r message.Request) (*session, error) {
	c, err := p.command()
	if err != nil {
		return nil, &message.Error{Class: message.Config, Text: err.Error()}
	}
	in, toDriver, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	fromDriver, out, err := os.Pipe()
	if err != nil {
		in.Close()
		toDriver.Close()
		return nil, fmt.Errorf("make a pipe: %w", err)
	}
	if p.maySingle {
		c.Env = environment(r)
	}
	s := newSession(p, toDriver, fromDriver, single)
	c.Streams = &script.Streams{In: in, Out: out, Err: &outputLogger{log: p.log}}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		in.Close()
		out.Close()
		toDriver.Close()
		fromDriver.Close()
		return nil, errClosed
	}
	if !single {
		p.now = s
	}
	if p.all == nil {
		p.all = make(map[*session]bool)
	}
	p.all[s] = true
	p.running.Go(func() { s.run(c) })
	return s, nil
}

// ended notes the end of a process.
func (p *process) ended(s *session, r script.Result, ran time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.all, s)
	if p.now != s {
		return // it was started for one request
	}
	p.now = nil
	if p.closed {
		return
	}
	if p.maySingle && r.Exited && r.Status == 0 && s.answeredOnce() {
		p.single = true
		p.log.Info("the driver exits after one request; it is started again for each request")
		return
	}
	if ran > healthy {
		p.failed = 0
	}
	p.failed++
	pause := backoff.Nth(p.failed, time.Second, lastStart)
	p.again, p.why = time.Now().Add(pause), s.why(r)
	p.log.Warn("driver ended", "reason", p.why, "again_in", pause)
	p.died()
}

// id returns a request ID that is unique for this driver.
func (p *process) id() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ids++
	return p.ids
}

// withLease returns the request with the current lease filled in.
func (p *process) withLease(r message.Request) message.Request {
	r.Version, r.LeaseEnd, r.LeaseMS = message.Version, 0, 0
	if r.Epoch == 0 {
		return r
	}
	if l := p.lease(r.Group); l.epoch == r.Epoch {
		if left := l.until - boottime.Now(); left > 0 {
			r.LeaseEnd, r.LeaseMS = l.until.Seconds(), left.Milliseconds()
		}
	}
	return r
}
