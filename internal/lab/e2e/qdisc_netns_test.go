package e2e

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This file has the one excuse of a migration's clients. Linux drops what an interface sends while it adds or deletes a qdisc.

// qdiscChanges has the times at which machines have added or deleted a qdisc.
type qdiscChanges struct {
	mu    sync.Mutex
	times []time.Time
}

// watchQdiscs watches the machines that have a file of keepalived, until stop is called. Other sites have no excuse.
func (f *fleet) watchQdiscs() (changes *qdiscChanges, stop func()) {
	changes = new(qdiscChanges)
	var conns []*netlink.Conn
	var reading sync.WaitGroup
	for _, m := range f.machines {
		if !strings.Contains(f.run(m, "! test -s "+keepalivedFile+" || echo migrates"), "migrates") {
			continue
		}
		must(f.t, m.Host.Do(func() error {
			conn, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: unix.RTMGRP_TC})
			if err == nil {
				conns = append(conns, conn)
			}
			return err
		}))
	}
	for _, conn := range conns {
		reading.Go(func() { changes.record(conn) })
	}
	return changes, func() {
		for _, conn := range conns {
			must(f.t, conn.Close())
		}
		reading.Wait()
	}
}

// record returns at the first error, such as the closing of conn. A change that it misses excuses nothing.
func (q *qdiscChanges) record(conn *netlink.Conn) {
	isChange := func(m netlink.Message) bool {
		return m.Header.Type == unix.RTM_NEWQDISC || m.Header.Type == unix.RTM_DELQDISC
	}
	for {
		messages, err := conn.Receive()
		if err != nil {
			return
		}
		if slices.ContainsFunc(messages, isChange) {
			q.mu.Lock()
			q.times = append(q.times, time.Now())
			q.mu.Unlock()
		}
	}
}

// explain reports whether a step has failed because its handshake met a change. TCP would repeat it only after a second.
func (q *qdiscChanges) explain(began time.Time, err error, within time.Duration) bool {
	if failed, ok := errors.AsType[*net.OpError](err); !ok || failed.Op != "dial" || !failed.Timeout() {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	return slices.ContainsFunc(q.times, func(at time.Time) bool { return at.Sub(began).Abs() <= within })
}

// No machine of this lab has the address, so each handshake is lost.
func TestQdiscExcusesTheHandshakeOfEachClient(t *testing.T) {
	host := netlab.ForTest(t, netlab.Options{Nodes: 1, Subnet4: netip.PrefixFrom(documentedVIP, 24).Masked()}).Client(0)
	for _, c := range []openClient{
		pageClient(dialer{from: host, to: documentedVIP, port: 80}, nil, 0),
		{name: "a writer to Redis", step: (&redisClient{host: host}).request},
	} {
		began := time.Now()
		changes, err := qdiscChanges{times: []time.Time{began}}, c.step()
		if !changes.explain(began, err, qdiscMoment) {
			t.Errorf("%s: a change at the start of the handshake does not excuse %v", c.name, err)
		}
		if changes.explain(began.Add(2*qdiscMoment), err, qdiscMoment) {
			t.Errorf("%s: an earlier change excuses %v", c.name, err)
		}
	}
}
