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

// Address returns the HOST:PORT to advertise. In order of preference, that is the file's advertise
// setting, the host in listen, the address given to init or join, or an address of this host.
//
// Among the host's addresses it prefers the previous choice if still usable, then the source
// address towards one of peers (HOST:PORT), then an address in the subnet of a virtual
// address, then that of a migrated file's unicast VRRP, then the first. It never returns one of vips or an address
// that is about to expire. If there is no better address, the previous choice stays.
func Address(machine Host, id store.Identity, c *config.Config, peers []string, vips []netip.Addr) (string, error) {
	address, err := chooseAdvertised(machine, id, c, peers, vips)
	if err == nil {
		if err := state.CheckAddress(address); err != nil {
			return "", fmt.Errorf("advertise: %w", err)
		}
	}
	return address, err
}

func chooseAdvertised(machine Host, id store.Identity, c *config.Config, peers []string, vips []netip.Addr) (string, error) {
	listen := Listen(id, c)
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return "", fmt.Errorf("listen %s: %w", listen, err)
	}
	own, err := hostAddresses(machine)
	if err != nil {
		return "", err
	}
	here := addresses{own, vips}
	named := ""
	if ip, err := netip.ParseAddr(host); host != "" && (err != nil || !ip.IsUnspecified()) {
		named = listen
	}
	// An address that was local when the operator gave it is valid while the host has it. Any other
	// address, such as a NAT address, stays valid.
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
	if own := here.firstGood(c.Raft.Peers); own != "" {
		return own, nil
	}
	if len(peers) == 0 && !here.besideVirtual() { // heartbeats on the clients' LAN show that a port has failed
		var sources []string
		sources, peers = unicastEnds(c, port)
		if own := here.firstGood(sources); own != "" {
			return own, nil
		}
	}
	for _, peer := range peers {
		if source, ok := machine.SourceTowards(peer); ok {
			if a, ok := here.longestLived(source); ok {
				return net.JoinHostPort(a.String(), port), nil
			}
		}
	}
	best, err := here.best(machine.SourceTowards)
	if err != nil {
		if id.Chosen != "" && notVirtual(id.Chosen, vips) == nil {
			return id.Chosen, nil // its interface may come back
		}
		return "", err
	}
	return net.JoinHostPort(best.String(), port), nil
}

// unicastEnds returns, as HOST:PORT, the addresses between which the keepalived that is being migrated speaks unicast.
// A hosted server often admits nothing else on its public interface.
func unicastEnds(c *config.Config, port string) (sources, peers []string) {
	for _, in := range c.Instances {
		if in.VRRP == nil || !c.Staged(in) || len(in.VRRP.Peers) == 0 {
			continue
		}
		if in.VRRP.Source.IsValid() {
			sources = append(sources, net.JoinHostPort(in.VRRP.Source.String(), port))
		}
		for _, p := range in.VRRP.Peers {
			peers = append(peers, net.JoinHostPort(p.Addr.String(), port))
		}
	}
	return sources, peers
}

// notVirtual refuses to advertise a virtual address, because it can move to another node.
func notVirtual(address string, vips []netip.Addr) error {
	a, err := netip.ParseAddrPort(address)
	if err != nil || !isVIP(a.Addr().Unmap(), vips) {
		return nil
	}
	return api.WithHint(fmt.Errorf("the other nodes cannot reach this one at %s: it is a virtual address", a.Addr()),
		"give an address that stays with this node, with advertise in the raft block or --advertise HOST")
}

func (Linux) SourceTowards(address string) (netip.Addr, bool) {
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
