package e2e

import (
	"bytes"
	endian "encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestForgedAndReplayedDatagramsAreIgnored sends forged and replayed datagrams to both nodes of a pair, from each
// other's address and port, and from a stranger. No node answers one, and the heartbeats go on.
func TestForgedAndReplayedDatagramsAreIgnored(t *testing.T) {
	p := newPair(t, pairSetup{})
	for _, n := range p.Nodes {
		p.addToRaft(n, "tiebreak off")
	}
	must(t, p.Begin(bounded(t, time.Minute)))
	p.serves(p.a)
	p.heartbeatsUse("udp", p.b)
	lasts := attackLasts(t, 1)
	p.undisturbed(p.a, func() {
		// A stall of the machine can replace the connection, and the recordings are then of no use.
		netlab.MustWait(t, time.Minute+lasts, "heartbeats that outlast the attack", func() error {
			return attackDatagrams(t, p.a.Host, p.b.Host, p.Lab.Client(0), lasts)
		})
	})
}

// attackDatagrams returns an error if the heartbeats did not continue on the same connection.
func attackDatagrams(t *testing.T, owner, voter, stranger *netlab.Host, lasts time.Duration) error {
	beat, err := overhear(t, voter, func(d datagram) bool { return d.to == nodePort })
	if err != nil {
		return err
	}
	isReply := func(d datagram) bool { return d.to == beat.from }
	reply, err := overhear(t, owner, isReply)
	if err != nil {
		return err
	}
	asOwner, asVoter, asStranger := rawUDP(t, owner), rawUDP(t, voter), rawUDP(t, stranger)
	before, sent := datagramsRead(t, voter), 0
	for end := time.Now().Add(lasts); sent < 500 || time.Now().Before(end); time.Sleep(5 * time.Millisecond) {
		for _, d := range beat.forgeries(reply) {
			d.send(t, voter, asOwner, asStranger)
			sent++
		}
		for _, d := range reply.forgeries(beat) {
			d.send(t, owner, asVoter, asStranger)
		}
	}

	lastReply, err := overhear(t, owner, isReply)
	if err != nil {
		return err
	}
	nextBeat, err := overhear(t, voter, func(d datagram) bool { return d.from == beat.from })
	if err != nil {
		return err
	}
	// Each side numbers what it sends, so an answer to the attack would put the voter ahead.
	if lastReply.counter() > nextBeat.counter() {
		t.Errorf("the voter sent %d replies to %d heartbeats", lastReply.counter(), nextBeat.counter())
	}
	must(t, asStranger.SetReadDeadline(time.Now().Add(100*time.Millisecond)))
	if d, err := receiveDatagram(asStranger, func(d datagram) bool { return d.from == beat.from || d.from == nodePort }); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the stranger got %v, %v", d, err)
	}
	if read := datagramsRead(t, voter) - before; read < sent/2 {
		return fmt.Errorf("the voter read only %d of %d datagrams", read, sent)
	}
	return nil
}

// A datagram is a UDP packet with its ports. The payload of a heartbeat starts with a counter.
type datagram struct {
	from, to uint16
	payload  []byte
}

const udpHeader, counterSize = 8, 8

func (d datagram) counter() uint64 { return endian.BigEndian.Uint64(d.payload) }

// forgeries returns what can be made of d and of a datagram in the other direction, without keys.
func (d datagram) forgeries(reflected datagram) (out []datagram) {
	renumbered := append(endian.BigEndian.AppendUint64(nil, 1<<40), d.payload[counterSize:]...)
	oversized := bytes.Repeat([]byte{0xff}, 1400)
	for _, payload := range [][]byte{d.payload, reflected.payload, renumbered, renumbered[:counterSize+1], nil, oversized} {
		out = append(out, datagram{d.from, d.to, payload})
	}
	return out
}

// send sends d from each of the sockets, without a checksum.
func (d datagram) send(t *testing.T, to *netlab.Host, sockets ...*net.IPConn) {
	header := get[[]byte](t)(endian.Append(nil, endian.BigEndian, []uint16{d.from, d.to, uint16(udpHeader + len(d.payload)), 0}))
	for _, s := range sockets {
		get[int](t)(s.WriteToIP(slices.Concat(header, d.payload), &net.IPAddr{IP: to.Addr4(netlab.Front).AsSlice()}))
	}
}

// rawUDP opens a socket that sees all UDP to a host of the lab, and can send from any port.
func rawUDP(t *testing.T, h *netlab.Host) (socket *net.IPConn) {
	must(t, h.Do(func() (err error) {
		socket, err = net.ListenIP("ip4:udp", &net.IPAddr{IP: h.Addr4(netlab.Front).AsSlice()})
		return err
	}))
	t.Cleanup(func() { socket.Close() })
	return socket
}

// overhear returns the next wanted datagram that a daemon sends to a host.
func overhear(t *testing.T, h *netlab.Host, wanted func(datagram) bool) (datagram, error) {
	socket := rawUDP(t, h)
	defer socket.Close()
	must(t, socket.SetReadDeadline(time.Now().Add(5*pairTimeout)))
	return receiveDatagram(socket, wanted)
}

// receiveDatagram skips the test's own datagrams, which have no checksum.
func receiveDatagram(socket *net.IPConn, wanted func(datagram) bool) (datagram, error) {
	b := make([]byte, 2048)
	for {
		n, _, err := socket.ReadFromIP(b)
		if err != nil {
			return datagram{}, err
		}
		d := datagram{endian.BigEndian.Uint16(b), endian.BigEndian.Uint16(b[2:]), b[udpHeader:n]}
		if checksum := endian.BigEndian.Uint16(b[6:]); checksum != 0 && wanted(d) {
			return d, nil
		}
	}
}

// datagramsRead returns how many datagrams the programs on a host have read.
func datagramsRead(t *testing.T, h *netlab.Host) int {
	counters := get[string](t)(h.Exec(t.Context(), "cat", "/proc/net/snmp"))
	return get[int](t)(strconv.Atoi(regexp.MustCompile(`Udp: (\d+)`).FindStringSubmatch(counters)[1]))
}
