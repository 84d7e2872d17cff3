package port

import (
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/pki"
	"github.com/raftvip/raftvip/internal/wait"
)

// A detour is a connection to a node at another address than the one that it advertises. It may use
// another LAN than the node's connections in return, and a transfer then needs both LANs.

const (
	// returnWithin limits the handshake at the advertised address. It allows for one lost SYN.
	returnWithin = 2 * time.Second
	// The pause between two attempts grows with the age of the detour. Behind NAT, the advertised
	// address may never work.
	returnPauseShare, longestReturnPause = 4, time.Minute
	// beatsReconnect is the time in which the sender of beats has replaced a closed connection.
	beatsReconnect = time.Second
)

// returnAttempts schedules the attempts to end the detour to one node.
type returnAttempts struct{ first, last time.Time }

// next reports whether an attempt is due, and returns the record with that attempt. A success does not
// reset the pause, so an address that keeps failing again is tried ever less often.
func (a returnAttempts) next(now time.Time) (_ returnAttempts, due bool) {
	idle := now.Sub(a.last)
	switch {
	case a.last.IsZero() || idle > 2*longestReturnPause:
		return returnAttempts{now, now}, true
	case idle >= min(a.last.Sub(a.first)/returnPauseShare, longestReturnPause):
		return returnAttempts{a.first, now}, true
	}
	return a, false
}

// EndDetour closes the connections that use another address of a node than its advertised one, after the node has
// authenticated at the advertised address. It reports whether it has closed them. Call it about once a second:
// it limits its own attempts.
func (p *Port) EndDetour(ctx context.Context, nodeID string) bool {
	advertised := p.Book.advertised(nodeID)
	detours := func() []*Conn {
		return slices.DeleteFunc(p.established(), func(c *Conn) bool { return c.Peer != nodeID || !c.fromBook || c.at == advertised })
	}
	if advertised == "" || len(detours()) == 0 || !p.Book.beginReturn(nodeID, time.Now()) {
		return false
	}
	if !p.answersAt(ctx, nodeID, advertised) || !p.Book.returnTo(nodeID, advertised) {
		return false
	}
	// The beats move first. Ordinary heartbeats on the other connections renew the lease meanwhile.
	for _, c := range detours() {
		if c.beats {
			c.Abort()
		}
	}
	if wait.Sleep(ctx, beatsReconnect) != nil || p.Book.Proven()[nodeID] != advertised {
		return false
	}
	for _, c := range detours() {
		c.retire()
	}
	return true
}

// answersAt reports whether a node authenticates at an address.
func (p *Port) answersAt(ctx context.Context, nodeID, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, returnWithin)
	defer cancel()
	conn, err := p.connect(ctx, pki.ProtoAPI, address, nodeID)
	if err != nil {
		p.log.Debug("a member does not answer at its advertised address", "member", nodeID, "address", address, "error", err)
		return false
	}
	conn.Close()
	return true
}
