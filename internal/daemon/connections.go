package daemon

import (
	"context"

	"github.com/raftvip/raftvip/internal/connections"
	"github.com/raftvip/raftvip/internal/daemon/grouprunner"
	"github.com/raftvip/raftvip/internal/owner"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/transport/port"
)

// openConnections builds the service that drains and resets connections. A witness has none.
func (d *Daemon) openConnections() {
	if d.kernel.Witness() {
		return
	}
	d.connections = connections.New(connections.Config{
		Node: connectionsNode{d.runners, d}, Kernel: d.kernel.Connections,
		File: d.file.Config, Log: d.log, Now: boottime.Now, Snapshots: &d.snapshots,
	})
	d.connections.Routes(d.member.Peers)
	d.observers.HookRoutes(d.member.Peers, func(group string) bool { return d.stopping.Load() && d.connections.Progress(group).Draining > 0 })
}

// connectionsNode implements connections.Node.
type connectionsNode struct {
	*grouprunner.Set
	d *Daemon
}

func (n connectionsNode) Groups() []string                  { return n.Node.Groups() }
func (n connectionsNode) Name(id string) string             { return owner.NameOf(n.Node.State(), id) }
func (n connectionsNode) Caller(ctx context.Context) string { return port.PeerFromContext(ctx) }

// Publish wakes the default group's loop, which sends the health report.
func (n connectionsNode) Publish() { n.All()[0].Owner.Wake() }

func (n connectionsNode) Peers() (ids []string) {
	for id, member := range n.Node.State().Nodes {
		if !member.Witness && id != n.Node.Self().NodeID {
			ids = append(ids, id)
		}
	}
	return ids
}

func (n connectionsNode) Call(ctx context.Context, id, path string, in, out any) error {
	return n.Node.Call(ctx, n.Node.State().Nodes[id].Address, path, in, out)
}

func (n connectionsNode) Note(ctx context.Context, group string, term uint64, text string) error {
	return n.d.server.Recorder.NoteTerm(ctx, group, term, text)
}
