package migrate

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/vrrpcompat"
)

// This file captures VRRP packets.

// advertFilter passes the VRRP packets that this machine sends or that arrive for it, also behind the authentication
// header of auth_type AH. A packet of a VLAN passes on the VLAN's interface.
var advertFilter = []bpf.Instruction{
	bpf.LoadExtension{Num: bpf.ExtType},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OTHERHOST, SkipTrue: 12},
	bpf.LoadExtension{Num: bpf.ExtVLANTagPresent},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: 0, SkipTrue: 10},
	bpf.LoadExtension{Num: bpf.ExtProto},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IP, SkipFalse: 4},
	bpf.LoadAbsolute{Off: ipv4Protocol, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: protocolAH, SkipFalse: 4},
	bpf.LoadAbsolute{Off: ipv4Header, Size: 1},
	bpf.Jump{Skip: 2},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IPV6, SkipFalse: 3},
	bpf.LoadAbsolute{Off: ipv6Protocol, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: vrrpcompat.Protocol, SkipFalse: 1},
	bpf.RetConstant{Val: 1 << 16},
	bpf.RetConstant{Val: 0},
}

// capture passes the IP packets with VRRP to found, until that returns true or ctx ends. It uses a packet
// socket, which also sees what the firewall or a virtual MAC interface would take.
func capture(ctx context.Context, found func(ip []byte, link int, sent bool) bool) error {
	filter, err := bpf.Assemble(advertFilter)
	if err != nil {
		return err
	}
	conn, err := packet.Listen(&net.Interface{}, packet.Datagram, unix.ETH_P_ALL, &packet.Config{Filter: filter})
	if err != nil {
		return err
	}
	defer conn.Close()
	raw, err := conn.SyscallConn() // conn.ReadFrom tells neither the interface nor the direction
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) }) // it fails only after the close
	defer stop()
	for buf := make([]byte, 1<<16); ; {
		n, from, err := receive(raw, buf)
		switch {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return nil
		case err != nil:
			return err
		case from.Hatype == unix.ARPHRD_LOOPBACK: // keepalived also sends to a unicast_peer that is its own machine
		case found(buf[:n], from.Ifindex, from.Pkttype == unix.PACKET_OUTGOING):
			return nil
		}
	}
}

func receive(raw syscall.RawConn, buf []byte) (n int, _ *unix.SockaddrLinklayer, _ error) {
	var from unix.Sockaddr
	var failed error
	err := raw.Read(func(fd uintptr) bool {
		n, from, failed = unix.Recvfrom(int(fd), buf, 0)
		return !errors.Is(failed, unix.EAGAIN)
	})
	if err := cmp.Or(err, failed); err != nil {
		return 0, nil, err
	}
	return n, from.(*unix.SockaddrLinklayer), nil
}

func (thisHost) Listen(ctx context.Context, instances []*config.Instance, heard func(Packet)) error {
	names, err := linkNames(instances)
	if err != nil {
		return err
	}
	members, unjoined := joinGroups(instances)
	for _, member := range members {
		defer member.Close()
	}
	err = capture(ctx, func(ip []byte, link int, sent bool) bool {
		if d, ok := datagramIn(ip); ok {
			heard(Packet{Datagram: d, Link: names[link], Sent: sent})
		}
		return false
	})
	return cmp.Or(err, unjoined)
}

// linkNames returns the names of the interfaces by their index. An instance can use an alternative name, which then wins.
func linkNames(instances []*config.Instance) (map[int]string, error) {
	links, err := net.Interfaces()
	names := make(map[int]string)
	for _, link := range links {
		names[link.Index] = link.Name
	}
	for _, in := range instances {
		if link, missing := netlink.LinkByName(in.Interface); missing == nil { // a missing interface has no packets
			names[link.Attrs().Index] = in.Interface
		}
	}
	return names, err
}

func (thisHost) HearMaster(ctx context.Context, instances []*config.Instance, ignore func(netip.Addr) bool) (master netip.Addr, _ error) {
	members, unjoined := joinGroups(instances)
	for _, member := range members {
		defer member.Close()
	}
	err := capture(ctx, func(ip []byte, _ int, sent bool) bool {
		if sender, found := masterIn(ip, instances); found && !sent && !ignore(sender) {
			master = sender
		}
		return master.IsValid()
	})
	if master.IsValid() {
		return master, nil
	}
	return master, cmp.Or(err, unjoined)
}

func (thisHost) Advertised(ctx context.Context, instances []*config.Instance) (names []string, _ error) {
	err := capture(ctx, func(ip []byte, _ int, sent bool) bool {
		for i, in := range instances {
			if _, found := masterIn(ip, instances[i:i+1]); found && sent && !slices.Contains(names, in.Name) {
				names = append(names, in.Name)
			}
		}
		return len(names) == len(instances)
	})
	return names, err
}

// joinGroups makes the network deliver the instances' multicast groups while the sockets are open.
func joinGroups(instances []*config.Instance) (members []*net.UDPConn, unjoined error) {
	var joined []string
	for _, in := range instances {
		membership := fmt.Sprintf("%s on %s", in.VRRP.Group, in.Interface)
		if len(in.VRRP.Peers) > 0 || slices.Contains(joined, membership) {
			continue
		}
		joined = append(joined, membership)
		member, err := joinGroup(in.Interface, in.VRRP.Group)
		if err != nil {
			unjoined = errors.Join(unjoined, fmt.Errorf("join %s: %w", membership, err))
			continue
		}
		members = append(members, member)
	}
	return members, unjoined
}

func joinGroup(name string, group netip.Addr) (*net.UDPConn, error) {
	link, err := net.InterfaceByName(name)
	if err != nil {
		return nil, err
	}
	return net.ListenMulticastUDP("udp", link, &net.UDPAddr{IP: group.AsSlice()})
}
