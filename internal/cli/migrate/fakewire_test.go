package migrate

import (
	"context"
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/vrrp"
	"github.com/raftvip/raftvip/internal/wait"
	"github.com/raftvip/raftvip/vrrpcompat"
)

var (
	otherMachine, otherMachine6 = netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("fe80::1")
	thisMachine                 = netip.MustParseAddr("192.0.2.2")
)

// fakeWire has the advertisements that a fakeHost sees. With the zero value, a master advertises what the file says.
type fakeWire struct {
	// running is the file that the master has loaded, if that is not "".
	running string
	// silent is true while no machine advertises. rival is true while the other machine does so beside this one.
	silent, rival bool
}

// Listen passes the first advertisements after a whole interval.
func (h *fakeHost) Listen(ctx context.Context, instances []*config.Instance, heard func(Packet)) error {
	if h.running != "" {
		instances = parsed(h.t, h.running).Instances
	}
	silent, serves, rival := h.silent, h.serves, h.rival
	for wait.Sleep(ctx, instances[0].AdvertInt) == nil {
		for _, in := range instances {
			if !silent {
				heard(advertOf(h.t, in, otherMachine, serves))
			}
			if rival {
				heard(advertOf(h.t, in, otherMachine, false))
			}
		}
	}
	return nil
}

func parsed(t *testing.T, text string) *config.Config {
	c, diags := config.LoadBytes("k.conf", []byte(text), config.Options{Stage: config.StageBeside})
	if c == nil {
		t.Fatal(diags)
	}
	return c
}

// advertOf returns the packet that a keepalived with an instance sends.
func advertOf(t *testing.T, in *config.Instance, from netip.Addr, sent bool) Packet {
	e, to := vrrp.ExpectOf(in), in.VRRP.Group
	if e.IPv6 {
		from = otherMachine6
	}
	if len(e.Peers) > 0 {
		to = e.Peers[0].Address
	}
	a := vrrpcompat.Advertisement{
		Version: e.Version, VRID: e.VRID, Priority: uint8(in.Priority), Interval: e.Interval, Addresses: e.Addresses.Addresses, AuthType: e.AuthType, Auth: e.Auth,
	}
	payload, err := a.Append(nil, from, to, e.Checksum)
	testutil.Must(t, err)
	if in.VRRP.AHPos.Line > 0 && e.Version == vrrpcompat.V2 && !in.VRRP.Strict {
		payload[4] = vrrpcompat.AuthAH
	}
	return Packet{Datagram: vrrpcompat.Datagram{Payload: payload, Source: from, Destination: to, TTL: vrrpcompat.TTL}, Link: in.Interface, Sent: sent}
}
