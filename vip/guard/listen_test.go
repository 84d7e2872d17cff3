package guard

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/internal/sys/boottime"
)

const listenPort = 61000

// childListen listens at two addresses until it is stopped or killed, and sends back what it
// is sent.
func childListen(args childArgs) error {
	note, err := sharedDeadline(args.File)
	if err != nil {
		return err
	}
	g, err := Open(Options{Kind: args.Kind, PinDir: args.PinDir})
	if err != nil {
		return err
	}
	go g.Run(context.Background())
	renew := func() {
		d := boottime.Now() + args.Lease
		note.Store(int64(d))
		g.SetDeadline(1, d)
	}
	renew()
	for _, at := range []string{"0.0.0.0", "fd00::1"} {
		l, err := g.Listen(1, netip.AddrPortFrom(netip.MustParseAddr(at), listenPort))
		if err != nil {
			return err
		}
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				go io.Copy(c, c)
			}
		}()
	}
	fmt.Println("ready")
	for {
		time.Sleep(args.Lease / 10)
		renew()
	}
}

// dial connects to the port from a namespace.
func dial(t testing.TB, from *netNS, host string, within time.Duration) (c net.Conn, err error) {
	t.Helper()
	in(t, from, func() error {
		c, err = net.DialTimeout("tcp", net.JoinHostPort(host, fmt.Sprint(listenPort)), within)
		return nil
	})
	if err == nil {
		t.Cleanup(func() { c.Close() })
	}
	return c, err
}

// A socket of a frozen process is silent from the deadline on, for new connections, whose
// first packets the kernel answers by itself, and on old ones. That of a dead one is closed.
func TestFrozenListenerIsSilent(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		w := newWire(t)
		args := childArgs{Kind: opts.Kind, PinDir: opts.PinDir, File: filepath.Join(t.TempDir(), "deadline"), Lease: 300 * time.Millisecond}
		note, err := sharedDeadline(args.File)
		if err != nil {
			t.Fatal(err)
		}
		child := startChild(t, w.node, "listen", args)
		ways := []struct {
			from *netNS
			host string
		}{{w.probe, "10.0.0.1"}, {w.probe, "fd00::1"}, {w.node, "127.0.0.1"}}
		var old []net.Conn
		for _, way := range ways {
			c, err := dial(t, way.from, way.host, 5*time.Second)
			if err != nil {
				t.Fatal(err)
			}
			c.SetDeadline(time.Now().Add(5 * time.Second))
			if _, err := c.Write([]byte("a")); err != nil {
				t.Fatal(err)
			}
			if _, err := io.ReadFull(c, make([]byte, 1)); err != nil {
				t.Fatalf("%s within the lease: %v", way.host, err)
			}
			old = append(old, c)
		}
		if err := child.Process.Signal(syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		eventually(t, "signal in effect", func() bool { return processState(child.Process.Pid) == "T" })
		if opts.Kind != NFT { // which ends a lease some time before its deadline
			if _, err := dial(t, w.probe, "10.0.0.1", time.Second); err != nil && boottime.Now() < time.Duration(note.Load()) {
				t.Errorf("frozen, within the lease: %v", err)
			}
		}
		time.Sleep(time.Duration(note.Load()) - boottime.Now())
		for i, way := range ways {
			// Longer than until the first packet is sent again.
			if _, err := dial(t, way.from, way.host, 1200*time.Millisecond); !os.IsTimeout(err) {
				t.Errorf("%s after the lease: a new connection: %v", way.host, err)
			}
			if _, err := old[i].Write([]byte("b")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(50 * time.Millisecond)
			if unacked(t, old[i]) == 0 {
				t.Errorf("%s after the lease: an old connection is answered", way.host)
			}
		}
		child.Process.Kill()
		child.Wait()
		for _, way := range ways {
			if _, err := dial(t, way.from, way.host, 5*time.Second); !errors.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("%s after the end of the process: %v", way.host, err)
			}
		}
	})
}

// unacked is how many packets sent on the connection the other end has not acknowledged.
func unacked(t testing.TB, c net.Conn) uint32 {
	t.Helper()
	raw, err := c.(*net.TCPConn).SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	var info *unix.TCPInfo
	if err := errors.Join(raw.Control(func(fd uintptr) { info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) }), err); err != nil {
		t.Fatal(err)
	}
	return info.Unacked
}

// What a socket is guarded by comes and goes with it, whoever closes it, and is there again
// after the ruleset was flushed.
func TestListenerGuardEndsWithItsSocket(t *testing.T) {
	forKinds(t, func(t *testing.T, opts Options) {
		w := newWire(t)
		g := open(t, w.node, opts)
		g.SetDeadline(1, boottime.Now()+time.Hour)
		g.SetDeadline(2, boottime.Now()+time.Hour)
		at := netip.MustParseAddrPort("10.0.0.1:61000")
		if err := g.TryListen(1, at); err != nil {
			t.Error(err)
		}
		if _, err := dial(t, w.probe, "10.0.0.1", time.Second); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("after a try: %v", err)
		}
		l, err := g.Listen(1, at)
		if err != nil {
			t.Fatal(err)
		}
		if err := g.TryListen(2, at); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("try a port that is in use: %v", err)
		}
		if _, err := g.Listen(2, at); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("a port that is in use: %v", err)
		}
		g.Settle(1)
		if opts.Kind == NFT {
			run(t, w.node, "nft", "flush", "ruleset")
			if err := g.Check(); err != nil {
				t.Fatal(err)
			}
		}
		eventually(t, "the port answers", func() bool { _, err := dial(t, w.probe, "10.0.0.1", time.Second); return err == nil })
		g.SetDeadline(1, 0)
		g.Settle(1)
		if _, err := dial(t, w.probe, "10.0.0.1", 100*time.Millisecond); !os.IsTimeout(err) {
			t.Errorf("after 0: %v", err)
		}
		g.CloseListeners(2)
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		if l, err = g.Listen(2, at); err != nil {
			t.Fatalf("the port was not given up: %v", err)
		}
		eventually(t, "another group answers", func() bool { _, err := dial(t, w.probe, "10.0.0.1", time.Second); return err == nil })
		g.CloseListeners(2)
		if _, err := dial(t, w.probe, "10.0.0.1", time.Second); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("after the end of the group: %v", err)
		}
		if err := l.Close(); err != nil {
			t.Errorf("close once more: %v", err)
		}
	})
}
