package e2e

import (
	"net"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/pair/lan"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
	"github.com/raftvip/raftvip/vip"
)

// TestPairOpensItsSocketsBeforeLinux420: RHEL 8 lacks PACKET_IGNORE_OUTGOING, which a seccomp filter imitates.
func TestPairOpensItsSocketsBeforeLinux420(t *testing.T) {
	p := newPair(t, pairSetup{unjudged: true})
	const load, equals, thirdArgument = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, 32
	filter := []unix.SockFilter{
		{Code: load}, {Code: equals, K: unix.SYS_SETSOCKOPT, Jf: 3},
		{Code: load, K: thirdArgument}, {Code: equals, K: unix.PACKET_IGNORE_OUTGOING, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOPROTOOPT)}, {Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	listen := func() error {
		runtime.LockOSThread() // the thread ends with its goroutine, and the filter with it
		program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
		if _, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&program))); errno != 0 {
			return errno
		}
		link, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		socket, err := lan.Kernel{}.Listen(vip.Link{Index: link.Index}, lan.Tap, nil)
		if err == nil {
			socket.Close()
		}
		return err
	}
	result := make(chan error)
	go func() { result <- p.a.Host.Do(listen) }()
	must(t, <-result)
}

// TestPairFormsBehindPortSecurity: the ports pass neither ARP from 0.0.0.0 nor unknown EtherTypes, as on OpenStack.
// One path of the advertisements is left.
func TestPairFormsBehindPortSecurity(t *testing.T) {
	t.Parallel()
	for name, dropped := range map[string]string{"through the gateway": "ip protocol 112", "by unicast": "udp dport 3785"} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, pairSetup{gateway: true, forwards: true})
			for _, n := range p.Nodes {
				exec1(t, n.Host, "nft", "table netdev secure { chain in { type filter hook ingress device eth0 priority 0; "+
					"ether type 0x88b5 drop; arp saddr ip 0.0.0.0 drop; "+dropped+" drop; }; }")
			}
			p.form("lan")
			p.undisturbed(p.a, func() { p.blockPort() })
			must(t, p.a.Kill())
			p.serves(p.b)
		})
	}
}

// TestKeepalivedIgnoresThePairsUnicasts: a site may keep keepalived for other addresses on the same machines.
func TestKeepalivedIgnoresThePairsUnicasts(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	p := newPair(t, pairSetup{gateway: true, unjudged: true})
	other := vip4.Next()
	keepalived := get[*netlab.Proc](t)(p.Lab.StartKeepalived(p.b.Host, pairInstance(9, 0, "version 3\n advert_int 0.1", other)))
	get[*netlab.Host](t)(p.Lab.WaitOwner(bounded(t, 30*time.Second), other, p.b.Host))
	exec1(t, p.b.Host, "nft", "table ip count { chain in { type filter hook input priority 0; ip protocol 112 meta pkttype host counter; }; }")
	p.form("lan")
	p.blockPort()
	time.Sleep(2 * pairTimeout)
	if counted := exec1(t, p.b.Host, "nft", "list", "table", "ip", "count"); strings.Contains(counted, "packets 0 ") {
		t.Errorf("no unicast has arrived:\n%s", counted)
	}
	_, since, isMaster := strings.Cut(keepalived.Output(), "Entering MASTER STATE")
	complains := func(line string) bool {
		return strings.TrimSpace(line) != "" && !strings.Contains(line, "gratuitous ARP") && !strings.Contains(line, "setting VIPs")
	}
	if !isMaster || slices.ContainsFunc(strings.Split(since, "\n"), complains) {
		t.Errorf("keepalived has logged:\n%s", keepalived.Output())
	}
}
