package beat

import (
	"encoding/binary"
	"errors"
	"fmt"
)

const (
	// MaxGroups limits the groups in one beat.
	MaxGroups = 128
	// maxName limits a group's name and maxWhy a failure reason, in bytes.
	maxName = 255
	maxWhy  = 200
	// maxMessage limits a message in bytes.
	maxMessage = 1 << 16
)

// A Batch is a coalesced heartbeat. It lists the groups that its sender leads.
type Batch struct {
	// Seq numbers the beats of a connection. A repeated beat keeps its number.
	Seq    uint64
	Groups []GroupTerm
}

// A GroupTerm is one group that the sender leads in a term.
type GroupTerm struct {
	Group string
	Term  uint64
}

// An Answer is the reply to a Batch, with one result per group, in the same order.
type Answer struct {
	Seq     uint64
	Results []Result
}

// A Verdict is a node's reply for one group.
type Verdict byte

// The values of Verdict.
const (
	// Agreed means that the node follows the sender in that term.
	Agreed Verdict = iota
	// Refused means that the node is in the later Term of the result, or follows no leader.
	Refused
	// Unheard means that the node's Raft has not accepted the sender as leader yet. An ordinary
	// heartbeat must come first.
	Unheard
	// Failed means that the node could not process the heartbeat; see Result.Why.
	Failed
	verdicts
)

// A Result is the reply for one group.
type Result struct {
	Verdict Verdict
	// Term is the node's newest term, and LastLog its last log index.
	Term, LastLog uint64
	// Why is the reason for the verdict Failed.
	Why string
}

// ErrFormat is returned for a malformed message.
var ErrFormat = errors.New("not a beat that this version understands")

// The first byte of a message.
const (
	kindBeat   = 0x01
	kindAnswer = 0x02
	kindCall   = 0x03
	kindReply  = 0x04
)

// AppendBatch appends the encoding of a beat.
func AppendBatch(b []byte, m Batch) []byte {
	b = append(b, kindBeat)
	b = binary.AppendUvarint(b, m.Seq)
	b = binary.AppendUvarint(b, uint64(len(m.Groups)))
	for _, g := range m.Groups {
		b = appendText(b, g.Group, maxName)
		b = binary.AppendUvarint(b, g.Term)
	}
	return b
}

// appendAnswer appends the encoding of an answer.
func appendAnswer(b []byte, m Answer) []byte {
	b = append(b, kindAnswer)
	b = binary.AppendUvarint(b, m.Seq)
	b = binary.AppendUvarint(b, uint64(len(m.Results)))
	for _, r := range m.Results {
		b = append(b, byte(r.Verdict))
		b = binary.AppendUvarint(b, r.Term)
		b = binary.AppendUvarint(b, r.LastLog)
		if r.Verdict == Failed {
			b = appendText(b, r.Why, maxWhy)
		}
	}
	return b
}

func appendText(b []byte, s string, most int) []byte {
	s = s[:min(len(s), most)]
	return append(append(b, byte(len(s))), s...)
}

// parseBatch decodes a beat into m, reusing its slices.
func parseBatch(b []byte, m *Batch) error {
	p := parser{b}
	m.Groups = m.Groups[:0]
	if p.byte() != kindBeat {
		return fmt.Errorf("%w: kind", ErrFormat)
	}
	m.Seq = p.uvarint()
	n := p.uvarint()
	if n > MaxGroups {
		return fmt.Errorf("%w: %d groups", ErrFormat, n)
	}
	last := m.Groups[:cap(m.Groups)]
	for i := range int(n) {
		name := "" // usually the same as in the last beat, which saves an allocation
		if i < len(last) {
			name = last[i].Group
		}
		m.Groups = append(m.Groups, GroupTerm{Group: p.text(name), Term: p.uvarint()})
		if p.rest == nil {
			break
		}
	}
	return p.end()
}

// parseAnswer decodes an answer into m, reusing its slices.
func parseAnswer(b []byte, m *Answer) error {
	p := parser{b}
	m.Results = m.Results[:0]
	if p.byte() != kindAnswer {
		return fmt.Errorf("%w: kind", ErrFormat)
	}
	m.Seq = p.uvarint()
	n := p.uvarint()
	if n > MaxGroups {
		return fmt.Errorf("%w: %d groups", ErrFormat, n)
	}
	for range n {
		r := Result{Verdict: Verdict(p.byte()), Term: p.uvarint(), LastLog: p.uvarint()}
		if r.Verdict >= verdicts {
			return fmt.Errorf("%w: verdict %d", ErrFormat, r.Verdict)
		}
		if r.Verdict == Failed {
			r.Why = p.text("")
		}
		m.Results = append(m.Results, r)
		if p.rest == nil {
			break
		}
	}
	return p.end()
}

// A parser reads a message. rest is nil after an error.
type parser struct{ rest []byte }

func (p *parser) byte() byte {
	if len(p.rest) == 0 {
		p.rest = nil
		return 0
	}
	c := p.rest[0]
	p.rest = p.rest[1:]
	return c
}

func (p *parser) uvarint() uint64 {
	v, n := binary.Uvarint(p.rest)
	if n <= 0 {
		p.rest = nil
		return 0
	}
	p.rest = p.rest[n:]
	return v
}

// text reads a string. It returns last, without allocating, if that is equal.
func (p *parser) text(last string) string {
	n := int(p.byte())
	if len(p.rest) < n {
		p.rest = nil
		return ""
	}
	if string(p.rest[:n]) != last {
		last = string(p.rest[:n])
	}
	p.rest = p.rest[n:]
	return last
}

// end checks that the message was complete and has no trailing bytes.
func (p *parser) end() error {
	switch {
	case p.rest == nil:
		return fmt.Errorf("%w: the message is truncated", ErrFormat)
	case len(p.rest) > 0:
		return fmt.Errorf("%w: %d trailing bytes", ErrFormat, len(p.rest))
	}
	return nil
}
