package register

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"
)

const (
	// hungAfter is the age of an unanswered request at which the driver is replaced. A working
	// driver has reported its own timeout by then.
	hungAfter = requestTimeout + time.Second
	// pingInterval is the idle time after which the driver must show that it still answers.
	pingInterval = 10 * time.Second
	// maxPending limits the unanswered requests. Further calls wait.
	maxPending = 256
)

var errHung = fmt.Errorf("the driver has not answered within %s; if the register is a file share, check its mount", hungAfter)

// A session matches the answers of one driver process with the calls.
type session struct {
	lastID  uint64
	pending []pendingCall // oldest first
	unsent  chan request
}

type pendingCall struct {
	call
	since time.Time
}

func newSession(first []call) *session {
	s := &session{unsent: make(chan request, maxPending)}
	for _, c := range first {
		s.send(c)
	}
	return s
}

func (s *session) send(c call) {
	s.lastID++
	c.ID = s.lastID
	s.pending = append(s.pending, pendingCall{c, time.Now()})
	s.unsent <- c.request
}

// fail ends the unanswered calls.
func (s *session) fail(why error) {
	for _, p := range s.pending {
		p.fail(why)
	}
	s.pending = nil
}

// run passes calls to the driver until it hangs or closes its output, which gives io.EOF.
func (s *session) run(ctx context.Context, h hello, calls <-chan call, to io.WriteCloser, from io.ReadCloser) error {
	ctx, end := context.WithCancelCause(ctx)
	answers := make(chan answer)
	var pipes sync.WaitGroup
	pipes.Go(func() { s.write(h, to) })
	pipes.Go(func() { end(readAnswers(ctx, from, answers)) })
	defer func() {
		end(nil)
		close(s.unsent)
		to.Close()
		from.Close()
		pipes.Wait()
	}()
	for {
		next, patience := calls, pingInterval
		if len(s.pending) > 0 {
			patience = hungAfter - time.Since(s.pending[0].since)
		}
		if len(s.pending) == maxPending {
			next = nil
		}
		select {
		case c := <-next:
			s.send(c)
		case a := <-answers:
			i := slices.IndexFunc(s.pending, func(p pendingCall) bool { return p.ID == a.ID })
			if i < 0 {
				return errors.New("the driver has answered a request that was not sent")
			}
			s.pending[i].answer <- a
			s.pending = slices.Delete(s.pending, i, i+1)
		case <-time.After(patience):
			if len(s.pending) > 0 {
				return errHung
			}
			s.send(newCall(ctx, request{Do: opPing}))
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// write sends the requests. It reports no error: a driver that does not read has ended or hangs,
// and run detects both.
func (s *session) write(h hello, to io.Writer) {
	lines := json.NewEncoder(to)
	err := lines.Encode(h)
	for r := range s.unsent {
		if err == nil {
			err = lines.Encode(r)
		}
	}
}

func readAnswers(ctx context.Context, from io.Reader, answers chan<- answer) error {
	lines := bufio.NewScanner(from)
	for lines.Scan() {
		var a answer
		if err := json.Unmarshal(lines.Bytes(), &a); err != nil {
			return fmt.Errorf("read the driver's answer: %w", err)
		}
		select {
		case answers <- a:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return cmp.Or(lines.Err(), io.EOF)
}
