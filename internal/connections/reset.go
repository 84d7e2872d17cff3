package connections

import (
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/sys/tcpconn"
)

const (
	// resetWithin is how long the guard lets resets out, should this process not withdraw the permission.
	resetWithin = 10 * time.Second
	// neighbourWait is how long an address stays for resets that wait for ARP.
	neighbourWait = 5 * time.Millisecond
)

// An ending has the connections that a node has given up. The successor tickles them all.
type ending struct {
	// unreached are established, and their clients were sent no reset.
	unreached, others []tcpconn.Conn
	reset             int
}

// abort ends connections. The guard lets the resets out for the addresses that stay.
func (d *drain) abort(conns []tcpconn.Conn) (e ending) {
	if len(conns) == 0 {
		return e
	}
	resets := make(map[netip.Addr]time.Duration)
	for _, c := range conns {
		if _, stays := d.staying[c.Local.Addr()]; stays {
			resets[c.Local.Addr()] = d.cfg.Now() + resetWithin
		}
	}
	if err := d.relays.change(d.group, func(*groupRelays) { d.resetUntil = resets }); err != nil {
		d.obstacle, resets = err, nil
	}
	missed, err := d.cfg.Kernel.Abort(conns)
	if err != nil {
		d.cfg.Log.Warn("cannot close the sockets of an address that has moved; their programs must time out", "reason", err)
	}
	failed := make(map[tcpconn.Flow]bool, len(missed))
	for _, c := range missed {
		failed[c.Flow] = true
	}
	for _, c := range conns {
		switch {
		case c.Opening:
			e.others = append(e.others, c)
		case failed[c.Flow] || resets[c.Local.Addr()] == 0:
			e.unreached = append(e.unreached, c)
		default:
			e.others, e.reset = append(e.others, c), e.reset+1
		}
	}
	if e.reset > 0 {
		time.Sleep(neighbourWait)
	}
	return e
}
