package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/transport/beat"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/transport/port"
	"github.com/raftvip/raftvip/internal/wait"
)

const (
	// maxBeatConns limits a member's inbound connections for beats: the current one, and others
	// whose end has not arrived yet.
	maxBeatConns = 4
	// beatHello limits the wait for the first message on such a connection.
	beatHello = 5 * time.Second
)

// dialBeat opens a connection for beats. Its first message is this node's advertised address.
func (n *Node) dialBeat(ctx context.Context, node, address string) (beat.Conn, error) {
	conn, err := n.port.DialNode(ctx, pki.ProtoBeat, address, node)
	if err != nil {
		return nil, err
	}
	c := beat.NewConn(conn)
	if err := c.Send([]byte(n.Advertise())); err != nil {
		c.Close()
		return nil, err
	}
	if conn, ok := conn.(*port.Conn); ok {
		c = n.withDatagrams(c, conn)
	}
	return c, nil
}

// withDatagrams adds a UDP path to the stream of beats on conn, if possible.
func (n *Node) withDatagrams(stream beat.Conn, conn *port.Conn) beat.Conn {
	datagrams, err := conn.Datagrams()
	if err != nil {
		n.log.Debug("heartbeats use only TCP", "member", conn.Peer, "reason", err)
		return stream
	}
	return beat.WithDatagrams(stream, n.reports.Stamped(datagrams, conn.Peer))
}

// beatAnswered is called with a member's response time for each beat.
func (n *Node) beatAnswered(id string, took time.Duration) {
	n.pauses.Heard(id, n.group)
	if n.opts.RoundTrip != nil {
		n.opts.RoundTrip(id, took)
	}
}

// HeartbeatPath returns how this node's heartbeats reach a member: "udp", "tcp", or "" if unknown.
func (n *Node) HeartbeatPath(nodeID string) string { return n.beats.Path(nodeID) }

// HeartbeatDatagrams counts the heartbeats that this node has sent to a member by UDP, and their replies.
func (n *Node) HeartbeatDatagrams(nodeID string) (sent, answered uint64) {
	return n.beats.Datagrams(nodeID)
}

// ledWithoutOwning returns the groups that this node leads, and that no node is known to serve.
func (n *Node) ledWithoutOwning() (groups []beat.GroupTerm) {
	for _, g := range n.all() {
		if s := g.Status(); s.Leading && !n.peerStandsIn(g.Name()) && (n.opts.Owns == nil || !n.opts.Owns(g.Name())) {
			groups = append(groups, beat.GroupTerm{Group: g.Name(), Term: s.Term})
		}
	}
	return groups
}

// isLeaderless reports whether this node knows no leader of a group.
func (n *Node) isLeaderless(name string) bool {
	return slices.ContainsFunc(n.all(), func(g *group.Group) bool { return g.Name() == name && g.Status().LeaderID == "" })
}

// keepBeats keeps a connection for beats open to every member.
func (n *Node) keepBeats(ctx context.Context) {
	ticks := wait.NewTicker(membershipInterval)
	defer ticks.Stop()
	var unserved, withheld []beat.GroupTerm
	for {
		members := n.State().Nodes
		for id, node := range members {
			if id != n.opts.Identity.NodeID {
				n.beats.Warm(id, node.Address)
			}
		}
		n.beats.Forget(func(id string) bool { _, ok := members[id]; return ok })
		// Twice in a row, because a new leader does not own yet, and a lease may lapse for a moment.
		before := unserved
		unserved = n.ledWithoutOwning()
		// A leader that was deposed in this way would otherwise win the next election by datagrams.
		kept := slices.DeleteFunc(slices.Clone(withheld), func(l beat.GroupTerm) bool { return !n.isLeaderless(l.Group) })
		withheld = append(kept, slices.DeleteFunc(before, func(l beat.GroupTerm) bool { return !slices.Contains(unserved, l) })...)
		n.beats.RequireStreamsFor(withheld)
		select {
		case <-ticks.C:
		case <-ctx.Done():
			return
		}
	}
}

// answerBeats replies to members' beats until ctx ends.
func (n *Node) answerBeats(ctx context.Context) {
	stop := context.AfterFunc(ctx, func() { n.port.Beats.Close() })
	defer stop()
	var conns sync.WaitGroup
	defer conns.Wait()
	newest := port.ConnLimit{Max: maxBeatConns}
	for {
		accepted, err := n.port.Beats.Accept()
		if err != nil {
			return // the port is closed
		}
		conn, ok := accepted.(*port.Conn)
		if !ok {
			accepted.Close()
			continue
		}
		leave := newest.Add(conn)
		conns.Go(func() {
			err := n.answerBeatsOf(conn)
			conn.Close()
			leave()
			if errors.Is(err, beat.ErrFormat) && n.port.Refusals.News(conn.Peer+err.Error(), time.Now()) {
				n.log.Warn("closed a connection", "member", n.nameOf(conn.Peer), "reason", err)
			}
		})
	}
}

func (n *Node) answerBeatsOf(conn *port.Conn) error {
	from := group.Sender{ID: conn.Peer}
	if run, ok := identity.ParseIncarnation(conn.Run); ok {
		from.Boot = run.Boot
	}
	conn.SetReadDeadline(time.Now().Add(beatHello))
	c := beat.NewConn(conn)
	hello, err := c.Receive()
	if err != nil {
		return err
	}
	address := string(hello)
	if err := state.CheckAddress(address); err != nil {
		return fmt.Errorf("%w: %.80q is not an address", beat.ErrFormat, address)
	}
	conn.SetReadDeadline(time.Time{})
	if n.holders.FencedOut(from.ID, from.Boot) == nil {
		n.said(from.ID, address)
	}
	return beat.ServeCalls(n.withDatagrams(c, conn), func(l beat.GroupTerm) beat.Result {
		g := n.Group(l.Group)
		if g == nil {
			return beat.Result{Verdict: beat.Failed, Why: "the group does not run on this node"}
		}
		if g == n.group {
			defer n.pauses.Heard(from.ID, g)
		}
		return g.HandleHeartbeat(from, address, l.Term)
	}, func(id string, request []byte) []byte {
		if g := n.Group(id); g != nil {
			return g.HandleCall(from, request)
		}
		return nil
	})
}
