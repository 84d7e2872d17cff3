package migrate

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/sys/neighbor"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vip"
)

const (
	gatewayTries, gatewayPause = 5, 200 * time.Millisecond
	registerWithin             = 10 * time.Second
)

// A LAN has the obstacles to the tie-breaker lan that one machine can find on an interface.
type LAN struct {
	NoARP bool
	// RoutedPeer is a unicast_peer that is no neighbour.
	RoutedPeer    netip.Addr
	SilentGateway netip.Addr
}

func (thisHost) LAN(ctx context.Context, c *config.Config, in *config.Instance, setting string) (LAN, error) {
	device, err := netlink.LinkByName(in.Interface)
	if err != nil {
		return LAN{}, err
	}
	attrs := device.Attrs()
	if len(attrs.HardwareAddr) != 6 || attrs.RawFlags&syscall.IFF_NOARP != 0 {
		return LAN{NoARP: true}, nil
	}
	if in.VRRP != nil {
		if i := slices.IndexFunc(in.VRRP.Peers, isRouted); i >= 0 {
			return LAN{RoutedPeer: in.VRRP.Peers[i].Addr}, nil
		}
	}
	link, virtual := vip.Link{Name: attrs.Name, Index: attrs.Index, MAC: attrs.HardwareAddr}, placement.FileAddresses(c)
	gateway, _ := netip.ParseAddr(setting) // invalid for none
	if setting == "" {
		gateway, err = lan.Kernel{}.DefaultGateway(link)
	}
	if err != nil || !gateway.IsValid() || slices.Contains(virtual, gateway) {
		return LAN{}, err // the pair does without a gateway
	}
	source, err := sourceFor(link, gateway, virtual)
	if err != nil || !source.IsValid() {
		return LAN{}, err
	}
	if answered, err := answers(ctx, link, source, gateway); answered || err != nil {
		return LAN{}, err
	}
	return LAN{SilentGateway: gateway}, nil
}

func isRouted(p config.VRRPPeer) bool {
	routes, err := netlink.RouteGet(p.Addr.AsSlice())
	return err == nil && len(routes) > 0 && routes[0].Gw != nil
}

// sourceFor returns this machine's own address in the gateway's subnet, or the zero value.
func sourceFor(link vip.Link, gateway netip.Addr, virtual []netip.Addr) (netip.Addr, error) {
	addrs, err := (&net.Interface{Index: link.Index}).Addrs()
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil && p.Contains(gateway) && !slices.Contains(virtual, p.Addr()) {
			return p.Addr(), nil
		}
	}
	return netip.Addr{}, err
}

// answers asks for the gateway's hardware address, as the pair will.
func answers(ctx context.Context, link vip.Link, source, gateway netip.Addr) (bool, error) {
	question, err := neighbor.Ask(link.MAC, source, gateway)
	if err != nil {
		return false, err
	}
	socket, err := lan.Kernel{}.Listen(link, lan.Tap, nil)
	if err != nil {
		return false, err
	}
	defer socket.Close()
	for range gatewayTries {
		if err := errors.Join(socket.Send(question), wait.Sleep(ctx, gatewayPause)); err != nil {
			return false, err
		}
		for frame := socket.Receive(); frame != nil; frame = socket.Receive() {
			if _, answered := neighbor.Claimant(frame, gateway); answered {
				return true, nil
			}
		}
	}
	return false, nil
}

func (thisHost) Answered(ctx context.Context, link string, addr netip.Addr) (bool, error) {
	_, found, err := vip.ProbeConflict(ctx, link, addr)
	return found, err
}

func (thisHost) ReadRegister(ctx context.Context, c *config.Config, location string) error {
	at, err := register.Parse(location)
	if err != nil {
		return err
	}
	local := c.Raft.Register.Local
	local.Dir = c.Raft.DataDir
	client := register.New(at, local, nil)
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithTimeout(ctx, registerWithin)
	defer stop()
	running.Go(func() { _ = client.Run(ctx) }) // if Run fails, Read fails too
	_, _, err = client.Read(ctx, "migrate")
	return err
}
