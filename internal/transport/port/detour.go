package port

import (
	"context"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/transport/pki"
	"github.com/raftvip/raftvip/internal/wait"
)

// A detour is a connection to a node at another address than the one that it advertises. It may use
// another LAN than the node's connections in return, and a transfer then needs both LANs.

const (
	// returnWithin limits the handshake at the advertised address. It allows for one lost SYN.
	returnWithin = 2 * time.Second
	// returnAttempts limits the attempts since the node last answered at that address. Behind NAT it never has, so
	// there are none. The exchange of identities calls every known address, and so notices a later repair.
	returnAttempts = 300
	// beatsReconnect is the time in which the sender of beats has replaced a closed connection.
	beatsReconnect = time.Second
)

// EndDetour closes the connections that use another address of a node than its advertised one, after the node has
// authenticated at the advertised address. It reports whether it has closed them. Call it every few seconds.
func (p *Port) EndDetour(ctx context.Context, nodeID string) bool {
	advertised := p.Book.advertised(nodeID)
	detours := func() []*Conn {
		return slices.DeleteFunc(p.established(), func(c *Conn) bool { return c.Peer != nodeID || !c.fromBook || c.at == advertised })
	}
	if advertised == "" || len(detours()) == 0 || !p.Book.beginReturn(nodeID) {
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
