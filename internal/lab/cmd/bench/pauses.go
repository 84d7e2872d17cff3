package main

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

const pauseLength = 1500 * time.Millisecond

// pause pauses the owner's machine once, while ten keep-alive connections are in use.
func (e *serviceEvent) pause(ctx context.Context, lab *netlab.Lab, owner *netlab.Machine) error {
	var clients errgroup.Group
	until := time.Now().Add(e.lasts)
	for range 10 {
		var conn net.Conn
		if err := lab.Client(0).Do(func() (err error) {
			conn, err = net.DialTimeout("tcp", netip.AddrPortFrom(serviceVIP, 80).String(), 5*time.Second)
			return err
		}); err != nil {
			return errors.Join(err, clients.Wait())
		}
		clients.Go(func() error { return requestUntil(ctx, conn, until) })
	}
	err := errors.Join(wait.Sleep(ctx, 100*time.Millisecond), owner.Pause(pauseLength))
	if e.Paused++; clients.Wait() != nil {
		e.Cutting++
	}
	// Cut connections end early. The next pause must not, or the daemon takes both for one.
	return errors.Join(err, wait.Sleep(ctx, time.Until(until)))
}

// requestUntil makes requests on a connection, and closes it.
func requestUntil(ctx context.Context, conn net.Conn, until time.Time) error {
	defer conn.Close()
	responses := bufio.NewReader(conn)
	err := conn.SetDeadline(until.Add(5 * time.Second)) // TCP's backoff outlasts the pause
	for ; err == nil && time.Now().Before(until); err = errors.Join(err, wait.Sleep(ctx, 50*time.Millisecond)) {
		var response *http.Response
		if _, err = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: lb\r\n\r\n"); err == nil {
			response, err = http.ReadResponse(responses, nil)
		}
		if err == nil {
			_, err = io.Copy(io.Discard, response.Body)
		}
	}
	return err
}
