package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// haproxyFile answers each request with the machine's name.
const haproxyFile = `global
    nbthread 1
    maxconn 9500
defaults
    mode http
    option idle-close-on-response
    timeout client 10m
    timeout server 1m
    timeout connect 5s
frontend web
    bind :80
    http-request return content-type text/plain string %s
`

// StartHAProxy enables Debian's haproxy.service on a machine, with a web server on port 80.
func StartHAProxy(ctx context.Context, m *netlab.Machine) error {
	if err := m.WriteFile("/etc/haproxy/haproxy.cfg", fmt.Sprintf(haproxyFile, m.Name), 0o644); err != nil {
		return err
	}
	// Tests stop and start it more often than systemd allows by default.
	_, err := m.Must(ctx, `mkdir -p /etc/systemd/system/haproxy.service.d &&
		printf '[Unit]\nStartLimitIntervalSec=0\n' >/etc/systemd/system/haproxy.service.d/lab.conf &&
		systemctl enable --quiet haproxy && systemctl restart haproxy`)
	return err
}

// Requests is what became of a series of HTTP requests, each on a new connection.
type Requests struct {
	Succeeded, Refused, Reset int
	// Gap is the longest time between the starts of two successful requests, less the interval.
	Gap time.Duration
	// Slowest is the longest time that a successful request took.
	Slowest time.Duration
}

// RequestDuring makes a request to port 80 of an address at every interval while f runs.
func RequestDuring(from *netlab.Host, to netip.Addr, interval time.Duration, f func() error) (Requests, error) {
	return requestDuring(func() error { return from.Do(func() error { return getOnce(to) }) }, interval, f)
}

// RequestFromHere is RequestDuring in the network namespace of this process.
func RequestFromHere(to netip.Addr, interval time.Duration, f func() error) (Requests, error) {
	return requestDuring(func() error { return getOnce(to) }, interval, f)
}

func requestDuring(request func() error, interval time.Duration, f func() error) (r Requests, err error) {
	var mu sync.Mutex
	var all sync.WaitGroup
	succeeded, stop := []time.Time{time.Now()}, make(chan struct{})
	one := func() {
		began := time.Now()
		err := request()
		took := time.Since(began)
		mu.Lock()
		defer mu.Unlock()
		switch {
		case err == nil:
			r.Succeeded, succeeded = r.Succeeded+1, append(succeeded, began)
			r.Slowest = max(r.Slowest, took)
		case errors.Is(err, syscall.ECONNREFUSED):
			r.Refused++
		case errors.Is(err, syscall.ECONNRESET), errors.Is(err, io.EOF):
			r.Reset++
		}
	}
	all.Go(func() {
		ticks := time.NewTicker(interval)
		defer ticks.Stop()
		for {
			select {
			case <-ticks.C:
				all.Go(one)
			case <-stop:
				return
			}
		}
	})
	err = f()
	ended := time.Now()
	close(stop)
	all.Wait()
	succeeded = append(succeeded, ended)
	slices.SortFunc(succeeded, time.Time.Compare)
	for i := 1; i < len(succeeded); i++ {
		r.Gap = max(r.Gap, succeeded[i].Sub(succeeded[i-1])-interval)
	}
	return r, err
}

// getOnce gives up before the kernel would repeat a SYN, so a lost SYN counts towards the gap.
func getOnce(to netip.Addr) error {
	conn, err := net.DialTimeout("tcp", netip.AddrPortFrom(to, 80).String(), 500*time.Millisecond)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(2 * time.Second)); err != nil {
		return err
	}
	if _, err := io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n"); err != nil {
		return err
	}
	answer, err := io.ReadAll(conn)
	if err == nil && len(answer) == 0 {
		return io.EOF
	}
	return err
}
