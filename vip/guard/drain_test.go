package guard

import (
	"bytes"
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

var (
	clientMAC      = net.HardwareAddr{2, 0, 0, 0, 0, 1}
	successorMAC   = net.HardwareAddr{2, 0, 0, 0, 0, 2}
	predecessorMAC = net.HardwareAddr{2, 0, 0, 0, 0, 3}
)

const (
	verdictRedirect = 7
	flagACK         = 0x10
	servicePort     = 80
)

// A drainRig runs frames through the gate of a node that has one real connection.
type drainRig struct {
	*wire
	t                *testing.T
	guard            *Guard
	link             int
	vip, own, client netip.Addr
	known            uint16 // the client's port of the connection
}

func forDrainRigs(t *testing.T, test func(*testing.T, *drainRig)) {
	needKernel(t)
	for name, r := range map[string]*drainRig{
		"IPv4": {vip: vip4, own: netip.MustParseAddr("10.0.0.1"), client: netip.MustParseAddr("10.0.0.2")},
		"IPv6": {vip: vip6, own: netip.MustParseAddr("fd00::1"), client: netip.MustParseAddr("fd00::2")},
	} {
		t.Run(name, func(t *testing.T) {
			r.t, r.wire = t, newWire(t)
			r.guard = open(t, r.node, Options{Kind: BPFClsact})
			r.must(addVIPs(r.node))
			in(t, r.node, func() error {
				ln, err := net.ListenTCP("tcp", &net.TCPAddr{Port: servicePort})
				if err != nil {
					return err
				}
				t.Cleanup(func() { ln.Close() })
				link, err := net.InterfaceByName("eth0")
				if err == nil {
					r.link = link.Index
				}
				return err
			})
			in(t, r.probe, func() error {
				c, err := net.DialTCP("tcp", nil, net.TCPAddrFromAddrPort(netip.AddrPortFrom(r.vip, servicePort)))
				if err == nil {
					t.Cleanup(func() { c.Close() })
					r.known = c.LocalAddr().(*net.TCPAddr).AddrPort().Port()
				}
				return err
			})
			r.must(r.guard.Arm(1, []netip.Addr{r.vip}))
			test(t, r)
		})
	}
}

func (r *drainRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// set lets each deadline lie in the future or in the past.
func (r *drainRig) set(lease, finish, relay bool, period uint64) {
	until := map[bool]time.Duration{true: boottime.Now() + time.Hour, false: boottime.Now()}
	r.guard.SetDeadline(1, until[lease])
	r.must(r.guard.Drain(r.vip, Draining{
		Link: r.link, MAC: [6]byte(r.nodeMAC), Source: r.own, Period: period,
		Successor: [6]byte(successorMAC), FinishUntil: until[finish], Predecessor: [6]byte(predecessorMAC), RelayUntil: until[relay],
	}))
}

func (r *drainRig) frame(from net.HardwareAddr, src, dst netip.Addr, proto byte, payload []byte) []byte {
	if src.Is4() {
		return ether(r.nodeMAC, from, unix.ETH_P_IP, ip4Packet(src, dst, proto, payload))
	}
	return ether(r.nodeMAC, from, unix.ETH_P_IPV6, ip6Packet(src, dst, proto, payload))
}

func tcpHeader(from, to uint16, flags byte) []byte {
	return []byte{byte(from >> 8), byte(from), byte(to >> 8), byte(to), 12: 5 << 4, flags, 19: 0}
}

func (r *drainRig) request(from net.HardwareAddr, port uint16, flags byte) []byte {
	return r.frame(from, r.client, r.vip, unix.IPPROTO_TCP, tcpHeader(port, servicePort, flags))
}

func (r *drainRig) reply(port uint16, flags byte) []byte {
	return r.frame(r.nodeMAC, r.vip, r.client, unix.IPPROTO_TCP, tcpHeader(servicePort, port, flags))
}

// tooBig is a router's error about a reply.
func (r *drainRig) tooBig(port uint16) []byte {
	proto, header := byte(unix.IPPROTO_ICMP), []byte{3, 4, 7: 0}
	if r.vip.Is6() {
		proto, header = unix.IPPROTO_ICMPV6, []byte{2, 7: 0}
	}
	return r.frame(clientMAC, r.client.Next(), r.vip, proto, append(header, r.reply(port, flagACK)[14:]...))
}

// withTTL returns a copy of an IP frame with another TTL or hop limit.
func (r *drainRig) withTTL(f []byte, ttl byte) []byte {
	f = slices.Clone(f)
	if r.vip.Is6() {
		f[21] = ttl
		return f
	}
	f[22], f[24], f[25] = ttl, 0, 0
	binary.BigEndian.PutUint16(f[24:], checksum(f[14:34], 0))
	return f
}

// judge returns what becomes of a frame, and the frame as the program leaves it.
func (r *drainRig) judge(dir direction, f []byte) (fate string, out []byte) {
	var skb [48]uint32
	skb[skbIfindex/4] = uint32(r.link)
	opts := ebpf.RunOptions{Data: f, DataOut: make([]byte, len(f)+512), Context: skb[:skbIfindex/4+1]}
	var v uint32
	in(r.t, r.node, func() (err error) {
		v, err = r.guard.backend.(*bpfBackend).progs[dir].Run(&opts)
		return err
	})
	out = opts.DataOut[:len(f)]
	if v == verdictRedirect {
		return map[string]string{string(successorMAC): "succ", string(predecessorMAC): "pred"}[string(out[:6])], out
	}
	return map[uint32]string{verdictPass: "pass", verdictDrop: "drop"}[v], out
}

// TestDrainVerdicts checks the table of DESIGN.md.
func TestDrainVerdicts(t *testing.T) {
	forDrainRigs(t, func(t *testing.T, r *drainRig) {
		const unknown, fresh = 1, 2
		fragment := r.request(clientMAC, unknown, flagACK)
		fragment[20] = unix.IPPROTO_FRAGMENT // in IPv4, this value has the flag "more fragments"
		states := []struct {
			name                 string
			lease, finish, relay bool
		}{
			{"new owner", true, false, true},
			{"previous owner", false, true, false},
			{"between two moves", false, true, true},
			{"owner after the deadline", true, true, false},
			{"no lease after the deadline", false, false, true},
		}
		frames := []struct {
			name  string
			dir   direction
			frame []byte
			fates string // in each state
		}{
			{"own connection", ingress, r.request(clientMAC, r.known, flagACK), "pass pass pass pass drop"},
			{"unknown", ingress, r.request(clientMAC, unknown, flagACK), "pred succ succ pass drop"},
			{"unknown, priority tag", ingress, tagged(r.request(clientMAC, unknown, flagACK), prioTag), "pred succ succ pass drop"},
			{"unknown, from the successor", ingress, r.request(successorMAC, unknown, flagACK), "pred pass pred pass drop"},
			{"unknown, from the predecessor", ingress, r.request(predecessorMAC, unknown, flagACK), "pred succ succ pass drop"},
			{"unknown, last hop", ingress, r.withTTL(r.request(clientMAC, unknown, flagACK), 1), "drop drop drop pass drop"},
			{"SYN", ingress, r.request(clientMAC, fresh, tcpSYN), "pass succ succ pass drop"},
			{"ACK of its cookie", ingress, r.request(clientMAC, fresh, flagACK), "pass succ succ pass drop"},
			{"SYN from the successor", ingress, r.request(successorMAC, fresh, tcpSYN), "pass drop drop pass drop"},
			{"SYN for the own connection", ingress, r.request(clientMAC, r.known, tcpSYN), "pass succ succ pass drop"},
			{"broadcast SYN", ingress, slices.Concat(broadcast, r.request(clientMAC, fresh, tcpSYN)[6:]), "pass drop drop pass drop"},
			{"too big, own connection", ingress, r.tooBig(r.known), "pass pass pass pass drop"},
			{"too big, unknown", ingress, r.tooBig(unknown), "pred succ succ pass drop"},
			{"fragment", ingress, fragment, "pass drop drop pass drop"},
			{"port 0", ingress, r.request(clientMAC, 0, flagACK), "pass drop drop pass drop"},
			{"reply", egress, r.reply(r.known, flagACK), "pass pass pass pass drop"},
			{"SYN-ACK", egress, r.reply(fresh, tcpSYN|flagACK), "pass drop drop pass drop"},
		}
		for i, st := range states {
			r.set(st.lease, st.finish, st.relay, uint64(i))
			for _, f := range frames {
				if got, _ := r.judge(f.dir, f.frame); got != strings.Fields(f.fates)[i] {
					t.Errorf("%s, %s: %q, want %s", st.name, f.name, got, strings.Fields(f.fates)[i])
				}
			}
		}

		r.set(true, false, true, 9)
		f := r.withTTL(r.request(clientMAC, fresh, flagACK), 9)
		if fate, out := r.judge(ingress, f); !bytes.Equal(out, slices.Concat(predecessorMAC, r.nodeMAC, r.withTTL(f, 8)[12:])) {
			t.Errorf("a segment whose SYN came in an earlier period: %s as %x", fate, out)
		}
		r.must(r.guard.Remember(netip.AddrPortFrom(r.client, fresh), netip.AddrPortFrom(r.vip, servicePort), 9))
		if fate, _ := r.judge(ingress, f); fate != "pass" {
			t.Errorf("a connection that was there when the address returned: %s", fate)
		}
		r.set(false, true, true, 9)
		for _, from := range []net.HardwareAddr{successorMAC, clientMAC} {
			if fate, _ := r.judge(ingress, r.request(from, fresh, flagACK)); fate != "pass" {
				t.Errorf("the same after the next move, from %v: %s", from, fate)
			}
		}
		r.set(true, false, true, 10)
		r.must(r.guard.Drain(r.vip, Draining{}))
		if fate, _ := r.judge(ingress, f); fate != "pass" {
			t.Errorf("after the end of draining: %s", fate)
		}
	})
}

func TestOwnProgramsReachTheAddressOnlyWhileItDrains(t *testing.T) {
	forDrainRigs(t, func(t *testing.T, r *drainRig) {
		r.link = loopbackIndex
		later := boottime.Now() + time.Hour
		for d, want := range map[Draining]string{
			{FinishUntil: later}: "pass", {FinishUntil: boottime.Now()}: "drop", {ResetUntil: later}: "drop", {RelayUntil: later}: "drop",
		} {
			r.must(r.guard.Drain(r.vip, d))
			in, _ := r.judge(ingress, r.request(clientMAC, 1, tcpSYN))
			if out, _ := r.judge(egress, r.reply(1, tcpSYN|flagACK)); in != want || out != want {
				t.Errorf("%+v: %s in and %s out, want %s", d, in, out, want)
			}
		}
	})
}

func TestOnlyResetsLeaveAfterAMoveWithoutDraining(t *testing.T) {
	forDrainRigs(t, func(t *testing.T, r *drainRig) {
		for left, reset := range map[time.Duration]string{time.Hour: "pass", 0: "drop"} {
			r.must(r.guard.Drain(r.vip, Draining{Source: r.own, ResetUntil: boottime.Now() + left}))
			for flags, want := range map[byte]string{tcpRST: reset, tcpRST | flagACK: reset, tcpRST | tcpSYN: "drop", flagACK: "drop", tcpSYN | flagACK: "drop"} {
				in, _ := r.judge(ingress, r.request(clientMAC, r.known, flags))
				if out, _ := r.judge(egress, r.reply(r.known, flags)); out != want || in != "drop" {
					t.Errorf("%v left, flags %#x: %s out and %s in, want %s and drop", left, flags, out, in, want)
				}
			}
		}
	})
}

// A previous owner claims the address in no way, and serves nothing but TCP.
func TestDrainingNodeClaimsNothing(t *testing.T) {
	forDrainRigs(t, func(t *testing.T, r *drainRig) {
		r.must(r.guard.Arm(1, []netip.Addr{vip4, vip6}))
		r.set(false, true, false, 1)
		question, asSelf := "arp request from vip", arpFrame(clientMAC, r.own, r.client, false)
		if r.vip.Is6() {
			question = "ns from vip for other"
			asSelf = ether(clientMAC, clientMAC, unix.ETH_P_IPV6, ndPacket(135, r.own, netip.IPv6LinkLocalAllNodes(), r.client, clientMAC))
		}
		for _, f := range gateFrames {
			for dir, dropped := range map[direction]bool{ingress: f.in, egress: f.out} {
				if !dropped {
					continue
				}
				fate, out := r.judge(dir, f.frame)
				if asks := f.name == question; asks && (fate != "pass" || !bytes.Equal(out, asSelf)) || !asks && fate != "drop" {
					t.Errorf("%s, %s: %s as %x", f.name, dir, fate, out)
				}
			}
		}
	})
}
