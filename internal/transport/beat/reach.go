package beat

import (
	"slices"
	"time"
)

// Unreachable reports whether a node has no working stream, although Warm or
// Exchange has asked for one. The log needs TCP, so datagrams do not count.
func (s *Sender) Unreachable(node string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, now := s.pairs[node], s.o.Now()
	return p != nil && (p.conn == nil || p.paths.stream.silentFor(s.patience(), now))
}

// Path returns how beats reach a node: "udp", "tcp", or "" if that is unknown.
func (s *Sender) Path(node string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, now := s.pairs[node], s.o.Now()
	if p == nil {
		return ""
	}
	switch _, hasDatagrams := p.conn.(*dual); {
	case p.paths.datagramsWork(now, s.interval()):
		return "udp"
	case hasDatagrams && !p.paths.datagramsBlocked(now, s.interval()): // they are still being tried
	case p.paths.stream.replied && !p.paths.stream.silentFor(s.patience(), now):
		return "tcp"
	}
	return ""
}

// Datagrams counts the beats that were sent to a node as datagrams, and their replies. Every copy of a beat gets
// a reply, so a slow node leaves no lasting difference.
func (s *Sender) Datagrams(node string) (sent, answered uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.pairs[node]; p != nil {
		return p.datagrams.sent, p.datagrams.answered
	}
	return 0, 0
}

// RequireStreamsFor names the groups that send no beats or calls to a node whose stream is silent, from a
// term on. A leader that must hand over cannot do so without TCP, and its datagrams would keep the others
// from electing a successor. Call it about once a second.
func (s *Sender) RequireStreamsFor(groups []GroupTerm) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.needTCP = groups
	for _, p := range s.pairs {
		p.paths.stream.used = p.paths.stream.used && len(groups) == 0 // the next beat probes it
	}
}

// withheldLocked reports whether RequireStreamsFor keeps a group's messages from a node.
func (s *Sender) withheldLocked(p *pair, group GroupTerm, now time.Duration) bool {
	named := func(l GroupTerm) bool { return l.Group == group.Group && l.Term <= group.Term }
	return slices.ContainsFunc(s.needTCP, named) && p.paths.stream.silentFor(s.patience(), now)
}
