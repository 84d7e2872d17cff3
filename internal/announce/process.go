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
)

const (
	// lateAnswer is how much longer than its deadline an answer is waited for: a driver that
	// gives up in time says why.
	lateAnswer = time.Second
	// endPatience is how long a driver may take to end when it is told that nothing follows.
	endPatience = 3 * time.Second
	// healthy is how long a driver must have run for its next end to count as the first.
	healthy = time.Minute
	// lastStart is the longest pause before a driver is started again.
	lastStart = time.Minute
)

// A Runner runs commands: a script.Executor.
type Runner interface {
	Run(context.Context, script.Command) script.Result
}

// A process is a driver that runs beside the daemon. It is started when it is asked first, and
// anew when it has ended. One that answers a single request and ends is found out, and then
// started for each.
type process struct {
	log     *slog.Logger
	runner  Runner
	command func() (script.Command, error)
	hello   message.Request
	// lease is what this node is to a group now.
	lease func(group string) level
	// died is called when it has ended and nobody had asked for that. It must not block.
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
	failed int               // ends in a row that nobody had asked for
	again  time.Time         // no start before
	why    error             // it ended last
}

// errClosed is the answer of a driver that the configuration does not name any more.
var errClosed = errors.New("it is not in the configuration any more")

// Ask has the driver carry out a request, and returns when it has answered or when its deadline
// is over. Then it is killed: what hangs would hang again. The end of ctx ends a command that
// was started for the request; others are only not waited for.
func (p *process) Ask(ctx context.Context, r message.Request) message.Answer {
	for {
		s, err := p.session(ctx, r)
		if err != nil {
			return unanswered(err)
		}
		a, err := s.ask(ctx, r)
		switch {
		case s.single && ctx.Err() != nil:
			s.stop("it was asked for nothing any more")
		case s.single:
			s.end()
		}
		if err == nil {
			return a
		}
		if s.single || !p.isSingle() {
			return unanswered(err)
		}
		// It had ended after hello, as such a command does, and has not read this.
	}
}

// unanswered is what counts as the answer where there is none.
func unanswered(err error) message.Answer {
	var e *message.Error
	if !errors.As(err, &e) {
		e = &message.Error{Class: message.Retryable, Text: err.Error()}
	}
	return message.Answer{Error: e}
}

// Hurry has the driver started at the next request, however often it has ended.
func (p *process) Hurry() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.again = time.Time{}
}

// Renew has the driver told until when a group is owned here in an epoch. It never blocks.
func (p *process) Renew(group string, epoch uint64) {
	p.mu.Lock()
	s := p.now
	p.mu.Unlock()
	if s != nil {
		s.renew(group, epoch)
	}
}

// Close tells the driver that nothing follows, and returns when it has ended.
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

// session returns a process of the driver that can be asked r.
func (p *process) session(ctx context.Context, r message.Request) (*session, error) {
	p.starting.Lock()
	defer p.starting.Unlock()
	if ctx.Err() != nil { // another may have been started meanwhile, and taken its time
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
		err = &message.Error{Class: message.Config, Text: fmt.Sprintf("it speaks version %d of the messages, and this raftvip version %d; install both of one release", a.Version, message.Version)}
	default:
		return s, nil
	}
	s.refuse(err)
	return nil, err
}

// environment has a request for commands that do not want to read JSON.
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

// start starts the command, for one request r or to be asked that first.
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
	c.Streams = &script.Streams{In: in, Out: out, Err: &chatter{log: p.log}}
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
		p.log.Info("the driver answers one request and ends; it is started for each")
		return
	}
	if ran > healthy {
		p.failed = 0
	}
	p.failed++
	pause := doubled(firstPause, p.failed, lastStart)
	p.again, p.why = time.Now().Add(pause), s.why(r)
	p.log.Warn("driver ended", "reason", p.why, "again_in", pause)
	p.died()
}

// id is one that no other request of this driver has.
func (p *process) id() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ids++
	return p.ids
}

// stamped is a request with what is left of the lease at this moment.
func (p *process) stamped(r message.Request) message.Request {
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
