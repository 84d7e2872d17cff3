package bgp

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// TestRouterPrefersTheNewestOwner: whatever becomes of an owner and its route, the router sends everything to
// the newest owner as soon as that is there.
func TestRouterPrefersTheNewestOwner(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	l := newLab(t)
	l.startFRR()
	n1, n2 := l.Node(0), l.Node(1)
	a, b := l.start(n1, l.settings()), l.start(n2, l.settings())
	a.up()
	b.up()
	l.known(0)

	a.own(5)
	l.allBy(n1)

	t.Log("hand-over")
	lost := l.lost(func() {
		if got := a.ask(request(message.Release, 5)); !got.OK {
			t.Errorf("release: %+v", got.Error)
		}
		time.Sleep(50 * time.Millisecond) // the successor is elected
		b.own(6)
		l.known(1)
	})
	if lost > 0 {
		t.Errorf("%d requests were lost", lost)
	}
	l.allBy(n2)
	a.sees(n2)

	t.Log("kill -9 of the driver")
	l.must(b.Kill())
	a.own(7)
	l.allBy(n1)

	t.Log("silent loss of the owner")
	b = l.start(n2, l.settings())
	b.up()
	l.must(l.CutBoth(n1, l.router))
	b.own(8)
	l.allBy(n2)
	l.known(2)

	t.Log("both announce for ever")
	l.must(l.Join(n1, l.router))
	l.known(2)
	l.allBy(n2)
	a.sees(n2)

	t.Log("an older epoch comes back")
	l.must(a.Kill())
	l.known(1)
	a = l.start(n1, l.settings())
	a.own(7)
	l.known(2)
	l.allBy(n2)

	t.Log("SIGTERM")
	l.must(b.Term())
	if code, err := b.Wait(10 * time.Second); code != 0 || err != nil {
		t.Errorf("it ended with %d, %v", code, err)
	}
	l.known(1)
	l.allBy(n1)
}

// TestSessionsWithPasswordBFDAndIPv6: what a session may need beside a neighbor, with BIRD as the router: a password
// and BFD to n1, and only IPv6 to n2.
func TestSessionsWithPasswordBFDAndIPv6(t *testing.T) {
	netlab.Require(t, netlab.Interop)
	l := newLab(t)
	n1, n2 := l.Node(0), l.Node(1)
	l.startBIRD(fmt.Sprintf(`protocol kernel { ipv6 { export all; }; }
protocol bgp lb6 from lb {
  neighbor %v as 65001;
  ipv4 { extended next hop on; };
  ipv6 { import all; export none; };
}
`, n2.Addr6(netlab.Front)))

	file := filepath.Join(l.Dir(), "password")
	l.must(os.WriteFile(file, []byte("another\n"), 0o600))
	s := l.settings()
	s.Neighbors[0].PasswordFile, s.Neighbors[0].TTLSecurity = file, 1
	s.Neighbors[0].BFD = &message.BFD{Interval: 100 * time.Millisecond, Multiplier: 3}
	// BFD must use source too. The router does not know the address that the kernel would choose.
	s.Neighbors[0].Source = n1.Addr4(netlab.Front)
	_, err := n1.Exec(t.Context(), "sh", "-ec", fmt.Sprintf("ip address add 10.0.0.77 dev eth0; ip route add %v dev eth0 src 10.0.0.77", s.Neighbors[0].Address))
	l.must(err)
	a := l.start(n1, s)
	says := func(d *speaking, text string) {
		t.Helper()
		netlab.MustWait(t, 30*time.Second, n1.Name()+" to say: "+text, func() error {
			got := d.ask(request(message.Preflight, 0))
			if got.OK || !strings.Contains(got.Error.Text, text) {
				return fmt.Errorf("%+v %v", got, got.Error)
			}
			return nil
		})
	}
	says(a, "check the password")
	l.must(os.WriteFile(file, []byte("s3cret\n"), 0o600))
	a.up()
	a.own(5)
	l.allBy(n1)

	s = l.settings()
	s.Neighbors[0].Address = l.router.Addr6(netlab.Front)
	s.Communities = []string{"65000:1", "65000:1:2"}
	b := l.start(n2, s)
	b.up()
	b.own(6)
	l.allBy(n2)
	vip6 := netip.MustParseAddr("2001:db8::50")
	both := request(message.Ensure, 6)
	both.Addresses = append(both.Addresses, message.Address{Address: vip6, Length: 128})
	if got := b.ask(both); !got.Here || !got.Changed {
		t.Errorf("with an IPv6 address: %+v %v", got, got.Error)
	}
	netlab.MustWait(t, 10*time.Second, "the IPv6 route with its communities", func() error {
		out, err := l.AskBIRD(t.Context(), l.router, "show route for "+vip6.String()+" all")
		for _, want := range []string{"BGP.community: (65000,1)", "BGP.large_community: (65000, 1, 2)", "BGP.med: 2147483641"} {
			if !strings.Contains(out, want) {
				err = errors.Join(err, fmt.Errorf("no %s in %s", want, out))
			}
		}
		return err
	})

	// Until a session is up, each end sends one packet a second. The timeout shows that n1 has sped up.
	netlab.MustWait(t, 20*time.Second, "BFD to be up at both ends", func() error {
		out, err := l.AskBIRD(t.Context(), l.router, "show bfd sessions")
		if !regexp.MustCompile(`(?m) Up .* 0\.\d+$`).MatchString(out) {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
	// The hold time is far away.
	l.must(l.CutBoth(n1, l.router))
	says(a, "is not up")
	// The preflight waits for a new session, and then gives the reason of that attempt.
	if log := a.Output(); !strings.Contains(log, "is not up any more: BFD is down") {
		t.Errorf("BFD has not ended the session:\n%s", log)
	}
}
