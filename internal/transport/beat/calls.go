package beat

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"math"
	"sync"
	"time"
)

// A call is a small request of one group, such as a vote, that is repeated until it is answered. It
// travels beside the beats because a lost TCP segment would delay an election by 200 ms or more.

const (
	// callsOffered is the Seq of an Answer with which a node says that it answers calls. Older
	// versions ignore that Answer, and would close the connection at a call.
	callsOffered = math.MaxUint64
	// callWindow is how many of the newest calls a node remembers, to tell repetitions from new ones.
	callWindow = 1024
	// A call is repeated more slowly with every callsPerStep calls that are pending, and after it has
	// waited for callBackoff repetitions. The node is then busy or gone, and the network is not the cause.
	callsPerStep, callBackoff = 4, 8
)

// ErrNoCalls means that there is no connection on which the node answers calls.
var ErrNoCalls = errors.New("no connection for repeated calls")

// A call is a request or its reply.
type call struct {
	id      uint64
	group   string
	content []byte
}

func (c call) encode(kind byte) []byte {
	return append(appendText(binary.AppendUvarint([]byte{kind}, c.id), c.group, maxName), c.content...)
}

func isKind(message []byte, kind byte) bool { return len(message) > 0 && message[0] == kind }

func parseCall(message []byte) (call, error) {
	p := parser{message}
	p.byte()
	c := call{id: p.uvarint(), group: p.text("")}
	if len(p.rest) == 0 {
		return c, fmt.Errorf("%w: a call is truncated", ErrFormat)
	}
	c.content = bytes.Clone(p.rest)
	return c, nil
}

// Call repeats a request for a group in a term until the node replies or ctx ends. It first waits
// for about a round trip, because the caller has just sent the same request by TCP. The node may
// handle the request twice, and late.
func (s *Sender) Call(ctx context.Context, node string, in GroupTerm, request func() []byte) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pairs[node]
	if p == nil {
		return nil, ErrNoCalls
	}
	p.lastCall++
	id, reply, began := p.lastCall, make(chan []byte, 1), s.o.Now()
	p.calls[id] = reply
	defer delete(p.calls, id)
	var message []byte
	var streamed Conn
	for now := began; ; {
		if s.closed || p.conn == nil || !p.takesCalls || s.withheldLocked(p, in, now) {
			return nil, ErrNoCalls
		}
		quick := max(s.interval()/quickShare, time.Millisecond)
		pause := max(quick*time.Duration(1+len(p.calls)/callsPerStep), (now-began)/callBackoff, p.paths.roundTrip/4)
		if message == nil {
			pause += p.paths.roundTrip
		}
		s.mu.Unlock()
		select {
		case content := <-reply:
			s.mu.Lock()
			return content, nil
		case <-ctx.Done():
			s.mu.Lock()
			return nil, ctx.Err()
		case <-time.After(pause):
		}
		if message == nil {
			message = call{id, in.Group, request()}.encode(kindCall)
		}
		s.mu.Lock()
		now = s.o.Now()
		if d, ok := p.conn.(*dual); ok && p.takesCalls {
			_ = d.datagrams.Send(message) // its reader notices a closed path
		}
		// Without UDP this connection may still be better than the caller's, because it is replaced sooner.
		if p.conn != nil && p.takesCalls && p.conn != streamed && !p.paths.datagramsWork(now, s.interval()) {
			streamed = p.conn
			s.transmitLocked(p, message, viaStream, now)
		}
	}
}

// called passes a reply to the call that waits for it, if any.
func (s *Sender) called(p *pair, conn Conn, on via, reply call) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.conn == conn {
		p.paths.reply(on)
	}
	select {
	case p.calls[reply.id] <- reply.content:
	default:
	}
}

// A callServer answers the calls on one connection.
type callServer struct {
	answer  func(group string, request []byte) []byte
	running sync.WaitGroup

	mu      sync.Mutex
	newest  uint64
	replies map[uint64][]byte // by ID; nil while the call is being answered
}

// serve starts to answer a call, or repeats its reply. It does not wait: a vote needs the disk.
func (s *callServer) serve(path Conn, message []byte) error {
	c, err := parseCall(message)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.newest = max(s.newest, c.id)
	expired := func(id uint64, _ []byte) bool { return s.newest-id >= callWindow }
	switch reply, known := s.replies[c.id]; {
	case reply != nil:
		return path.Send(reply)
	case known || expired(c.id, nil):
		return nil
	}
	maps.DeleteFunc(s.replies, expired)
	s.replies[c.id] = nil
	s.running.Go(func() {
		content := s.answer(c.group, c.content)
		s.mu.Lock()
		defer s.mu.Unlock()
		if delete(s.replies, c.id); len(content) > 0 {
			s.replies[c.id] = call{id: c.id, content: content}.encode(kindReply)
			_ = path.Send(s.replies[c.id]) // the caller repeats the call
		}
	})
	return nil
}

// ServeCalls is like Serve, and also answers Sender.Call. It runs answerCall concurrently, once for
// each call. If that returns nothing, it runs again when the call is repeated.
func ServeCalls(conn Conn, answer func(GroupTerm) Result, answerCall func(group string, request []byte) []byte) error {
	if err := conn.Send(appendAnswer(nil, Answer{Seq: callsOffered})); err != nil {
		return err
	}
	calls := &callServer{answer: answerCall, replies: make(map[uint64][]byte)}
	defer calls.running.Wait()
	defer conn.Close()
	return serve(conn, answer, calls)
}
