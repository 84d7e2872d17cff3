package robot

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// listAge is how long the checks of all instances share one list. The webservice allows an account
// 100 lists an hour, of which each node thus uses at most 20.
const listAge = 3 * time.Minute

// A failoverList is the account's failover IPs as they were last read.
type failoverList struct {
	mu   sync.Mutex
	all  []failover
	read time.Time
}

func (l *failoverList) expire() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.read = time.Time{}
}

// recent returns a list that is at most listAge old. With an error it returns the last known list.
func (p *Provider) recent(ctx context.Context) ([]failover, error) {
	p.list.mu.Lock()
	defer p.list.mu.Unlock()
	if time.Since(p.list.read) < listAge {
		return p.list.all, nil
	}
	// A switch may be waiting for the lock.
	ctx, cancel := context.WithTimeout(ctx, 15*time.Second)
	defer cancel()
	all, err := p.failovers(ctx)
	if err == nil {
		p.list.all, p.list.read = all, time.Now()
	}
	return p.list.all, err
}

// forSwitch returns the current list. If that cannot be read now, it returns the failover IPs without
// their targets: switches have their own quota, and a needless one is harmless.
func (p *Provider) forSwitch(ctx context.Context, wanted []message.Address) ([]failover, error) {
	p.list.expire()
	known, err := p.recent(ctx)
	if !cloud.Is(err, message.Throttled) && !cloud.Is(err, message.Retryable) {
		return known, err
	}
	var all []failover
	for _, f := range known {
		all = append(all, failover{IP: f.IP, Netmask: f.Netmask})
	}
	for _, a := range wanted { // the usual sizes, for an address that was never listed
		bits := min(a.Address.BitLen(), 64)
		first := netip.PrefixFrom(a.Address, bits).Masked().Addr()
		all = append(all, failover{IP: first.String(), Netmask: net.IP(net.CIDRMask(bits, first.BitLen())).String()})
	}
	return all, nil
}
