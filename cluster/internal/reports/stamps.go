package reports

import (
	"encoding/binary"
	"fmt"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/transport/beat"
)

// An unchanged report is not sent again. Each datagram of a beat lists the stamps of reports with
// their ages: the leader's has all reports, and another node's has its own. The list is a count of
// one byte, and for each report the stamp and the age in milliseconds.
const (
	stampSize, stampedSize = 4, 6
	// maxStamps leaves room for the beat. The nodes of a larger cluster send every report.
	maxStamps   = 16
	maxStampAge = time.Minute
	// echoWithin is the age up to which the leader must know this node's report. It allows for a
	// tick, and for a beat in each direction.
	echoWithin = 3 * Interval / 2
)

// stamps is the part of a Table that concerns stamps.
type stamps struct {
	// leader is the node that accepted the last report, which may be this node. It is "" after a
	// failure, so that the report of a node without TCP ages although its datagrams arrive.
	leader string
	// echoedAt is the time of this node's report by that leader's last list. unknown is set if the
	// list had a report that this node lacks.
	echoedAt time.Duration
	unknown  bool
}

// acceptedBy records the result of a report.
func (t *Table) acceptedBy(leader string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.stamps.leader != leader {
		t.stamps = stamps{leader: leader}
	}
}

// inStep reports whether this node and the leader have the same reports, and stamps keep them fresh.
func (t *Table) inStep(leader string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := t.stamps
	return s.leader == leader && !s.unknown && s.echoedAt != 0 && t.now()-s.echoedAt < echoWithin
}

// appendStamps appends the list for a peer.
func (t *Table) appendStamps(b []byte, peer string) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	count, now, self := len(b), t.now(), t.own.NodeID
	if b = append(b, 0); len(t.seen) > maxStamps {
		return b
	}
	for id, s := range t.seen {
		if t.stamps.leader == self || t.stamps.leader == peer && id == self {
			b[count]++
			b = binary.BigEndian.AppendUint32(b, s.report.Stamp)
			b = binary.BigEndian.AppendUint16(b, uint16(min(now-s.at, maxStampAge).Milliseconds()+1))
		}
	}
	return b
}

// cutStamps refreshes the reports that a peer's list names, and returns what follows the list.
func (t *Table) cutStamps(b []byte, peer string) (rest []byte, err error) {
	if len(b) == 0 || len(b) < 1+int(b[0])*stampedSize {
		return nil, fmt.Errorf("%w: the list of reports is truncated", beat.ErrFormat)
	}
	end := 1 + int(b[0])*stampedSize
	t.mu.Lock()
	defer t.mu.Unlock()
	now, unknown := t.now(), false
	for list := b[1:end]; len(list) > 0; list = list[stampedSize:] {
		if age := time.Duration(binary.BigEndian.Uint16(list[stampSize:])) * time.Millisecond; age < maxStampAge {
			unknown = !t.refreshLocked(peer, binary.BigEndian.Uint32(list), now-age) || unknown
		}
	}
	if peer == t.stamps.leader {
		t.stamps.unknown = unknown
	}
	return b[end:], nil
}

// refreshLocked records that a report was still true at some time. Only the leader speaks for other
// nodes. It returns false if no report has the stamp.
func (t *Table) refreshLocked(peer string, stamp uint32, at time.Duration) bool {
	for id, s := range t.seen {
		switch {
		case stamp == 0 || s.report.Stamp != stamp || id != peer && peer != t.stamps.leader:
			continue
		case id == t.own.NodeID:
			t.stamps.echoedAt = at
		case at > s.at:
			t.seen[id] = seenAt{s.report, at}
		}
		return true
	}
	return false
}

// Stamped returns a path for datagrams to a peer on which the stamps travel too.
func (t *Table) Stamped(datagrams beat.Conn, peer string) beat.Conn {
	return &stampedConn{Conn: datagrams, reports: t, peer: peer}
}

// A stampedConn is a path for datagrams that puts the list of stamps before each message.
type stampedConn struct {
	beat.Conn
	reports *Table
	peer    string

	mu  sync.Mutex
	out []byte
}

// Send implements beat.Conn.
func (c *stampedConn) Send(message []byte) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.out = append(c.reports.appendStamps(c.out[:0], c.peer), message...)
	return c.Conn.Send(c.out)
}

// Receive implements beat.Conn.
func (c *stampedConn) Receive() ([]byte, error) {
	b, err := c.Conn.Receive()
	if err != nil {
		return nil, err
	}
	return c.reports.cutStamps(b, c.peer)
}
