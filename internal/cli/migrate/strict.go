package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// This file is about keepalived's firewall rules, which drop the packets to an instance's addresses on the master.

// writesAccept reports whether an instance says accept or no_accept.
func writesAccept(c *config.Config, in *config.Instance) bool {
	_, accepts := c.Written["vrrp_instance "+in.Name+"/accept"]
	return accepts || in.NoAccept
}

// mayFilter reports whether strict mode can give an instance the rules. The owner of the addresses, with priority 255, has none.
func mayFilter(in *config.Instance) bool {
	return in.VRRP != nil && in.VRRP.Strict && in.Priority < 255
}

// hasStrictRules reports whether strict mode has given an instance the rules on this machine. They remain until
// keepalived restarts with an "accept"; a reload keeps them.
func (m *Migration) hasStrictRules(ctx context.Context, in *config.Instance) (bool, error) {
	if !mayFilter(in) {
		return false, nil
	}
	return m.dropsNow(ctx, in)
}

// dropsNow reports whether this machine has an instance's addresses, and drops the packets to them.
func (m *Migration) dropsNow(ctx context.Context, in *config.Instance) (bool, error) {
	here, _, err := m.locate()
	if err != nil || !slices.Contains(here, in) {
		return false, err
	}
	first := in.Addresses[0]
	return m.Host.Drops(ctx, cmp.Or(first.Dev, in.Interface), first.Prefix.Addr())
}

// checkStrict refuses to open addresses that vrrp_strict has closed. Only the operator knows whether that was meant.
func (m *Migration) checkStrict(ctx context.Context) error {
	for _, in := range m.file.Instances {
		if !mayFilter(in) || writesAccept(m.file, in) {
			continue
		}
		const fix = `on both machines, write "no_accept" into that instance to keep dropping them, or "accept" to let them in; ` +
			`where raftvip already runs, then run: raftvip reload`
		drops, err := m.dropsNow(ctx, in)
		if drops {
			return api.WithHint(fmt.Errorf("%s: with vrrp_strict, keepalived drops the packets to the addresses of %s, and raftvip would accept them; nothing was changed", in.Pos, in.Name), fix)
		}
		loss := fmt.Sprintf("%s: with vrrp_strict, keepalived's master can drop the packets to the addresses of %s, and raftvip accepts them", in.Pos, in.Name)
		if err != nil {
			loss += fmt.Sprintf("; the rule was not tested: %s", err)
		}
		m.tell(notice{loss, fix})
	}
	return nil
}

// loopsWithin is how long a datagram to the machine itself may take.
const loopsWithin = 500 * time.Millisecond

// Drops sends a datagram from the address to itself. That finds the rule whether keepalived's build uses nftables,
// iptables or ipset, and whatever it calls its table.
func (thisHost) Drops(ctx context.Context, link string, addr netip.Addr) (bool, error) {
	if addr.Is6() && addr.IsLinkLocalUnicast() {
		addr = addr.WithZone(link)
	}
	conn, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(addr, 0)))
	if err != nil {
		return false, err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	_, err = conn.WriteTo([]byte{0}, conn.LocalAddr())
	if err == nil {
		err = conn.SetReadDeadline(time.Now().Add(loopsWithin))
	}
	if err == nil {
		_, err = conn.Read(make([]byte, 1))
	}
	if errors.Is(err, syscall.EPERM) || errors.Is(err, os.ErrDeadlineExceeded) {
		return true, nil
	}
	return false, err
}
