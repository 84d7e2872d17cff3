package lan

import (
	"bytes"
	"encoding/binary"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
)

// A Beacon is a frame that the peer returns in a test. It takes the paths of an advertisement on one
// link, and needs no tie-breaker in force.
type Beacon struct {
	Nonce uint32 `json:"nonce"`
	// Gateway may forward the beacon, and its return to From. Both are zero on a link without the gateway.
	Gateway netip.Addr `json:"gateway,omitzero"`
	From    netip.Addr `json:"from,omitzero"`
}

// A beacon starts with its direction, because a switch can reflect a frame.
const outward, back = "RVB>", "RVB<"

func (c *Config) newBeacon(g Gateway) Beacon {
	return Beacon{Nonce: rand.Uint32(), Gateway: g.Addr, From: c.routedAddr(g)}
}

func (b Beacon) frame(direction string) []byte {
	return binary.BigEndian.AppendUint32([]byte(direction), b.Nonce)
}

// listenForTest opens the sockets for probes and beacons on the link of g.
func (w *wire) listenForTest(g Gateway) error {
	kinds := []Kind{Tap, Direct}
	if _, routed := kindsOf(g); g.Addr.IsValid() {
		kinds = append(kinds, routed)
	}
	for _, kind := range kinds {
		if _, err := w.listen(g.Link, kind); err != nil {
			return err
		}
	}
	return nil
}

func (w *wire) sendBeacon(payload []byte, g Gateway, peer netip.Addr) error {
	return errors.Join(w.broadcast(g.Link, payload), w.route(g, peer, payload))
}

// gotBeacon reports whether a beacon has arrived on a link, and which router has forwarded it, if any.
func (w *wire) gotBeacon(payload []byte, link string) (arrived bool, router net.HardwareAddr) {
	w.drain(func(key socketKey, frame []byte) {
		if key.link != link || !bytes.HasPrefix(payloadOf(frame, key.kind), payload) {
			return
		}
		arrived = true
		if key.kind != Direct {
			router = senderOf(frame)
		}
	}, Direct, Routed4, Routed6)
	return arrived, router
}
