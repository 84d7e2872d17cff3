package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/wait"
)

// This file tells an operator of the connections that a move has reset because draining is off, and of a proxy's reload.
// The move does not depend on it, so a node that does not answer only costs the warning.

const (
	// countWithin is how long the question may delay a move.
	countWithin = 250 * time.Millisecond
	// resetsWithin is how long a command waits for the resets of its move.
	resetsWithin = 3 * time.Second
	resetsPoll   = 10 * time.Millisecond
)

// drainAndWarn serves "raftvip drain" and "undrain".
func (srv *Server) drainAndWarn(ctx context.Context, in api.DrainRequest) (api.Done, error) {
	leads := func(t GroupView) bool { return srv.leaderName(t) == in.Node }
	if moves := in.Drained && slices.ContainsFunc(srv.groups(), leads); !moves {
		return srv.drainWithLimit(ctx, in)
	}
	resetWarnings := srv.watchResets(ctx, in.Node)
	done, err := srv.drainWithLimit(ctx, in)
	if err == nil {
		done.Warnings = append(resetWarnings(), done.Warnings...)
		srv.tellReloads(ctx, in.Node, &done)
	}
	return done, err
}

// tellReloads adds what a drained node does about the keep-alive connections of its proxies.
func (srv *Server) tellReloads(ctx context.Context, node string, done *api.Done) {
	for _, r := range srv.awaitProgress(ctx, node, func(p api.DrainProgress) bool { return p.Deciding }).Reloads {
		if text := display.Clean(r.Text(node)); r.Outcome == api.ReloadSkipped {
			done.Warnings = append(done.Warnings, text)
		} else {
			done.Message += "\n" + text
		}
	}
}

// awaitProgress asks a node about its connections while something is pending. The result is zero if it does not answer.
func (srv *Server) awaitProgress(ctx context.Context, node string, pending func(api.DrainProgress) bool) api.DrainProgress {
	ctx, cancel := context.WithTimeout(ctx, resetsWithin)
	defer cancel()
	for {
		p, err := askNamed(ctx, srv, node, api.PathConnections, api.ConnectionsRequest{Node: node}, srv.drainProgress)
		if err != nil {
			return api.DrainProgress{}
		}
		if !pending(p) || wait.Sleep(ctx, resetsPoll) != nil {
			return p
		}
	}
}

func (srv *Server) leaderName(t GroupView) string {
	return srv.Node.LastKnownState().Nodes[t.Group.Status().LeaderID].Name
}

// watchResets is called before a node hands over. Its result returns the warning, if there is one, after the move.
func (srv *Server) watchResets(ctx context.Context, node string) (warnings func() []string) {
	brief, cancel := context.WithTimeout(ctx, countWithin)
	defer cancel()
	before, err := askNamed(brief, srv, node, api.PathConnections, api.ConnectionsRequest{Node: node}, srv.drainProgress)
	if err != nil {
		return func() []string { return nil }
	}
	return func() []string {
		after := srv.awaitProgress(ctx, node, func(p api.DrainProgress) bool { return p.Resetting })
		if after.Undrained <= before.Undrained {
			return nil
		}
		return []string{fmt.Sprintf("draining is off, so %s has reset its open connections (%d); "+
			"unless the address selects a single writer, such as a database, let the next move drain them: raftvip set --drain 30s",
			node, after.Undrained-before.Undrained)}
	}
}
