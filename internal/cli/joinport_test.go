package cli

import (
	"io"
	"net"
	"strings"
	"testing"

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
