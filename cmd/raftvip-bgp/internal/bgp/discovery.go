package bgp

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/mdlayher/ndp"
	"golang.org/x/net/ipv6"
)

// listenFor is how long one round of discovery waits. A later answer is read in the next round.
const listenFor = 50 * time.Millisecond

// A discovery finds an unnumbered neighbor. The two ends of a link learn each other's link-local
// addresses from router advertisements (RFC 4861 4.2), and a router accepts no session before that.
type discovery struct {
	conn  *ndp.Conn // open only while the session is down
	own   netip.Addr
	sent  time.Time
	found netip.Addr
}

// router advertises this node, and returns the address of the router that was last heard.
func (d *discovery) router(name string) (netip.Addr, error) {
	if err := d.exchange(name); err != nil {
		d.close()
		return netip.Addr{}, fmt.Errorf("look for a router: %w; %s must be up and have an IPv6 link-local address", err, name)
	}
	if !d.found.IsValid() {
		return netip.Addr{}, errors.New("no router advertisement has arrived; configure the router's port for unnumbered BGP")
	}
	return d.found, nil
}

func (d *discovery) exchange(name string) error {
	if time.Since(d.sent) < pollDown {
		return nil
	}
	link, err := net.InterfaceByName(name)
	if err == nil && d.conn == nil {
		err = d.open(link)
	}
	if err != nil {
		return err
	}
	var options []ndp.Option
	if len(link.HardwareAddr) > 0 {
		options = append(options, &ndp.LinkLayerAddress{Direction: ndp.Source, Addr: link.HardwareAddr})
	}
	d.sent = time.Now()
	err = cmp.Or(
		d.conn.SetDeadline(d.sent.Add(listenFor)),
		// With a router lifetime of 0, no host takes this node for its gateway.
		d.conn.WriteTo(&ndp.RouterAdvertisement{Options: options}, nil, netip.IPv6LinkLocalAllNodes()),
		d.conn.WriteTo(&ndp.RouterSolicitation{Options: options}, nil, netip.IPv6LinkLocalAllRouters()))
	for err == nil {
		var from netip.Addr
		if _, _, from, err = d.conn.ReadFrom(); err == nil && from.IsLinkLocalUnicast() && from != d.own {
			d.found = from
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return err
}

func (d *discovery) open(link *net.Interface) (err error) {
	if d.conn, d.own, err = ndp.Listen(link, ndp.LinkLocal); err != nil {
		return err
	}
	var only ipv6.ICMPFilter
	only.SetAll(true)
	only.Accept(ipv6.ICMPTypeRouterAdvertisement)
	return d.conn.SetICMPFilter(&only)
}

func (d *discovery) close() {
	if d.conn != nil {
		d.conn.Close()
		d.conn = nil
	}
}
