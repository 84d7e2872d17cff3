package dialerr

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/transport/pki"
)

func TestAdviceFitsTheError(t *testing.T) {
	const address = "192.0.2.7:7355"
	op := func(err error) error {
		return &net.OpError{Op: "dial", Net: "tcp", Err: os.NewSyscallError("connect", err)}
	}
	for _, tt := range []struct {
		err      error
		want     Cause
		says     string
		firewall bool
	}{
		{op(syscall.ECONNREFUSED), Refused, "start the daemon there", false},
		{op(syscall.ETIMEDOUT), Silent, "port 7355", true},
		{context.DeadlineExceeded, Silent, "port 7355", true},
		{op(syscall.EHOSTUNREACH), Unreachable, "route", true},
		{op(syscall.ENETUNREACH), Unreachable, "route", true},
		{&net.DNSError{Err: "no such host", Name: "lb9", IsNotFound: true}, Name, "DNS", false},
		{&net.DNSError{Err: "i/o timeout", Name: "lb9", IsTimeout: true}, Name, "DNS", false},
		{op(syscall.ECONNRESET), Closed, "log", false},
		{io.EOF, Closed, "log", false},
		{pki.ErrOtherCluster, Secret, "another cluster", false},
		{pki.ErrClock, Clock, "NTP", false},
		{io.ErrClosedPipe, "", "log", false},
	} {
		got := CauseOf(fmt.Errorf("call %s: %w", address, tt.err))
		if got != tt.want {
			t.Errorf("%v: cause %q, want %q", tt.err, got, tt.want)
		}
		text := got.Advice(address)
		if !strings.Contains(text, tt.says) || strings.Contains(text, "firewall") != tt.firewall {
			t.Errorf("%v: advice %q, want %q, firewall %v", tt.err, text, tt.says, tt.firewall)
		}
	}
}

// TestRefusedPort asks the kernel itself.
func TestRefusedPort(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	address := ln.Addr().String()
	ln.Close()
	_, err = net.DialTimeout("tcp", address, time.Second)
	if got := CauseOf(err); got != Refused {
		t.Errorf("%v: cause %q", err, got)
	}
}
