package daemontest

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/vip"
)

// SecondLink is the interface that AddSecondCard adds.
const SecondLink = "simlan1"

// AddSecondCard gives the machine a further address in a /24, on SecondLink. That card carries only the daemons'
// connections, and Network.CutCalls makes it fail. No daemon may run.
func (m *Machine) AddSecondCard(ip netip.Addr) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	m.secondIP, m.w.Net.firstIPs[ip] = ip, m.IP
}

// cardHost is the survey.Host of a machine. Its default route uses Link.
type cardHost struct{ *process }

func (h cardHost) RouteTo(addr netip.Addr) (link int, source netip.Addr, err error) {
	name, source := Link, h.OwnIP()
	if netip.PrefixFrom(h.secondIP, 24).Contains(addr) {
		name, source = SecondLink, h.secondIP
	}
	links, err := h.kernel.Links()
	at := slices.IndexFunc(links, func(l vip.Link) bool { return l.Name == name })
	if at < 0 {
		return 0, netip.Addr{}, errors.Join(err, fmt.Errorf("no route to %s", addr))
	}
	return links[at].Index, source, nil
}

func (h cardHost) CardsOf(link int) ([]int, error) {
	if isCard, err := h.isCard(link); !isCard {
		return nil, err
	}
	return []int{link}, nil
}

// Forwards is false, because no simulated machine is a router.
func (cardHost) Forwards(string) (bool, error) { return false, nil }

// Resolve is not simulated.
func (cardHost) Resolve(context.Context, string) (netip.Addr, error) {
	return netip.Addr{}, errors.ErrUnsupported
}

// ShareServer is not simulated.
func (cardHost) ShareServer(string) (netip.Addr, error) { return netip.Addr{}, errors.ErrUnsupported }
