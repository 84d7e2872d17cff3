package port

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/transport/pki"
)

func TestRefusalsAreLoggedOnceAMinute(t *testing.T) {
	var r Refusals
	now := time.Now()
	for _, tt := range []struct {
		what string
		at   time.Duration
		want bool
	}{
		{"a removed", 0, true},
		{"a removed", 59 * time.Second, false},
		{"b removed", 59 * time.Second, true},
		{"a removed", time.Minute, true},
	} {
		if got := r.News(tt.what, now.Add(tt.at)); got != tt.want {
			t.Errorf("%s after %s: got %v", tt.what, tt.at, got)
		}
	}
	for i := range 2 * maxRefusals {
		r.News(fmt.Sprint(i), now.Add(2*time.Minute))
	}
	if len(r.last) > maxRefusals {
		t.Errorf("%d refusals are remembered", len(r.last))
	}
}

func TestFailedHandshakesAreLoggedByHostAndCause(t *testing.T) {
	var r Refusals
	untrusted := errors.New("tls: bad certificate")
	for i, tt := range []struct {
		host  byte
		cause error
		want  bool
	}{
		{1, io.EOF, false},
		{1, os.NewSyscallError("read", syscall.ECONNRESET), false},
		{1, os.NewSyscallError("write", syscall.EPIPE), false},
		{1, os.ErrDeadlineExceeded, true},
		{1, os.ErrDeadlineExceeded, false},
		{1, untrusted, true},
		{2, untrusted, true},
	} {
		peer := &net.TCPAddr{IP: net.IP{192, 0, 2, tt.host}, Port: 40000 + i}
		err := &net.OpError{Op: "read", Net: "tcp", Addr: peer, Err: tt.cause}
		if got := r.failedHandshake(peer, err, time.Now()); got != tt.want {
			t.Errorf("%v: got %v", err, got)
		}
	}
}

// lines passes on what is logged, as long as it has room.
type lines chan string

func (l lines) Write(line []byte) (int, error) {
	select {
	case l <- string(line):
	default:
	}
	return len(line), nil
}

// The node that has replaced another is dialled in the name of that one for a moment.
func TestDialForAnotherNodeIsExplained(t *testing.T) {
	logged := make(lines, 1)
	a, b := twoThatLog(t, slog.New(slog.NewTextHandler(logged, nil)))
	if conn, err := a.DialNode(t.Context(), pki.ProtoAPI, b.ln.Addr().String(), "the one before b"); err == nil {
		conn.Close()
		t.Fatal("b is taken for another node")
	}
	select {
	case line := <-logged:
		if !strings.Contains(line, "the peer expects the node that had this address before") {
			t.Errorf("logged %s", line)
		}
	case <-time.After(time.Minute):
		t.Error("nothing is logged")
	}
}
