package beat

import (
	"context"
	"errors"
	"net"
	"time"
)

// transmitLocked sends a message on the given paths of the open connection.
func (s *Sender) transmitLocked(p *pair, message []byte, on via, now time.Duration) {
	var err error
	d, both := p.conn.(*dual)
	if both && on&viaDatagram != 0 {
		p.paths.datagram.send(now)
		p.paths.unanswered.send(now)
		p.datagrams.sent++
		err = d.datagrams.Send(message)
	}
	// A dead stream is spared, because a full buffer would end the datagrams too.
	spared := p.paths.stream.silentFor(replaceAfter, now)
	if on&viaStream != 0 && !spared || !both {
		p.paths.stream.send(now)
		err = errors.Join(err, p.conn.Send(message))
	}
	if err != nil {
		s.breakLocked(p)
	}
}

// breakLocked closes the connection to a node.
func (s *Sender) breakLocked(p *pair) {
	if p.conn != nil {
		p.conn.Close()
		p.conn = nil
	}
	p.outstanding, p.repeat, p.paths, p.takesCalls = nil, 0, paths{}, false
	p.answer(ErrSendAlone)
}

// replaceLocked is called while a connection is not answered in time. It tries a new one: rarely if
// datagrams still work, and otherwise at once.
func (s *Sender) replaceLocked(p *pair, now time.Duration) {
	switch {
	case p.paths.silentFor(abandonAfter, now):
		s.breakLocked(p)
	case !p.paths.datagramsWork(now, s.interval()) || now-p.dialled >= replaceAfter:
		s.dialLocked(p, now)
	}
}

// dialLocked starts to connect to a node. An open connection stays in use until the node has replied
// on the new one.
func (s *Sender) dialLocked(p *pair, now time.Duration) {
	replaces := p.conn != nil
	if p.dialing || s.closed || now < p.notBefore {
		return
	}
	p.dialing, p.dialled = true, now
	address, patience := p.address, s.patience()
	s.readers.Go(func() {
		bounded, cancel := context.WithTimeout(s.ctx, patience)
		conn, err := s.o.Dial(bounded, p.node, address)
		var first Answer
		if err == nil && replaces {
			err = awaitReply(bounded, conn, &first)
		}
		cancel()
		s.mu.Lock()
		defer s.mu.Unlock()
		p.dialing = false
		if err == nil && (s.closed || p.address != address) {
			conn.Close()
			err = net.ErrClosed
		}
		if err == nil {
			p.takesCalls = first.Seq == callsOffered
			s.useLocked(p, conn)
			return
		}
		p.notBefore = s.o.Now() + dialPause
		if p.conn == nil {
			s.breakLocked(p)
		}
	})
}

// awaitReply exchanges an empty beat on a new connection. It closes the connection if that fails.
func awaitReply(ctx context.Context, conn Conn, reply *Answer) error {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	err := conn.Send(AppendBatch(nil, Batch{}))
	var b []byte
	if err == nil {
		b, err = conn.Receive()
	}
	if err == nil {
		err = parseAnswer(b, reply)
	}
	if !stop() {
		return ctx.Err()
	}
	if err != nil {
		conn.Close()
	}
	return err
}

// useLocked makes conn the connection to a node, and sends the first beat.
func (s *Sender) useLocked(p *pair, conn Conn) {
	if p.conn != nil {
		p.conn.Close()
	}
	p.conn, p.outstanding, p.repeat, p.paths.stream = conn, nil, 0, path{}
	p.paths.unanswered = tries{}
	s.readers.Go(func() { s.read(p, conn, conn, viaStream) })
	if d, ok := conn.(*dual); ok {
		s.readers.Go(func() { s.read(p, conn, d.datagrams, viaDatagram) })
	} else {
		p.paths.datagram = path{}
	}
	s.beatLocked(p, s.o.Now())
	s.wakeUpLocked() // the loop must schedule the next heartbeat
}
