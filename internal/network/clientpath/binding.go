package clientpath

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/service"
)

const portDNS, portHTTP, portHTTPS = 53, 80, 443

var (
	// wellKnown are the ports of the web, mail, LDAP, queues, databases and Kubernetes. Another port on a node's
	// own address may be private: for metrics, or for a proxy in front of the service.
	wellKnown = []uint16{portHTTP, portHTTPS, 25, 110, 143, 389, 465, 587, 636, 993, 995, 1883, 3306, 5432, 5672, 6379, 6443}
	// statistics are the usual ports of HAProxy's statistics and metrics.
	statistics = []uint16{1936, 8404, 8405, 9101}
	// poolers are the usual ports of a proxy for a database: HAProxy for Patroni, ProxySQL and PgBouncer.
	poolers = []uint16{5000, 6033, 6432}
)

// ClientPorts returns the ports at which a proxy or a NAT rule may take the clients of such a socket.
func ClientPorts(p service.Port) []uint16 {
	if isWeb(p) {
		return []uint16{portHTTP, portHTTPS}
	}
	return append([]uint16{p.Number, portHTTP, portHTTPS}, poolers...)
}

func isWeb(p service.Port) bool { return p.Number == portHTTP || p.Number == portHTTPS }

// DescribeMisbound says what is wrong with such a socket of a node, and what to do.
func DescribeMisbound(p service.Port, node string) (text, fix string) {
	text = fmt.Sprintf("%s on %s listens on %s, but not on a virtual address, so clients may be refused there",
		display.Clean(p.Service), node, netip.AddrPortFrom(p.Addr, p.Number))
	return text, fmt.Sprintf(`if clients use this port, let it listen on all addresses, as with "bind :%d" in HAProxy (IPv6: "bind :::%[1]d"); `+
		"if they use another server, name its ports in knock_ports", p.Number)
}

// OffVirtual returns a socket on a well-known port, if the tracked services offer clients nothing at a virtual address.
// The socket is misbound unless something else serves its ClientPorts.
func OffVirtual(sockets []service.Port, file *config.Config, s *state.State) (service.Port, bool) {
	sockets = slices.DeleteFunc(slices.Clone(sockets), func(p service.Port) bool { return p.Addr.IsLoopback() })
	// A name server opens a socket when an address arrives.
	if len(sockets) == 0 || slices.ContainsFunc(sockets, func(p service.Port) bool { return p.Number == portDNS }) {
		return service.Port{}, false
	}
	virtual := s.VirtualAddresses()
	serves := func(p service.Port) bool {
		onlyStatistics := p.Addr.IsUnspecified() && slices.Contains(statistics, p.Number)
		return !onlyStatistics && slices.ContainsFunc(virtual, p.Listens)
	}
	i := slices.IndexFunc(sockets, func(p service.Port) bool { return slices.Contains(wellKnown, p.Number) })
	if i < 0 || len(virtual) == 0 || slices.ContainsFunc(sockets, serves) || needsNoSocket(file, s) {
		return service.Port{}, false
	}
	return sockets[i], true
}

// needsNoSocket reports whether the file shows another way to the service: IPVS, a cloud's NAT, or ports that it names.
func needsNoSocket(file *config.Config, s *state.State) bool {
	return len(file.VirtualServers) > 0 || len(file.Translated(s.Instances)) > 0 || service.NamesPorts(file)
}
