package netlab

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

// BalancerOptions says whom a Balancer asks.
type BalancerOptions struct {
	Hosts    []*Host
	Port     uint16
	Interval time.Duration // default 100 ms; also how long an answer may take
}

// A Balancer checks hosts as a load balancer does: one passes that accepts a connection at
// its own address.
type Balancer struct {
	o      BalancerOptions
	from   *Host
	stop   chan struct{}
	once   sync.Once
	asking sync.WaitGroup
	forget func()

	mu     sync.Mutex
	checks map[string][]check // by host
}

// A check is one connection that was tried.
type check struct {
	sent, ended time.Duration
	err         error
}

// StartBalancer starts checking from the host. Stop or the lab's Close ends it.
func (h *Host) StartBalancer(o BalancerOptions) *Balancer {
	if o.Interval <= 0 {
		o.Interval = 100 * time.Millisecond
	}
	b := &Balancer{o: o, from: h, stop: make(chan struct{}), checks: make(map[string][]check)}
	for _, to := range o.Hosts {
		b.asking.Go(func() { b.ask(to) })
	}
	b.forget = h.lab.onClose(b.Stop)
	return b
}

func (b *Balancer) ask(to *Host) {
	at := netip.AddrPortFrom(to.Addr4(Front), b.o.Port).String()
	ticks := time.NewTicker(b.o.Interval)
	defer ticks.Stop()
	for {
		var c check
		_ = b.from.Do(func() error {
			c.sent = boottime.Now()
			conn, err := net.DialTimeout("tcp", at, b.o.Interval)
			c.ended, c.err = boottime.Now(), err
			if err == nil {
				_ = conn.(*net.TCPConn).SetLinger(0)
				_ = conn.Close()
			}
			return nil
		})
		b.mu.Lock()
		b.checks[to.name] = append(b.checks[to.name], c)
		b.mu.Unlock()
		select {
		case <-ticks.C:
		case <-b.stop:
			return
		}
	}
}

// Stop ends the checks; what was seen stays.
func (b *Balancer) Stop() {
	b.once.Do(func() {
		close(b.stop)
		b.asking.Wait()
		b.forget()
	})
}

// Next returns what becomes of the next check of each host, by its name: nil if it passes.
func (b *Balancer) Next() map[string]error {
	since := boottime.Now()
	next := make(map[string]error)
	for len(next) < len(b.o.Hosts) {
		time.Sleep(b.o.Interval / 4)
		b.mu.Lock()
		for _, h := range b.o.Hosts {
			all := b.checks[h.name]
			if i := slices.IndexFunc(all, func(c check) bool { return c.sent >= since }); i >= 0 {
				next[h.name] = all[i].err
			}
		}
		b.mu.Unlock()
	}
	return next
}

// Holds are the times in which a host surely passed: from the end of one check that it passed
// to the begin of another one, with none between that it failed. CheckHolds judges them.
func (b *Balancer) Holds() (out []Hold) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for name, all := range b.checks {
		held := false
		for _, c := range all {
			switch {
			case c.err != nil:
			case held:
				out[len(out)-1].To = c.sent
			default:
				out = append(out, Hold{VIP: netip.IPv4Unspecified(), Holder: name, From: c.ended, To: c.ended})
			}
			held = c.err == nil
		}
	}
	return out
}
