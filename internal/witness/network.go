package witness

import (
	"cmp"
	"context"
	"net"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// A network connects a witness to the members of its clusters.
type network struct {
	addresses advertise.Host
	listen    func(address string) (net.Listener, error)
	// dial is nil for the nodes' own dialer.
	dial  func(ctx context.Context, network, address string) (net.Conn, error)
	reach func(ctx context.Context, address string) error
	join  func(ctx context.Context, address string, _ pki.Token, _ *pki.External, _ cluster.JoinRequest) (cluster.JoinAnswer, pki.Secret, error)
}

var hostNetwork = &network{addresses: advertise.Linux{}, listen: cluster.Listen, reach: cluster.Reach, join: cluster.Join}

func (s Settings) network() *network { return cmp.Or(s.simulated, hostNetwork) }
