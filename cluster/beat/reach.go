package beat

// Unreachable reports whether a node that supports beats has no working stream, although Warm or
// Exchange has asked for one. Votes need TCP, so datagrams do not count.
func (s *Sender) Unreachable(node string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p, now := s.pairs[node], s.o.Now()
	return p != nil && now >= p.ordinary && (p.conn == nil || p.paths.stream.silentFor(s.patience(), now))
}

// Path returns how beats reach a node: "udp", "tcp", or "" if that is unknown.
func (s *Sender) Path(node string) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch p := s.pairs[node]; {
	case p == nil:
	case p.paths.datagramsWork(s.o.Now(), s.interval()):
		return "udp"
	case p.paths.stream.replied:
		return "tcp"
	}
	return ""
}

// RequireStreams closes the connections on which only datagrams are answered. A leader that must
// hand over cannot do so without TCP, and its beats would keep the others from electing a successor.
func (s *Sender) RequireStreams() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.pairs {
		if p.paths.stream.silentFor(s.patience(), s.o.Now()) {
			s.breakLocked(p)
		}
		p.paths.stream.used = false // the next beat probes it, for the next call
	}
}
