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
	// Station is where the peer returns a beacon that came by unicast.
	Station Station `json:"station,omitzero"`
}

// A beacon starts with its direction, because a switch can reflect a frame.
const outward, back = "RVB>", "RVB<"

func (c *Config) newBeacon(g Gateway) Beacon {
	return Beacon{Nonce: rand.Uint32(), Gateway: g.Addr, From: c.routedAddr(g), Station: c.station(g.Link)}
}

func (b Beacon) frame(direction string) []byte {
	return binary.BigEndian.AppendUint32([]byte(direction), b.Nonce)
}

// listenForTest opens the sockets for probes and beacons on the link of g.
func (w *wire) listenForTest(g Gateway) error {
	kinds := []Kind{Tap, Direct}
	if g.Addr.IsValid() {
		kinds = append(kinds, packetsOf(g.Addr))
	}
	for _, kind := range kinds {
		if _, err := w.listen(g.Link, kind); err != nil {
			return err
		}
	}
	return w.listenAtStation(g.Link)
}

// sendBeacon sends a beacon on each path that is known. routed is the peer's address for the gateway.
func (w *wire) sendBeacon(payload []byte, g Gateway, routed netip.Addr, peer Station) error {
	return errors.Join(w.broadcast(g.Link, payload), w.route(g, routed, payload), w.unicast(g.Link, peer, payload))
}

// beaconSenders returns the paths on which a beacon has arrived on a link, each with the sender of its frame.
func (w *wire) beaconSenders(beacon []byte, link string) map[path]net.HardwareAddr {
	senders := map[path]net.HardwareAddr{}
	w.drain(func(key socketKey, frame []byte) {
		if payload, via := unwrap(frame, key.kind); key.link == link && bytes.HasPrefix(payload, beacon) {
			senders[via] = senderOf(frame)
		}
	}, Direct, IPv4, IPv6)
	return senders
}
