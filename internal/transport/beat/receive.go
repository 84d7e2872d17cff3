package beat

import (
	"bytes"
	"fmt"
)

// A Replier replies to beats. It is not safe for concurrent use.
type Replier struct {
	in  Batch
	out Answer
	b   []byte
}

// Reply returns the reply to the beat m, which is valid until the next call. It calls answer for
// each group in turn. An error means that m is malformed.
func (r *Replier) Reply(m []byte, answer func(GroupTerm) Result) ([]byte, error) {
	if err := parseBatch(m, &r.in); err != nil {
		return nil, err
	}
	r.out.Seq, r.out.Results = r.in.Seq, r.out.Results[:0]
	for _, g := range r.in.Groups {
		r.out.Results = append(r.out.Results, answer(g))
	}
	r.b = appendAnswer(r.b[:0], r.out)
	return r.b, nil
}

// Serve replies to the beats on a connection until the connection ends. On a connection from
// WithDatagrams it calls answer concurrently, and replies on the path that a beat took.
func Serve(conn Conn, answer func(GroupTerm) Result) error { return serve(conn, answer, nil) }

// serve is Serve. calls may be nil.
func serve(conn Conn, answer func(GroupTerm) Result, calls *callServer) error {
	d, ok := conn.(*dual)
	if !ok {
		return servePath(conn, answer, calls)
	}
	ended := make(chan error, 2)
	go func() { ended <- servePath(d.Conn, answer, calls) }()
	go func() { ended <- servePath(d.datagrams, answer, calls) }()
	cause := <-ended
	d.Close()
	<-ended
	return cause
}

func servePath(conn Conn, answer func(GroupTerm) Result, calls *callServer) error {
	var r Replier
	var last, reply []byte
	for {
		m, err := conn.Receive()
		if err != nil {
			return err
		}
		if calls != nil && isKind(m, kindCall) {
			if err := calls.serve(conn, m); err != nil {
				return err
			}
			continue
		}
		// A repeated beat gets the same reply, as if the network had copied it. A busy node with many
		// groups would otherwise fall further behind with every repetition.
		if reply == nil || !bytes.Equal(m, last) {
			if reply, err = r.Reply(m, answer); err != nil {
				return fmt.Errorf("receive: %w", err)
			}
			last = append(last[:0], m...)
		}
		if err := conn.Send(reply); err != nil {
			return err
		}
	}
}
