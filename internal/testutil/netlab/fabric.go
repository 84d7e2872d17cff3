package netlab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"sync"

	"github.com/mdlayher/arp"
	"github.com/vishvananda/netlink"
)

// A Fabric turns the front network into that of a cloud. Every frame goes to one router, which answers all ARP
// itself and learns nothing from it.
type Fabric struct{ Router *Host }

// StartFabric makes a client the router. The nodes still need a route through it.
func (l *Lab) StartFabric(ctx context.Context, router *Host) (Fabric, error) {
	f := Fabric{router}
	var ports []string // the peer network stays as it is
	for _, h := range l.endHosts() {
		ports = append(ports, strconv.Itoa(h.ports[Front]))
	}
	_, err := l.sw.Exec(ctx, "nft", fmt.Sprintf("add table bridge fabric; add chain bridge fabric ports { type filter hook forward priority 0; };"+
		"add rule bridge fabric ports iif != %d oif != %[1]d iif { %s } drop", router.ports[Front], strings.Join(ports, ", ")))
	for _, h := range l.endHosts() {
		if h != router {
			err = errors.Join(err, f.Deliver(h.Addr4(Front), h))
		}
	}
	if err != nil {
		return f, err
	}
	return f, router.Do(func() error {
		link, err := net.InterfaceByName(Front.String())
		if err != nil {
			return err
		}
		socket, err := arp.Dial(link)
		if err != nil {
			return err
		}
		var answering sync.WaitGroup
		answering.Go(func() { f.answerARP(socket) })
		l.onClose(func() { _ = socket.Close(); answering.Wait() })
		return setSysctls(map[string]string{"net/ipv4/ip_forward": "1", "net/ipv4/conf/all/send_redirects": "0", "net/ipv4/conf/eth0/send_redirects": "0"})
	})
}

func (f Fabric) answerARP(socket *arp.Client) {
	for {
		p, _, err := socket.Read()
		if err != nil {
			return // the lab has closed the socket
		}
		if p.Operation == arp.OperationRequest && p.SenderIP != p.TargetIP {
			_ = socket.Reply(p, f.Router.MAC(Front), p.TargetIP) // the host asks again
		}
	}
}

// Deliver sends the packets for an address to a host, or nowhere if that is nil.
func (f Fabric) Deliver(a netip.Addr, to *Host) error {
	mac, link := net.HardwareAddr{2, 0, 0, 0xff, 0xff, 0xff}, f.Router.links[Front]
	if to != nil {
		mac = to.MAC(Front)
	}
	return errors.Join(
		f.Router.nl.NeighSet(&netlink.Neigh{LinkIndex: link, IP: a.AsSlice(), HardwareAddr: mac, State: netlink.NUD_PERMANENT}),
		f.Router.nl.RouteReplace(&netlink.Route{LinkIndex: link, Dst: ipNet(a, a.BitLen()).IPNet, Scope: netlink.SCOPE_LINK}))
}

// Split stops or resumes all forwarding. The router's own programs still reach every host.
func (f Fabric) Split(split bool) error {
	forward := "1"
	if split {
		forward = "0"
	}
	return f.Router.Do(func() error { return setSysctls(map[string]string{"net/ipv4/ip_forward": forward}) })
}
