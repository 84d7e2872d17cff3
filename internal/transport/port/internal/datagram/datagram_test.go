package datagram

import (
	"bytes"
	"crypto/sha256"
	"io"
	"net"
	"slices"
	"syscall"
	"testing"
)

// A session stands for the secret of a TLS connection.
type session string

func (s session) ExportKeyingMaterial(label string, context []byte, length int) ([]byte, error) {
	sum := sha256.Sum256([]byte(string(s) + label + string(context)))
	return sum[:length], nil
}

// A queue is a socket that returns its errors, then its datagrams, and then is closed.
type queue struct {
	errs      []error
	datagrams [][]byte
}

func (q *queue) Read(b []byte) (n int, err error) {
	switch {
	case len(q.errs) > 0:
		err, q.errs = q.errs[0], q.errs[1:]
	case len(q.datagrams) > 0:
		n, q.datagrams = copy(b, q.datagrams[0]), q.datagrams[1:]
	default:
		err = net.ErrClosed
	}
	return n, err
}

func (q *queue) Write(b []byte) (int, error) {
	q.datagrams = append(q.datagrams, bytes.Clone(b))
	return len(b), nil
}

func (*queue) Close() error { return nil }

func sent(t testing.TB, s session, client bool, messages ...string) [][]byte {
	var q queue
	c, err := New(&q, s, client)
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range messages {
		if err := c.Send([]byte(m)); err != nil {
			t.Fatal(err)
		}
	}
	return q.datagrams
}

func received(t testing.TB, datagrams ...[]byte) (messages []string) {
	c, err := New(&queue{[]error{syscall.ECONNREFUSED, io.EOF}, datagrams}, session("a"), false)
	if err != nil {
		t.Fatal(err)
	}
	for {
		m, err := c.Receive()
		if err != nil {
			return messages
		}
		messages = append(messages, string(m))
	}
}

func TestOnlyNewAuthenticDatagramsArrive(t *testing.T) {
	d := sent(t, "a", true, "one", "two")
	renumbered := bytes.Clone(d[0])
	renumbered[0]++
	for name, c := range map[string]struct {
		datagrams [][]byte
		want      []string
	}{
		"in order":           {d, []string{"one", "two"}},
		"replayed":           {[][]byte{d[0], d[0], d[1], d[0]}, []string{"one", "two"}},
		"overtaken":          {[][]byte{d[1], d[0]}, []string{"two"}},
		"forged counter":     {[][]byte{renumbered, d[1]}, []string{"two"}},
		"truncated":          {[][]byte{d[0][:3], d[0][:len(d[0])-1]}, nil},
		"reflected":          {sent(t, "a", false, "one"), nil},
		"another connection": {sent(t, "b", true, "one"), nil},
	} {
		if got := received(t, c.datagrams...); !slices.Equal(got, c.want) {
			t.Errorf("%s: received %q, want %q", name, got, c.want)
		}
	}
}

func TestOversizedMessageIsNotSent(t *testing.T) {
	longest := string(make([]byte, MaxMessage))
	d := sent(t, "a", true, longest, longest+"x")
	if len(d) != 1 || len(d[0])+40+8 >= 1200 || !slices.Equal(received(t, d...), []string{longest}) {
		t.Errorf("%d datagrams were sent, the first with %d bytes", len(d), len(d[0]))
	}
}

func FuzzReceive(f *testing.F) {
	genuine := sent(f, "a", true, "one")[0]
	f.Add(genuine)
	f.Add(genuine[:counterSize])
	f.Fuzz(func(t *testing.T, other []byte) {
		if got := received(t, other, genuine); !slices.Equal(got, []string{"one"}) {
			t.Errorf("received %q", got)
		}
	})
}
