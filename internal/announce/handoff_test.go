package announce

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

// loopback opens a probe's port on the loopback, without a guard.
type loopback struct{ ln *net.TCPListener }

func (l *loopback) Listen(string, netip.AddrPort) (_ net.Listener, err error) {
	l.ln, err = net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	return l.ln, err
}
func (*loopback) TryListen(string, netip.AddrPort) error { return nil }

// The old group's lease goes on, so its hand-off waits until the port is closed. That also holds if
// the loop was late, and the lease that it last saw has ended.
func TestHandoffWaitsForTheProbePort(t *testing.T) {
	for _, late := range []time.Duration{0, time.Minute} {
		file := read(t, "announce probe lb\n}\nprobe lb {\nlisten 127.0.0.1:61000")
		sockets, group, now := &loopback{}, "old", time.Hour
		a := New(Config{
			Log: testutil.Logger(t, "lb1"), Sockets: sockets, Note: func(string, string) {},
			File: func() *config.Config { return file }, Now: func() time.Duration { return now },
			Lease: func(string) (uint64, time.Duration) { return 7, now + time.Second },
			Instances: func() []Instance {
				return []Instance{{Name: "V", Group: group, Owned: group == "old", Addresses: []Address{{Prefix: netip.MustParsePrefix("10.0.0.1/24")}}}}
			},
		})
		a.iterate(true)
		a.running.Wait()
		group, now = "new", now+late
		if a.Withdrawn("old") {
			t.Errorf("%v late: withdrawn with an open port", late)
		}
		a.iterate(true)
		a.running.Wait()
		if closed := errors.Is(sockets.ln.SetDeadline(time.Time{}), net.ErrClosed); !closed || !a.Withdrawn("old") {
			t.Errorf("%v late: closed %v, withdrawn %v", late, closed, a.Withdrawn("old"))
		}
		a.close()
	}
}
