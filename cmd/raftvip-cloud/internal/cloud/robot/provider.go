// Package robot moves the failover IPs of Hetzner dedicated servers through the Robot webservice
// (https://robot.hetzner.com/doc/webservice/en.html#failover).
package robot

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/raftvip/raftvip/cmd/raftvip-cloud/internal/cloud"
	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
)

// endpoint is where the webservice is.
const endpoint = "https://robot-ws.your-server.de"

// Provider is an account of Robot, seen from one of its servers.
type Provider struct {
	client         *http.Client
	endpoint       string
	user, password string
	refused        atomic.Bool // these credentials were
	addresses      func() ([]net.Addr, error)
	self           atomic.Pointer[server] // nil: not asked yet
	list           failoverList
	switches       switchLog
}

// New returns a provider. It sends nothing yet.
func New(_ context.Context, c message.Cloud, client *http.Client) (cloud.Provider, error) {
	credentials, err := driver.ReadSecret(c.Credentials)
	if err != nil {
		return nil, err
	}
	user, password, ok := strings.Cut(credentials, ":")
	if !ok {
		return nil, cloud.Fault("read credentials "+c.Credentials, errors.New("the file must contain USER:PASSWORD of the webservice"), message.Config)
	}
	return &Provider{client: client, endpoint: strings.TrimRight(cmp.Or(c.Endpoint, endpoint), "/"), user: user, password: password, addresses: net.InterfaceAddrs}, nil
}

// Preflight checks that the failover IPs and this server exist. A webservice user has all
// permissions, so no further check is needed.
func (p *Provider) Preflight(ctx context.Context, all, _ []message.Address) error {
	p.switches.warn(ctx)
	_, err := p.fetch(ctx, all, p.recent)
	return err
}

// Observe asks where the failover IPs lead.
func (p *Provider) Observe(ctx context.Context, all []message.Address) (cloud.Location, error) {
	found, err := p.fetch(ctx, all, p.recent)
	if err != nil {
		return cloud.Location{}, err
	}
	p.switches.warn(ctx)
	s := cloud.Location{Here: true}
	for _, t := range found {
		s.See(t.here, t.Active, t.to)
	}
	return s, nil
}

// Ensure switches the failover IPs that lead to another server. The webservice answers when one is
// switched, after 40 to 60 s, so they are switched at the same time.
func (p *Provider) Ensure(ctx context.Context, all []message.Address) (bool, error) {
	defer p.list.expire()
	found, err := p.fetch(ctx, all, func(ctx context.Context) ([]failover, error) { return p.forSwitch(ctx, all) })
	if err != nil {
		return false, err
	}
	found = slices.DeleteFunc(found, func(t target) bool { return t.here })
	errs := make([]error, len(found))
	var running sync.WaitGroup
	for i, t := range found {
		running.Go(func() { errs[i] = p.switches.count(p.point(ctx, t)) })
	}
	running.Wait()
	p.switches.warn(ctx)
	return slices.Contains(errs, nil), errors.Join(errs...)
}

// A target is a failover IP and where it is to lead.
type target struct {
	failover
	to   string // the main address of this server, in the family of the failover IP
	here bool
}

// fetch returns the failover IPs that contain the addresses, with their current targets.
func (p *Provider) fetch(ctx context.Context, all []message.Address, list func(context.Context) ([]failover, error)) ([]target, error) {
	for _, a := range all {
		if !slices.Equal(a.Words, []string{"failover_ip"}) {
			return nil, cloud.Fault("announce "+a.Address.String(), fmt.Errorf("%q: must be failover_ip", strings.Join(a.Words, " ")), message.Config)
		}
	}
	var ips []failover
	self, err := p.server(ctx)
	if err == nil {
		ips, err = list(ctx)
	}
	if err != nil {
		return nil, err
	}
	var found []target
	for _, a := range all {
		attempt := "look for failover IP " + a.Address.String()
		i := slices.IndexFunc(ips, func(f failover) bool { return f.has(a.Address) })
		if i < 0 {
			return nil, cloud.Fault(attempt, errors.New("the account has no such failover IP"), message.Config)
		}
		t := target{failover: ips[i], to: self.IP}
		if a.Address.Is6() {
			t.to = self.IPv6Net
		}
		if t.to == "" {
			return nil, cloud.Fault(attempt, fmt.Errorf("server %d has no address of that family", self.Number), message.Config)
		}
		t.here = t.Active == t.to
		if !slices.Contains(found, t) {
			found = append(found, t)
		}
	}
	return found, nil
}

// server finds this server among those of the account by the addresses of its interfaces.
func (p *Provider) server(ctx context.Context) (server, error) {
	if self := p.self.Load(); self != nil {
		return *self, nil
	}
	all, err := p.servers(ctx)
	if err != nil {
		return server{}, err
	}
	const attempt = "look for this server in the account"
	own, err := p.addresses()
	if err != nil {
		return server{}, cloud.Fault(attempt, err, message.Retryable)
	}
	for _, a := range own {
		prefix, err := netip.ParsePrefix(a.String())
		if err != nil {
			continue
		}
		if i := slices.IndexFunc(all, func(s server) bool { return s.IP == prefix.Addr().String() }); i >= 0 {
			p.self.Store(&all[i])
			return all[i], nil
		}
	}
	return server{}, cloud.Fault(attempt, errors.New("no address of this machine is the main IPv4 address of a server"), message.Config)
}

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
