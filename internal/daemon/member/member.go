// Package member opens a cluster node together with its API server. The daemon and the shared
// witness both build on it.
package member

import (
	"context"
	"net/http"
	"net/netip"
	"sync"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/server"
	"github.com/raftvip/raftvip/internal/server/audit"
	"github.com/raftvip/raftvip/internal/server/outage"
	"github.com/raftvip/raftvip/internal/server/quorum"
)

// A Member is one node of one cluster.
type Member struct {
	Node *cluster.Node
	// Server is set by Serve.
	Server *server.Server
	// Peers has the routes for other members, and Control those for operators.
	Peers, Control *http.ServeMux
	Quorum         *quorum.Watch
	// Outages has what this node knows, and the history lacks.
	Outages outage.Log
	// Address advertises another address when this host loses the present one.
	Address *advertise.Follower

	options cluster.Options
	restart chan struct{}
}

// Open opens the node. It sets the options Listen, Advertise, Handler, Restart and RaftLog itself.
// Nothing runs before Run.
func Open(o cluster.Options, host advertise.Host, file func() *config.Config) (*Member, error) {
	cache, err := o.DataDir.Cache()
	if err != nil {
		return nil, err
	}
	c := file()
	if o.Advertise, err = advertise.Address(host, o.Identity, c, cache.Addresses, placement.FileAddresses(c)); err != nil {
		return nil, err
	}
	m := &Member{Peers: http.NewServeMux(), Control: http.NewServeMux(), Quorum: quorum.NewWatch(o.Log), restart: make(chan struct{})}
	o.Listen, o.Handler, o.RaftLog = advertise.Listen(o.Identity, c), audit.Requests(o.Log, m.Peers), o.Log
	o.Restart = sync.OnceFunc(func() { close(m.restart) })
	if m.Node, err = cluster.OpenNode(o); err != nil {
		return nil, err
	}
	m.options = o
	if !o.Identity.Witness {
		m.Outages.Open(o.DataDir, o.Identity.NodeID, o.Log)
	}
	m.Address = advertise.NewFollower(advertise.Follower{
		Node: m.Node, Host: host, File: file, Log: o.Log,
		Virtual: func() []netip.Addr {
			return append(placement.FileAddresses(file()), m.Node.LastKnownState().VirtualAddresses()...)
		},
	})
	return m, nil
}

// Serve builds the API server for the node, and registers its routes.
func (m *Member) Serve(c server.Config) {
	c.Node, c.Data, c.Quorum, c.Outages = m.Node, m.options.DataDir, m.Quorum, &m.Outages
	m.Server = server.New(c)
	m.Server.Routes(m.Peers, m.Control)
}

// Run takes part in the cluster until ctx ends or the node fails.
func (m *Member) Run(ctx context.Context) error {
	var watchers sync.WaitGroup
	defer watchers.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchers.Go(func() { m.Address.Run(ctx) })
	watchers.Go(func() { m.Server.Poller.Run(ctx) })
	return m.Node.Run(ctx)
}

// AwaitRestart returns when ctx ends, or when a recovery has given the data directory another
// identity. In that case the caller must end Run and open the member again.
func (m *Member) AwaitRestart(ctx context.Context) {
	select {
	case <-m.restart:
	case <-ctx.Done():
	}
}

// MustRestart reports whether the data directory has got another identity.
func (m *Member) MustRestart() bool {
	select {
	case <-m.restart:
		return true
	default:
		return false
	}
}
