package settings

import (
	"fmt"
	"net"
	"net/netip"
)

// PageWarnings warns if the node, which has a name, would serve the page of "node:PORT" only on its loopback.
// Debian's /etc/hosts gives a machine's own name the address 127.0.1.1. advertised is as for PageAt.
func (n Node) PageWarnings(name, advertised string) []string {
	at := n.PageAt(advertised)
	host, port, _ := net.SplitHostPort(at) // "" has no host
	_, notAnAddress := netip.ParseAddr(host)
	if followsHostName := at != n.Page().Is && host != "" && notAnAddress != nil; !followsHostName {
		return nil
	}
	// The listener resolves the name in the same way, and reports a failure.
	listen, err := net.ResolveTCPAddr("tcp", at)
	if err != nil || !listen.IP.IsLoopback() {
		return nil
	}
	return []string{fmt.Sprintf(`%s serves the status page only on %s, because it resolves its advertised name %s to that address; `+
		`to reach the page from elsewhere, write "metrics_listen ADDRESS:%s" with its own address in the raft block of %[1]s, and run raftvip reload there`,
		name, listen.IP, host, port)}
}
