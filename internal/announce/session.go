package announce

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/wait"
)

// A session is one run of a driver's command, from its start to its end.
type session struct {
	p       *process
	in, out *os.File // this end of the pipes
	single  bool     // it was started for one request
	// requests is unbuffered, so a driver that does not read blocks only the requester.
	requests chan message.Request
	wake     chan struct{} // cap 1: leases has changed
	over     chan struct{} // closed when nothing more is answered

	mu       sync.Mutex
	leases   map[string]uint64 // pending lease updates: epochs by group
	waiting  map[uint64]chan message.Answer
	left     map[uint64]bool // abandoned requests
	answered int
	ending   *time.Timer // not nil once the driver's input is closed
	kill     context.CancelFunc
	killed   string // why, or ""
	refused  error  // why the driver is unusable, or nil
	err      error  // returned to requesters after the session is over
}

func newSession(p *process, in, out *os.File, single bool) *session {
	return &session{
		p: p, in: in, out: out, single: single,
		requests: make(chan message.Request), wake: make(chan struct{}, 1), over: make(chan struct{}),
		leases: make(map[string]uint64), waiting: make(map[uint64]chan message.Answer), left: make(map[uint64]bool), kill: func() {},
	}
}

// run runs the command until it ends.
func (s *session) run(c script.Command) {
	ctx, kill := context.WithCancel(context.Background())
	defer kill()
	s.mu.Lock()
	s.kill = kill
	if s.killed != "" {
		kill()
	}
	s.mu.Unlock()
	var streams sync.WaitGroup
	written := make(chan struct{})
	streams.Go(func() { s.write(written) })
	streams.Go(s.read)
	begun := time.Now()
	result := s.p.runner.Run(ctx, c)
	// Read the remaining output with a deadline: a child of the driver may hold the pipe open.
	_ = s.out.SetReadDeadline(time.Now().Add(lateAnswer))
	_ = s.in.SetWriteDeadline(time.Now())
	close(written)
	streams.Wait()
	s.in.Close()
	s.out.Close()
	why := s.why(result)
	s.mu.Lock()
	s.err = why
	if s.ending != nil {
		s.ending.Stop()
	}
	s.mu.Unlock()
	s.p.ended(s, result, time.Since(begun))
	close(s.over)
}

// why returns the reason that the driver ended.
func (s *session) why(r script.Result) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.refused != nil:
		return s.refused
	case s.killed != "":
		return errors.New(s.killed)
	}
	text := "the driver " + r.Text
	if r.Exited && r.Status == 0 {
		text = "the driver ended without an answer"
	}
	if last := strings.TrimSpace(r.Output[strings.LastIndexByte(strings.TrimRight(r.Output, "\n"), '\n')+1:]); last != "" {
		text += ": " + last
	}
	return errors.New(text)
}

// refuse ends a driver that cannot be used.
func (s *session) refuse(why error) {
	s.mu.Lock()
	s.refused = why
	s.mu.Unlock()
	s.end()
}

// answeredOnce tells whether the driver ended by itself after its first answer.
func (s *session) answeredOnce() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.answered == 1 && s.ending == nil && s.killed == ""
}

// ask sends a request and waits for its answer.
func (s *session) ask(ctx context.Context, r message.Request) (message.Answer, error) {
	if ctx.Err() != nil {
		return message.Answer{}, notWaitedFor(ctx)
	}
	r.ID = s.p.id()
	answer := make(chan message.Answer, 1)
	s.mu.Lock()
	s.waiting[r.ID] = answer
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.waiting[r.ID] != nil {
			delete(s.waiting, r.ID)
			s.left[r.ID] = true
		}
	}()
	deadline := time.Duration(r.DeadlineMS) * time.Millisecond
	late := time.NewTimer(deadline + lateAnswer)
	defer late.Stop()
	requests := s.requests
	for {
		select {
		case requests <- r:
			requests = nil
		case a := <-answer:
			return a, nil
		case <-s.over:
			select {
			case a := <-answer: // answered just before the exit
				return a, nil
			default:
				return message.Answer{}, s.err
			}
		case <-late.C:
			why := fmt.Sprintf("the driver did not answer %s within %s and was killed", r.Do, display.Duration(deadline))
			s.stop(why)
			return message.Answer{}, errors.New(why)
		case <-ctx.Done():
			return message.Answer{}, notWaitedFor(ctx)
		}
	}
}

func notWaitedFor(ctx context.Context) error {
	return fmt.Errorf("stopped waiting for the driver: %w", context.Cause(ctx))
}

// renew queues a lease update.
func (s *session) renew(group string, epoch uint64) {
	s.mu.Lock()
	s.leases[group] = epoch
	s.mu.Unlock()
	wait.Notify(s.wake)
}

// stop kills the driver.
func (s *session) stop(why string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.killed = cmp.Or(s.killed, why)
	s.kill()
}

// end closes the driver's input, and kills the driver if it does not exit in time. It does not
// block.
func (s *session) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending == nil {
		s.in.Close()
		s.ending = time.AfterFunc(exitTimeout, func() { s.stop("the driver did not exit and was killed") })
	}
}

// write writes requests and leases until ended is closed or the driver does not read any more.
func (s *session) write(ended <-chan struct{}) {
	put := func(r message.Request) bool {
		b, err := json.Marshal(s.p.withLease(r))
		if err != nil {
			panic("announce: a request cannot be encoded: " + err.Error()) // plain data
		}
		_, err = s.in.Write(append(b, '\n'))
		return err == nil
	}
	for {
		select {
		case <-ended:
			return
		case r := <-s.requests:
			if !put(r) {
				return // run records the exit
			}
			if s.single {
				s.in.Close() // the command may read until EOF
				return
			}
		case <-s.wake:
			s.mu.Lock()
			leases := s.leases
			s.leases = make(map[string]uint64)
			s.mu.Unlock()
			for group, epoch := range leases {
				if !put(message.Request{Do: message.Lease, Group: group, Epoch: epoch}) {
					return
				}
			}
		}
	}
}

// read reads the driver's output until EOF.
func (s *session) read() {
	lines := bufio.NewScanner(s.out)
	lines.Buffer(nil, message.MaxLine)
	other := outputLogger{log: s.p.log}
	for lines.Scan() {
		var a message.Answer
		if !bytes.HasPrefix(bytes.TrimSpace(lines.Bytes()), []byte("{")) || json.Unmarshal(lines.Bytes(), &a) != nil {
			other.say(lines.Text())
		} else if !s.deliver(a) {
			other.say("unexpected answer: " + lines.Text())
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		s.stop(fmt.Sprintf("the driver wrote a line of more than %d bytes and was killed", message.MaxLine))
	}
}

// deliver passes an answer to its requester and reports whether the answer was expected. An answer
// without an ID belongs to the only pending request.
func (s *session) deliver(a message.Answer) bool {
	if a.OK {
		a.Error = nil
	} else if a.Error == nil {
		a.Error = &message.Error{Class: message.Retryable, Text: "the driver failed and did not say why"}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.ID == 0 && len(s.waiting) == 1 {
		for id := range s.waiting {
			a.ID = id
		}
	}
	to := s.waiting[a.ID]
	if to == nil {
		late := s.left[a.ID]
		delete(s.left, a.ID)
		return late
	}
	s.answered++
	delete(s.waiting, a.ID)
	to <- a
	return true
}
