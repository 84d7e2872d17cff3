package connections

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/sys/tcpconn"
)

const (
	// resetWithin is how long the guard lets resets out, should this process not withdraw the permission.
	resetWithin = 10 * time.Second
	// resetBatch is how many connections are reset under one such permission.
	resetBatch = 1 << 14
	// neighbourWait is how long an address stays for resets that wait for ARP.
	neighbourWait = 5 * time.Millisecond
)

// An ending has the connections that a node has given up. The successor tickles them all.
type ending struct {
	// unreached are established, and their clients were sent no reset.
	unreached, others []tcpconn.Conn
	reset             int
}

// abort ends connections.
func (d *drain) abort(conns []tcpconn.Conn) (e ending) {
	var failure error
	missed := make(map[tcpconn.Flow]bool)
	for batch := range slices.Chunk(conns, resetBatch) {
		obstacle := d.permitResets(batch)
		left, err := d.cfg.Kernel.Abort(batch)
		if obstacle != nil {
			d.obstacle, left = obstacle, batch
		}
		for c := range tcpconn.Paced(left) {
			missed[c.Flow] = true
		}
		failure = cmp.Or(failure, err)
	}
	if failure != nil {
		d.cfg.Log.Warn("cannot close the sockets of an address that has moved; their programs must time out", "reason", failure)
	}
	unreached := func(c tcpconn.Conn) bool { return !c.Opening && (missed[c.Flow] || !d.stays(c.Local.Addr())) }
	e.unreached = tcpconn.Filter(conns, unreached)
	e.others = tcpconn.Filter(conns, func(c tcpconn.Conn) bool { return !unreached(c) })
	if e.reset = tcpconn.Count(e.others, isEstablished); e.reset > 0 {
		time.Sleep(neighbourWait)
	}
	return e
}

// permitResets makes the guard let the connections' resets out, for the addresses that stay. It keeps
// the earlier permissions, whose resets may still wait for ARP.
func (d *drain) permitResets(conns []tcpconn.Conn) error {
	resets, until := make(map[netip.Addr]time.Duration), d.cfg.Now()+resetWithin
	maps.Copy(resets, d.resetUntil)
	for _, c := range conns {
		if d.stays(c.Local.Addr()) {
			resets[c.Local.Addr()] = until
		}
	}
	return d.relays.change(d.group, func(*groupRelays) { d.resetUntil = resets })
}

func (d *drain) stays(ip netip.Addr) bool {
	_, stays := d.staying[ip]
	return stays
}
