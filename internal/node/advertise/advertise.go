package advertise

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
)

// Listen is HOST:PORT, or :PORT, at which a node listens.
func Listen(id store.Identity, c *config.Config) string {
	if id.Listen != "" && (c.Raft.Listen == "" || c.Raft.Listen == ":"+DefaultPort) {
		return id.Listen
	}
	if c.Raft.Listen == "" {
		return ":" + DefaultPort
	}
	return c.Raft.Listen
}

// Address is HOST:PORT that other nodes are given: what the file says, else the
// host listened on, else what the operator told init or join, else an address of
// this host: the one chosen before if it is still good, the one on the way to a
// known peer, one in the subnet of a virtual address, the first. peers are HOST:PORT of
// known peers; vips are the virtual addresses, of which none is ever returned, nor is
// one that is about to go. Where nothing is better, the one chosen before stays.
func Address(id store.Identity, c *config.Config, peers []string, vips []netip.Addr) (string, error) {
	address, err := chooseAdvertised(id, c, peers, vips)
	if err == nil {
		if err := state.CheckAddress(address); err != nil {
			return "", fmt.Errorf("advertise: %w", err)
		}
	}
	return address, err
}

func chooseAdvertised(id store.Identity, c *config.Config, peers []string, vips []netip.Addr) (string, error) {
	listen := Listen(id, c)
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return "", fmt.Errorf("listen %s: %w", listen, err)
	}
	own, err := hostAddresses()
	if err != nil {
		return "", err
	}
	here := addresses{own, vips}
	named := ""
	if ip, err := netip.ParseAddr(host); host != "" && (err != nil || !ip.IsUnspecified()) {
		named = listen
	}
	// An address that was this host's when it was given holds as long as the host has it;
	// any other one, such as that of a translator (NAT), holds for ever.
	if named == "" && id.Advertise != "" && (!id.Local || here.has(withPort(id.Advertise, port))) {
		named = withPort(id.Advertise, port)
	}
	if c.Raft.Advertise != "" {
		named = withPort(c.Raft.Advertise, port)
	}
	if named != "" {
		return named, notVirtual(named, vips)
	}
	if here.good(id.Chosen) {
		return id.Chosen, nil
	}
	// A peer list that names one of this host's addresses says which to use.
	for _, peer := range c.Raft.Peers {
		if here.good(peer) {
			return peer, nil
		}
	}
	for _, peer := range peers {
		if source, ok := sourceTowards(peer); ok {
			if a, ok := here.beside(source); ok {
				return net.JoinHostPort(a.String(), port), nil
			}
		}
	}
	best, err := here.best()
	if err != nil {
		if id.Chosen != "" && notVirtual(id.Chosen, vips) == nil {
			return id.Chosen, nil // its interface may come back
		}
		return "", err
	}
	return net.JoinHostPort(best.String(), port), nil
}

// notVirtual refuses a virtual address as that at which others reach this node: it
// would be another node's tomorrow.
func notVirtual(address string, vips []netip.Addr) error {
	a, err := netip.ParseAddrPort(address)
	if err != nil || !isVIP(a.Addr().Unmap(), vips) {
		return nil
	}
	return api.WithHint(fmt.Errorf("the other nodes cannot reach this one at %s: it is a virtual address", a.Addr()),
		"give an address that stays with this node, with advertise in the raft block or --advertise HOST")
}

// sourceTowards returns the address that this host would use to reach another:
// the kernel's routing decision, for which nothing is sent.
func sourceTowards(address string) (netip.Addr, bool) {
	conn, err := net.DialTimeout("udp", address, time.Second) // a name has to be looked up
	if err != nil {
		return netip.Addr{}, false
	}
	defer conn.Close()
	local, err := netip.ParseAddrPort(conn.LocalAddr().String())
	if err != nil || local.Addr().IsLoopback() {
		return netip.Addr{}, false
	}
	return local.Addr().Unmap(), true
}

func withPort(address, port string) string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return address
	}
	return net.JoinHostPort(strings.Trim(address, "[]"), port)
}

// WithPort completes HOST to HOST:PORT.
func WithPort(address string) string { return withPort(address, DefaultPort) }

func isVIP(a netip.Addr, vips []netip.Addr) bool {
	for _, v := range vips {
		if v == a {
			return true
		}
	}
	return false
}

// DefaultPort is the TCP port of a node where neither its file nor a flag names one.
const DefaultPort = "7355"
