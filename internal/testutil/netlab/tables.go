package netlab

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// Tables are the sizes of a host's kernel tables. Their entries match none of the lab's traffic.
type Tables struct {
	// Rules is the number of NAT rules, in the chains that kube-proxy makes with iptables.
	Rules int
	// Blocked is the number of addresses in an nftables set whose packets are dropped.
	Blocked int
	// Connections is the number of established TCP sockets, each with a conntrack entry.
	Connections int
}

// LargeTables are those of a busy server.
var LargeTables = Tables{Rules: 20_000, Blocked: 130_000, Connections: 50_000}

// FillTables gives the host such tables. The rules last until they are flushed. The connections belong to
// no process of the host, and last until the lab is closed. It needs nft and iptables-nft-restore.
//
// Loading large tables stalls a processor for a third of a second. A launcher, such as "taskset -c 1", can select it.
func (h *Host) FillTables(ctx context.Context, t Tables, launcher ...string) error {
	// The block list turns conntrack on. The NAT rules come last, because each new connection would pass them.
	err := h.load(ctx, blockList(t.Blocked), launcher, "nft", "-f")
	if err == nil {
		err = h.holdConnections(t.Connections)
	}
	if err == nil && t.Rules > 0 {
		err = h.load(ctx, serviceRules(t.Rules), launcher, "iptables-nft-restore", "--noflush")
	}
	if err != nil {
		return fmt.Errorf("fill the tables of %s: %w", h.name, err)
	}
	return nil
}

// load runs a command whose last argument is a file with the text.
func (h *Host) load(ctx context.Context, text []byte, launcher []string, command ...string) error {
	file := filepath.Join(h.lab.dir, h.name+"-tables")
	if err := os.WriteFile(file, text, 0o600); err != nil {
		return err
	}
	_, err := h.Exec(ctx, slices.Concat(launcher, command, []string{file})...)
	return errors.Join(err, os.Remove(file))
}

// offset returns the nth IPv4 address after first.
func offset(first string, n int) netip.Addr {
	b := netip.MustParseAddr(first).As4()
	binary.BigEndian.PutUint32(b[:], binary.BigEndian.Uint32(b[:])+uint32(n))
	return netip.AddrFrom4(b)
}

func blockList(entries int) []byte {
	b := bytes.NewBufferString(`table inet blocklist {
	set blocked { type ipv4_addr; flags interval; }
	chain input {
		type filter hook input priority -10
		ct state established,related accept
		ip saddr @blocked drop
	}
}
`)
	if entries > 0 {
		b.WriteString("add element inet blocklist blocked {\n")
		for i := range entries {
			fmt.Fprintf(b, "%v,\n", offset("100.64.0.1", 4*i)) // not adjacent, so that nft merges none
		}
		b.WriteString("}\n")
	}
	return b.Bytes()
}

// serviceRules returns the input of iptables-restore for services with two endpoints each.
func serviceRules(rules int) []byte {
	const rulesPerService = 8
	chains := bytes.NewBufferString("*nat\n:KUBE-SERVICES - [0:0]\n:KUBE-MARK-MASQ - [0:0]\n")
	b := bytes.NewBufferString("-A PREROUTING -j KUBE-SERVICES\n-A OUTPUT -j KUBE-SERVICES\n-A KUBE-MARK-MASQ -j MARK --or-mark 0x4000\n")
	for i := range (rules + rulesPerService - 1) / rulesPerService {
		service, comment := fmt.Sprintf("KUBE-SVC-%016d", i), fmt.Sprintf("-m comment --comment default/service-%d:http", i)
		match := fmt.Sprintf("-d %v/32 -p tcp %s -m tcp --dport 80", offset("172.28.0.1", i), comment)
		fmt.Fprintf(chains, ":%s - [0:0]\n", service)
		fmt.Fprintf(b, "-A KUBE-SERVICES %s -j %s\n", match, service)
		fmt.Fprintf(b, "-A %s ! -s 172.30.0.0/16 %s -j KUBE-MARK-MASQ\n", service, match)
		for n, share := range []string{"-m statistic --mode random --probability 0.5", ""} {
			endpoint, pod := fmt.Sprintf("KUBE-SEP-%016d", 2*i+n), offset("172.30.0.1", 2*i+n)
			fmt.Fprintf(chains, ":%s - [0:0]\n", endpoint)
			fmt.Fprintf(b, "-A %s %s %s -j %s\n", service, comment, share, endpoint)
			fmt.Fprintf(b, "-A %s -s %v/32 %s -j KUBE-MARK-MASQ\n", endpoint, pod, comment)
			fmt.Fprintf(b, "-A %s -p tcp %s -m tcp -j DNAT --to-destination %v:8080\n", endpoint, comment, pod)
		}
	}
	return append(append(chains.Bytes(), b.Bytes()...), "COMMIT\n"...)
}

// holdConnections leaves connections in the queues of listeners on lo, where they need no file descriptors.
func (h *Host) holdConnections(count int) error {
	const perListener = 4000 // below the default of net.core.somaxconn
	return h.Do(func() (err error) {
		var server unix.Sockaddr
		for i := 0; i < count && err == nil; i++ {
			if i%perListener == 0 {
				server, err = h.listenOnLoopback(perListener)
			}
			if err == nil {
				err = connectAndVanish(offset("127.1.0.1", i), server)
			}
		}
		return err
	})
}

// listenOnLoopback must run in the host's namespace. The lab closes the socket.
func (h *Host) listenOnLoopback(backlog int) (unix.Sockaddr, error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	h.lab.onClose(func() { unix.Close(fd) })
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}), unix.Listen(fd, backlog)); err != nil {
		return nil, fmt.Errorf("listen on lo: %w", err)
	}
	return unix.Getsockname(fd)
}

// connectAndVanish closes its socket in repair mode, which sends nothing, so the server's end stays established.
func connectAndVanish(from netip.Addr, server unix.Sockaddr) error {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := errors.Join(unix.Bind(fd, &unix.SockaddrInet4{Addr: from.As4()}), unix.Connect(fd, server)); err != nil {
		return fmt.Errorf("connect from %v: %w", from, err)
	}
	return unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_REPAIR, 1)
}
