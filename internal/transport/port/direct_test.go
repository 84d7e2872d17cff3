package port

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// pairOf returns both ends of a TCP connection, the first one direct.
func pairOf(t *testing.T) (net.Conn, net.Conn) {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	a, err := net.Dial("tcp", ln.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	b, err := ln.Accept()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { a.Close(); b.Close() })
	return directly(a), b
}

func TestDirectConnectionCarriesDataBothWays(t *testing.T) {
	a, b := pairOf(t)
	// More than the kernel has room for, so that both ends have to wait.
	sent := bytes.Repeat([]byte("0123456789abcdef"), 1<<20)
	written := make(chan error, 1)
	go func() { _, err := a.Write(sent); written <- err }()
	got := make([]byte, len(sent))
	if _, err := io.ReadFull(b, got); err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("what was written did not arrive: %v", err)
	}
	if err := <-written; err != nil {
		t.Fatal(err)
	}
	go b.Write(sent)
	if _, err := io.ReadFull(a, got); err != nil || !bytes.Equal(got, sent) {
		t.Fatalf("what the other end wrote did not arrive: %v", err)
	}
	a.SetReadDeadline(time.Now().Add(10 * time.Millisecond))
	if _, err := a.Read(got); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("after the deadline: %v", err)
	}
	a.SetReadDeadline(time.Time{})
	b.Close()
	if _, err := a.Read(got); err != io.EOF {
		t.Errorf("at the end: %v", err)
	}
	a.Close()
	if _, err := a.Read(got); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
	if _, err := a.Write(got); !errors.Is(err, net.ErrClosed) {
		t.Errorf("after Close: %v", err)
	}
}

// TestResetConnectionGivesRetryableErrors: group.again makes a call once more for these errors.
func TestResetConnectionGivesRetryableErrors(t *testing.T) {
	a, b := pairOf(t)
	b.(*net.TCPConn).SetLinger(0)
	b.Close()
	if _, err := a.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("read: %v", err)
	}
	if _, err := a.Write(make([]byte, 1)); !errors.Is(err, syscall.EPIPE) {
		t.Errorf("write: %v", err)
	}
}

// TestBeatConnectionNeverBlocksItsWriter: who sends beats holds a lock that a renewal of the lease needs.
func TestBeatConnectionNeverBlocksItsWriter(t *testing.T) {
	a, _ := pairOf(t)
	failBlockedWrites(a)
	var err error
	for range 1000 {
		if _, err = a.Write(make([]byte, 1<<16)); err != nil {
			break
		}
	}
	if !errors.Is(err, errFull) {
		t.Errorf("nobody reads, and a write returned %v", err)
	}
}

func TestDirectConnectionDoesNotAllocate(t *testing.T) {
	a, b := pairOf(t)
	failBlockedWrites(a)
	b, message := directly(b), []byte("beat")
	allocations := testing.AllocsPerRun(100, func() {
		_, sendErr := a.Write(message)
		_, receiveErr := io.ReadFull(b, message)
		if err := errors.Join(sendErr, receiveErr); err != nil {
			t.Fatal(err)
		}
	})
	if allocations != 0 {
		t.Errorf("%v allocations for each message", allocations)
	}
}
