package lan

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"

	"github.com/raftvip/raftvip/internal/sys/atomicfile"
)

// A Station is a node's own addresses on one link. Its peer sends unicast advertisements there.
type Station struct {
	MAC  string     `json:"mac"`
	Addr netip.Addr `json:"addr"`
}

// station returns this node's Station on a link, or the zero value if it has no address there.
func (c *Config) station(link string) Station {
	l, _ := c.link(link) // a link that is down has no usable address
	addr := c.ownAddr(link, func(p netip.Prefix) bool { return p.Addr().Is4() })
	if !addr.IsValid() {
		addr = c.ownAddr(link, netip.Prefix.IsValid)
	}
	if !addr.IsValid() {
		return Station{}
	}
	return Station{MAC: l.MAC.String(), Addr: addr}
}

// listenAtStation opens the socket for the peer's unicasts on a link.
func (w *wire) listenAtStation(link string) (err error) {
	if own := w.cfg.station(link); own.Addr.IsValid() {
		_, err = w.listen(link, packetsOf(own.Addr))
	}
	return err
}

// unicast sends an advertisement straight to the peer, if both nodes have an address on the link.
func (w *wire) unicast(link string, to Station, payload []byte) error {
	src := w.cfg.ownAddr(link, func(p netip.Prefix) bool { return p.Contains(to.Addr) })
	if !src.IsValid() {
		return nil
	}
	mac, err := net.ParseMAC(to.MAC)
	if err != nil {
		return fmt.Errorf("the peer's hardware address on %s: %w", link, err)
	}
	s, err := w.listen(link, packetsOf(src))
	if err != nil {
		return err
	}
	return s.Send(unicastFrame(mac, s.link.MAC, src, to.Addr, payload))
}

// stations has the Stations of one node, by the names of this node's links. They are stored, because
// two daemons that start without a connection cannot ask each other.
type stations struct {
	Node   string             `json:"node"`
	ByLink map[string]Station `json:"links"`
	// unsaved means that the file is older.
	unsaved bool
}

// of returns the Station of a node on a link, or the zero value.
func (s stations) of(node, link string) Station {
	if s.Node != node {
		return Station{}
	}
	return s.ByLink[link]
}

// with returns a copy that has a node's Station on a link, and none of another node.
func (s stations) with(node, link string, at Station) stations {
	if s.of(node, link) == at || !at.Addr.IsValid() {
		return s
	}
	next := stations{Node: node, ByLink: map[string]Station{}, unsaved: true}
	if s.Node == node {
		maps.Copy(next.ByLink, s.ByLink)
	}
	next.ByLink[link] = at
	return next
}

func loadStations(path string) (stations, error) {
	var s stations
	content, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(content, &s)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return stations{}, fmt.Errorf("read %s: %w", path, err)
	}
	return s, nil
}

// saveStations writes the peer's Stations if they have changed.
func (w *Watcher) saveStations() error {
	s := w.knowledge().stations
	if !s.unsaved {
		return nil
	}
	content, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(w.cfg.StationFile, content, 0o600); err != nil {
		return err
	}
	w.learn(func(k *knowledge) {
		k.stations.unsaved = k.stations.Node != s.Node || !maps.Equal(k.stations.ByLink, s.ByLink)
	})
	return nil
}
