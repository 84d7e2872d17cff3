package commands

import (
	"context"
	"fmt"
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

// tellReloads adds what a drained node does about the keep-alive connections of its proxies.
func (tf *Traffic) tellReloads(ctx context.Context, node string, done *api.Done) {
	for _, r := range tf.awaitProgress(ctx, node, func(p api.DrainProgress) bool { return p.Deciding }).Reloads {
		if text := display.Clean(r.Text(node)); r.Outcome == api.ReloadSkipped {
			done.Warnings = append(done.Warnings, text)
		} else {
			done.Message += "\n" + text
		}
	}
}

// awaitProgress asks a node about its connections while something is pending. The result is zero if it does not answer.
func (tf *Traffic) awaitProgress(ctx context.Context, node string, pending func(api.DrainProgress) bool) api.DrainProgress {
	ctx, cancel := context.WithTimeout(ctx, resetsWithin)
	defer cancel()
	for {
		p, err := askNamed(ctx, tf, node, api.PathConnections, api.ConnectionsRequest{Node: node}, tf.DrainProgress)
		if err != nil {
			return api.DrainProgress{}
		}
		if !pending(p) || wait.Sleep(ctx, resetsPoll) != nil {
			return p
		}
	}
}

// watchResets is called before a node hands over. Its result returns the warning, if there is one, after the move.
func (tf *Traffic) watchResets(ctx context.Context, node string) (warnings func() []string) {
	brief, cancel := context.WithTimeout(ctx, countWithin)
	defer cancel()
	before, err := askNamed(brief, tf, node, api.PathConnections, api.ConnectionsRequest{Node: node}, tf.DrainProgress)
	if err != nil {
		return func() []string { return nil }
	}
	return func() []string {
		after := tf.awaitProgress(ctx, node, func(p api.DrainProgress) bool { return p.Resetting })
		if after.Undrained <= before.Undrained {
			return nil
		}
		return []string{fmt.Sprintf("draining is off, so %s has reset its open connections (%d); "+
			"unless the address selects a single writer, such as a database, let the next move drain them: raftvip set --drain 30s",
			node, after.Undrained-before.Undrained)}
	}
}
