package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/internal/wait"
)

// The ports of haproxyFile.
const (
	webPort      = 80
	silentPort   = 81 // accepts, and never answers
	downloadPort = 82
)

const haproxyFile = `global
    maxconn 12000
    no strict-limits
    nbthread 1
defaults
    timeout client 5m
    timeout server 5m
    timeout connect 5s
frontend web
    mode http
    option idle-close-on-response
    bind :80
    http-request return content-type text/plain string ok
frontend silent
    bind :81
    tcp-request inspect-delay 5m
    tcp-request content accept if WAIT_END
listen download
    bind :82
    server origin %v:82
`

// balancers is a rig with HAProxy on each node.
type balancers struct {
	*trial.Rig
	file    string
	proxies map[*netlab.Host]*netlab.Proc
}

// withBalancers runs f in a new lab, whose first node owns.
func (b *bench) withBalancers(ctx context.Context, p trial.Product, f func(*balancers) error) (err error) {
	r, err := trial.Open(ctx, p, trial.Setup{V4: 1})
	if err != nil {
		return err
	}
	defer func() {
		b.rep.addOverlap(p, trial.Result{Overlap: r.Prober.Check().Overlap})
		err = errors.Join(err, r.Close())
	}()
	lb := &balancers{r, filepath.Join(r.Lab.Dir(), "haproxy.cfg"), map[*netlab.Host]*netlab.Proc{}}
	if err := os.WriteFile(lb.file, fmt.Appendf(nil, haproxyFile, r.Lab.Client(0).Addr4(netlab.Front)), 0o600); err != nil {
		return err
	}
	for _, h := range r.Lab.Nodes() {
		if err := lb.restartProxy(ctx, h); err != nil {
			return err
		}
	}
	return f(lb)
}

// restartProxy ends every connection of a node's HAProxy, as "systemctl restart" does.
func (lb *balancers) restartProxy(ctx context.Context, h *netlab.Host) (err error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	if old := lb.proxies[h]; old != nil {
		if err := old.SignalTree(syscall.SIGKILL); err != nil {
			return err
		}
		<-old.Done()
	}
	if lb.proxies[h], err = h.Start(netlab.Cmd{Name: "haproxy", Args: []string{"haproxy", "-W", "-f", lb.file}}); err != nil {
		return err
	}
	return netlab.WaitFor(ctx, "HAProxy on "+h.Name(), func() error {
		if out := lb.proxies[h].Output(); !strings.Contains(out, "Loading success") {
			return errors.New(out)
		}
		return nil
	})
}

// dial opens n connections to the address. They send no keep-alive probes. Close them even after an error.
func (lb *balancers) dial(port uint16, n int) (conns []net.Conn, err error) {
	err = lb.Lab.Client(0).Do(func() error {
		for range n {
			c, err := (&net.Dialer{Timeout: 5 * time.Second, KeepAlive: -1}).Dial("tcp", netip.AddrPortFrom(lb.VIPs[0], port).String())
			if err != nil {
				return err
			}
			conns = append(conns, c)
		}
		return nil
	})
	return conns, err
}

// maintain follows docs/connections.md on one node, for a proxy that is not tracked. keepalived is stopped instead of drained.
func (lb *balancers) maintain(ctx context.Context, h *netlab.Host) error {
	var err error
	if cli, drains := lb.System.(trial.Commander); drains {
		err = errors.Join(cli.Command(ctx, h, "drain"), lb.proxies[h].Signal(syscall.SIGUSR2), cli.Command(ctx, h, "drain", "--wait"),
			lb.restartProxy(ctx, h), cli.Command(ctx, h, "undrain"))
	} else {
		err = errors.Join(lb.System.Term(h), lb.restartProxy(ctx, h), lb.System.Start(h))
	}
	if err != nil {
		return err
	}
	// The first node takes the address back.
	bounded, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	_, err = lb.Lab.WaitOwner(bounded, lb.VIPs[0], lb.Lab.Node(0))
	return err
}

// download reports whether a transfer of 32 MiB in 5 s arrives whole through HAProxy.
func (lb *balancers) download(ctx context.Context) (whole bool, err error) {
	const chunks, chunkSize, pause = 512, 64 << 10, 10 * time.Millisecond
	var ln net.Listener
	if err := lb.Lab.Client(0).Do(func() error { ln, err = net.Listen("tcp", fmt.Sprint(":", downloadPort)); return err }); err != nil {
		return false, err
	}
	var origin sync.WaitGroup
	defer origin.Wait()
	defer ln.Close()
	deadline := time.Now().Add(3 * chunks * pause)
	origin.Go(func() {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		defer c.Close()
		err = c.SetDeadline(deadline)
		for i := 0; i < chunks && err == nil && wait.Sleep(ctx, pause) == nil; i++ {
			_, err = c.Write(make([]byte, chunkSize))
		}
	})
	conns, err := lb.dial(downloadPort, 1)
	if err != nil {
		return false, err
	}
	defer conns[0].Close()
	if err := conns[0].SetDeadline(deadline); err != nil {
		return false, err
	}
	n, broken := io.Copy(io.Discard, conns[0])
	return broken == nil && n == chunks*chunkSize, nil
}

var (
	wrkRequests = regexp.MustCompile(`(\d+) requests in`)
	wrkErrors   = regexp.MustCompile(`(?:connect|read|write|timeout|responses:) (\d+)`)
)

// parseWrk returns the numbers of wrk's summary, which lists errors only if there are any.
func parseWrk(out string) (requests, failed int, err error) {
	sum := func(pattern *regexp.Regexp) (total int) {
		for _, m := range pattern.FindAllStringSubmatch(out, -1) {
			n, _ := strconv.Atoi(m[1]) // digits
			total += n
		}
		return total
	}
	if requests = sum(wrkRequests); requests == 0 {
		return 0, 0, fmt.Errorf("wrk made no request: %s", out)
	}
	return requests, sum(wrkErrors), nil
}
