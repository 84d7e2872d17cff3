package beat

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
)

// A Conn carries messages between two nodes. It may lose, reorder or duplicate them; this package
// copes with that.
type Conn interface {
	// Send sends a message. It must not block.
	Send([]byte) error
	// Receive returns the next message, which is valid until the next call.
	Receive() ([]byte, error)
	Close() error
}

// A stream is a Conn over a byte stream. Each message is preceded by its length.
type stream struct {
	conn net.Conn
	r    *bufio.Reader
	in   []byte

	mu  sync.Mutex
	out []byte
}

// NewConn returns a Conn over an authenticated connection whose writes fail instead of blocking,
// such as one from port.Port.Beats or port.Port.DialNode.
func NewConn(conn net.Conn) Conn {
	return &stream{conn: conn, r: bufio.NewReaderSize(conn, 4096)}
}

func (s *stream) Send(b []byte) error {
	if len(b) == 0 || len(b) >= maxMessage {
		return fmt.Errorf("send beat: %d bytes", len(b))
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out = binary.BigEndian.AppendUint16(s.out[:0], uint16(len(b)))
	s.out = append(s.out, b...)
	_, err := s.conn.Write(s.out)
	return err
}

func (s *stream) Receive() ([]byte, error) {
	var head [2]byte
	if _, err := io.ReadFull(s.r, head[:]); err != nil {
		return nil, err
	}
	n := int(binary.BigEndian.Uint16(head[:]))
	if cap(s.in) < n {
		s.in = make([]byte, n)
	}
	s.in = s.in[:n]
	_, err := io.ReadFull(s.r, s.in)
	return s.in, err
}

func (s *stream) Close() error { return s.conn.Close() }

// A dual is a stream with a path for datagrams beside it.
type dual struct {
	Conn
	datagrams Conn
}

// WithDatagrams returns a Conn on which Sender and Serve use both paths. It ends when stream does.
func WithDatagrams(stream, datagrams Conn) Conn { return &dual{stream, datagrams} }

func (d *dual) Close() error { return errors.Join(d.datagrams.Close(), d.Conn.Close()) }
