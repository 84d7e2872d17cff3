package tiebreak

import (
	"context"
	"maps"
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/pair/cloud"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/internal/wait"
)

// Under tiebreak routed, a node that stands in keeps telling its peer so. This file exchanges those claims.

// claims has the claims of both nodes, by the ID of the group.
type claims struct {
	changed wait.Token

	mu         sync.Mutex
	own, heard map[string]cloud.Claim
	heardAt    time.Duration
}

type claimsRequest struct {
	Claims map[string]cloud.Claim `json:"claims"`
	// After is the receiver's clock in its last reply. TCP may deliver a request from before a split when that heals.
	After time.Duration `json:"after"`
}

type claimsReply struct {
	Now time.Duration `json:"now"`
	// Stale means that the request was ignored.
	Stale bool `json:"stale,omitempty"`
}

func (c *claims) offer(own map[string]cloud.Claim) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !maps.Equal(c.own, own) {
		c.own = own
		c.changed.Notify()
	}
}

func (c *claims) offered() map[string]cloud.Claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.own
}

func (s *Service) hearClaims(_ context.Context, in claimsRequest) (claimsReply, error) {
	now := boottime.Now()
	if age := now - in.After; age < 0 || age > max(tellWithin, s.node.LastKnownState().Heartbeat.Current) {
		return claimsReply{Now: now, Stale: true}, nil
	}
	s.claims.mu.Lock()
	defer s.claims.mu.Unlock()
	s.claims.heard, s.claims.heardAt = in.Claims, now
	return claimsReply{Now: now}, nil
}

// rival returns nil unless the peer has claimed a group within that time.
func (c *claims) rival(group string, within time.Duration) *cloud.Claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	if claim, found := c.heard[group]; found && boottime.Now()-c.heardAt < within {
		return &claim
	}
	return nil
}

// sendClaims sends each change at once, and repeats any claims three times in a timeout, until ctx ends.
func (s *Service) sendClaims(ctx context.Context) {
	var last claimsReply
	for again := (<-chan time.Time)(nil); ; {
		select {
		case <-s.claims.changed:
		case <-again:
		case <-ctx.Done():
			return
		}
		if again = nil; len(s.claims.offered()) > 0 {
			again = time.After(s.node.LastKnownState().Heartbeat.Current / 3)
		}
		if last = s.tellClaims(ctx, last); last.Stale {
			last = s.tellClaims(ctx, last)
		}
	}
}

// tellClaims returns the zero value if the peer does not reply, which is usual while this node stands in.
func (s *Service) tellClaims(ctx context.Context, last claimsReply) (reply claimsReply) {
	ctx, cancel := context.WithTimeout(wait.Urgently(ctx), tellWithin)
	defer cancel()
	peer, paired := s.peer()
	if !paired || s.node.Call(ctx, peer.Address, pair.PathClaims, claimsRequest{s.claims.offered(), last.Now}, &reply) != nil {
		return claimsReply{}
	}
	return reply
}
