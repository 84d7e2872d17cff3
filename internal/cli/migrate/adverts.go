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
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/config"
)

const (
	protocolVRRP = 112
	// The offsets of the protocol number in the two IP headers, and the sizes of the fixed headers.
	ipv4Protocol, ipv6Protocol         = 9, 6
	ipv4Header, ipv6Header, vrrpHeader = 20, 40, 8
)

// advertFilter passes the VRRP packets that arrive for this machine. A packet of a VLAN passes on the VLAN's interface.
var advertFilter = []bpf.Instruction{
	bpf.LoadExtension{Num: bpf.ExtType},
	bpf.JumpIf{Cond: bpf.JumpGreaterOrEqual, Val: unix.PACKET_OTHERHOST, SkipTrue: 10},
	bpf.LoadExtension{Num: bpf.ExtVLANTagPresent},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: 0, SkipTrue: 8},
	bpf.LoadExtension{Num: bpf.ExtProto},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IP, SkipFalse: 2},
	bpf.LoadAbsolute{Off: ipv4Protocol, Size: 1},
	bpf.Jump{Skip: 2},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.ETH_P_IPV6, SkipFalse: 3},
	bpf.LoadAbsolute{Off: ipv6Protocol, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: protocolVRRP, SkipFalse: 1},
	bpf.RetConstant{Val: 1 << 16},
	bpf.RetConstant{Val: 0},
}

// sentFilter is advertFilter for the packets that this machine sends.
var sentFilter = slices.Concat(advertFilter[:1], []bpf.Instruction{bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 10}}, advertFilter[2:])

// capture passes the IP packets that pass a filter to found, until that returns true or ctx ends. It uses a packet
// socket, which also sees what the firewall or a virtual MAC interface would take.
func capture(ctx context.Context, program []bpf.Instruction, found func(ip []byte) bool) error {
	filter, err := bpf.Assemble(program)
	if err != nil {
		return err
	}
	conn, err := packet.Listen(&net.Interface{}, packet.Datagram, unix.ETH_P_ALL, &packet.Config{Filter: filter})
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) }) // it fails only after the close
	defer stop()
	for buf := make([]byte, 1<<16); ; {
		n, _, err := conn.ReadFrom(buf)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil || found(buf[:n]) {
			return err
		}
	}
}

func (thisHost) HearMaster(ctx context.Context, instances []*config.Instance, ignore func(netip.Addr) bool) (master netip.Addr, _ error) {
	members, unjoined := joinGroups(instances)
	for _, member := range members {
		defer member.Close()
	}
	err := capture(ctx, advertFilter, func(ip []byte) bool {
		if sender, found := masterIn(ip, instances); found && !ignore(sender) {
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
	err := capture(ctx, sentFilter, func(ip []byte) bool {
		for i, in := range instances {
			if _, sent := masterIn(ip, instances[i:i+1]); sent && !slices.Contains(names, in.Name) {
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

// masterIn returns the sender of an IP packet if that advertises itself as the master of an instance. It checks
// neither version nor password: a master that raftvip would ignore takes the addresses all the same.
func masterIn(ip []byte, instances []*config.Instance) (sender netip.Addr, found bool) {
	var advert []byte
	switch {
	case len(ip) >= ipv4Header && ip[0]>>4 == 4:
		sender, advert = netip.AddrFrom4([4]byte(ip[12:])), ip[min(len(ip), int(ip[0]&0xf)*4):]
	case len(ip) >= ipv6Header && ip[0]>>4 == 6:
		sender, advert = netip.AddrFrom16([16]byte(ip[8:])), ip[ipv6Header:]
	}
	if len(advert) < vrrpHeader {
		return netip.Addr{}, false
	}
	vrid, priority, count := int(advert[1]), advert[2], int(advert[3])
	var listed []netip.Addr
	for field := range slices.Chunk(advert[vrrpHeader:], sender.BitLen()/8) {
		if addr, ok := netip.AddrFromSlice(field); ok && len(listed) < count {
			listed = append(listed, addr)
		}
	}
	// Another site on the LAN can use the same number for other addresses.
	advertised := func(in *config.Instance) bool {
		shares := slices.ContainsFunc(in.Addresses, func(a config.Address) bool { return slices.Contains(listed, a.Prefix.Addr()) })
		return in.VirtualRouterID == vrid && (shares || count == 0)
	}
	resigns := priority == 0
	return sender, !resigns && slices.ContainsFunc(instances, advertised)
}
