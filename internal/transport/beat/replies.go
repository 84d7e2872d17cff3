package beat

// read processes the replies on one path of a connection until the connection ends.
func (s *Sender) read(p *pair, conn, path Conn, on via) {
	var in Answer
	for {
		b, err := path.Receive()
		if err != nil {
			break
		}
		if !isKind(b, kindReply) {
			err = parseAnswer(b, &in)
		} else if reply, bad := parseCall(b); bad == nil {
			s.called(p, conn, on, reply)
			continue
		} else {
			err = bad
		}
		if err != nil {
			s.o.Log.Warn("closed a connection", "member", p.node, "reason", err)
			break
		}
		if !s.answered(p, conn, on, in) {
			break
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	conn.Close()
	if p.conn == conn {
		s.breakLocked(p)
	}
}

// answered processes a reply. It returns false if the connection must be closed.
func (s *Sender) answered(p *pair, conn Conn, on via, in Answer) bool {
	s.mu.Lock()
	if p.conn != conn {
		s.mu.Unlock()
		return false
	}
	p.paths.reply(on)
	if on == viaDatagram {
		p.datagrams.answered++
	}
	p.takesCalls = p.takesCalls || in.Seq == callsOffered
	at := -1
	for i, m := range p.outstanding {
		if m.seq == in.Seq {
			at = i
		}
	}
	if at < 0 {
		s.mu.Unlock()
		return true // a second reply to a repeated beat
	}
	m := p.outstanding[at]
	if len(in.Results) != len(m.groups) {
		s.mu.Unlock()
		s.o.Log.Warn("closed a connection", "member", p.node, "reason", "the reply does not match the beat")
		return false
	}
	if len(m.groups) == 0 && on != viaStream {
		s.mu.Unlock()
		return true // an empty beat tests the stream
	}
	took := s.o.Now() - m.at
	p.paths.measure(took)
	p.outstanding = append(p.outstanding[:0], p.outstanding[at+1:]...) // older beats are superseded
	if len(p.outstanding) == 0 {
		p.repeat = 0
		if !s.repeatingLocked() {
			s.setTimerLocked() // cancel the repetition
		}
	}
	sources := make([]Source, len(m.groups))
	for i, g := range m.groups {
		sources[i] = s.sources[g.Group]
	}
	s.mu.Unlock()
	if s.o.RoundTrip != nil {
		defer s.o.RoundTrip(p.node, took) // the lease is renewed first
	}
	for i, r := range in.Results {
		g := m.groups[i]
		if sources[i] == nil {
			continue // the group has ended meanwhile
		}
		err := sources[i].Answered(p.node, g.Term, m.at, m.marks[i], r)
		if r.Verdict == Unheard {
			err = ErrSendAlone
		}
		s.mu.Lock()
		if l := p.groups[g.Group]; l != nil && l.term == g.Term {
			if l.agreed++; err != nil || r.Verdict != Agreed || l.agreed > s.o.Sleep {
				l.answer(outcome{r, err})
			}
		}
		s.mu.Unlock()
	}
	return true
}

// repeatingLocked reports whether a beat to any node is due to be repeated.
func (s *Sender) repeatingLocked() bool {
	for _, p := range s.pairs {
		if p.repeat != 0 {
			return true
		}
	}
	return false
}
