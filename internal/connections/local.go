package connections

import (
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/internal/sys/tcpconn"
)

// While an address drains, it is still local, so this machine's own programs go on connecting to it here.

// splitOwn separates the connections of this machine's own programs. They are ended only when the address
// has left, because a program that reconnects would still reach it here.
func splitOwn(conns []tcpconn.Conn, own map[netip.Addr]bool) (remote, local []tcpconn.Conn) {
	return tcpconn.Filter(conns, func(c tcpconn.Conn) bool { return !isOwn(c, own) }), onlyOwn(conns, own)
}

func onlyOwn(conns []tcpconn.Conn, own map[netip.Addr]bool) []tcpconn.Conn {
	return tcpconn.Filter(conns, func(c tcpconn.Conn) bool { return isOwn(c, own) })
}

func isOwn(c tcpconn.Conn, own map[netip.Addr]bool) bool {
	return own[c.Remote.Addr()] || c.Remote.Addr() == c.Local.Addr()
}

// awaited returns the test for a connection that keeps its address draining. A SYN flood must not prolong the
// wait. Nor must this machine's own programs, which can go on connecting.
func (d *drain) awaited(list listing, own map[netip.Addr]bool) func(tcpconn.Conn) bool {
	if d.ownAtMove == nil {
		d.ownAtMove = make(map[tcpconn.Flow]bool)
		for _, conns := range list.conns {
			for c := range tcpconn.Paced(onlyOwn(conns, own)) {
				d.ownAtMove[c.Flow] = true
			}
		}
	}
	return func(c tcpconn.Conn) bool { return !c.Opening && (!isOwn(c, own) || d.ownAtMove[c.Flow]) }
}

// withLatecomers adds to the local connections those that began just before their addresses stopped draining.
// Both of their ends would otherwise wait for a timeout.
func (d *drain) withLatecomers(local []tcpconn.Conn, drained []netip.Addr, own map[netip.Addr]bool) []tcpconn.Conn {
	if len(drained) == 0 {
		return local
	}
	list, _ := d.census.list(d.cfg.Now(), false) // step has reported the error
	if list.conns == nil || d.cfg.Node.Role(d.group).Owning {
		return local
	}
	local = tcpconn.Filter(local, func(c tcpconn.Conn) bool { return !slices.Contains(drained, c.Local.Addr()) })
	return tcpconn.Join(local, onlyOwn(connsTo(drained, list.conns), own))
}
