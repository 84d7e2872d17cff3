package cli

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestJoinThatDialsItselfSaysSo(t *testing.T) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	testutil.Must(t, err)
	_, port, err := net.SplitHostPort(ln.Addr().String())
	testutil.Must(t, err)
	testutil.Must(t, ln.Close())
	for _, c := range []struct{ listen, member, want string }{
		{":" + port, "127.0.0.1:" + port, "127.0.0.1 is an address of this machine"},
		{":" + port, "localhost:" + port, "see /etc/hosts"},
		// Several nodes can share a machine.
		{":1", "127.0.0.1:" + port, "start the daemon there"},
		{"127.0.0.2:" + port, "127.0.0.1:" + port, "start the daemon there"},
	} {
		err := portTest{listen: c.listen, own: "127.0.0.2:1", member: c.member, talk: io.Discard}.outward(t.Context())
		if hint := api.HintOf(err); !strings.Contains(hint, c.want) {
			t.Errorf("a node that listens at %s joins %s: %v, with the hint %q; want %q", c.listen, c.member, err, hint, c.want)
		}
	}
}

func TestJoinTestsTheAddressThatItsDaemonWillCall(t *testing.T) {
	const public, private = "192.0.2.12:7355", "10.0.0.12:7355"
	for name, c := range map[string]struct {
		given   string
		peers   []string
		reaches string
		refused bool
	}{
		"the advertised address was given":   {given: public},
		"it answers too":                     {given: private, reaches: public},
		"it is closed":                       {given: private, refused: true},
		"it is closed, and the file has one": {given: "lb2:7355", peers: []string{private}, reaches: private},
	} {
		err := portTest{member: c.given}.advertised(t.Context(), []state.NodeRecord{{Name: "lb2", Address: public}}, c.peers,
			func(_ context.Context, member string) error {
				if member != c.reaches {
					return os.ErrDeadlineExceeded
				}
				return nil
			})
		if (err != nil) != c.refused || c.refused && !strings.Contains(api.HintOf(err), "advertise "+private) {
			t.Errorf("%s: got %v with the hint %q; want a refusal: %v", name, err, api.HintOf(err), c.refused)
		}
	}
}
