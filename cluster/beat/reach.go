package beat

// Unreachable reports whether a node that supports beats has no connection, although Warm or
// Exchange has asked for one. A connection on which beats stay unanswered is closed.
func (s *Sender) Unreachable(node string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pairs[node]
	return p != nil && p.conn == nil && s.o.Now() >= p.ordinary
}
