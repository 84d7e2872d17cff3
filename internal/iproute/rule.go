package iproute

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// A Rule is a line of virtual_rules or static_rules: it says which packets are routed by
// which table. Numbers are the kernel's (linux/fib_rules.h).
type Rule struct {
	// Text is the line, with single blanks.
	Text   string
	Action uint8 // FR_ACT_*
	// IPv6: the rule is for IPv6.
	IPv6 bool
	// Not: it is for packets that do not match.
	Not bool
	// From and To are invalid for any.
	From, To netip.Prefix
	// Priority orders the rules; 0 until Prioritized has the one that is written.
	Priority    uint32
	Prioritized bool
	Table       uint32
	// Goto is the priority of the rule to go on with, for action Goto.
	Goto uint32
	TOS  uint8
	// Mark is compared with that of the packet where Mask has a bit; HasMark tells a mark
	// of 0 from none.
	Mark, Mask uint32
	HasMark    bool
	Realms     uint32
	// Incoming and Outgoing are interfaces, or "".
	Incoming, Outgoing string
	// SuppressLength refuses a route whose prefix has no more than that length, and
	// SuppressGroup one over an interface of that group; nil: none.
	SuppressLength, SuppressGroup *uint32
	Tunnel                        uint64
	// L3MDev: the table is that of the VRF that the packet is in.
	L3MDev   bool
	Protocol uint8 // of IP; 0: any
	// UIDs, SourcePorts and Ports are ranges, or nil for any.
	UIDs, SourcePorts, Ports *Range
	Tracking
}

// A Range includes both ends.
type Range struct{ First, Last uint32 }

// Actions of rules (FR_ACT_*).
const (
	ToTable uint8 = 1
	Goto    uint8 = 2
)

var ruleActions = map[string]uint8{"nop": 3, "blackhole": 6, "unreachable": 7, "prohibit": 8}

var ruleWords = slices.Concat(slices.Sorted(maps.Keys(ruleActions)), strings.Fields(`inet inet6 not from to table lookup priority preference order tos dsfield
	fwmark realms suppress_prefixlength sup_pl suppress_ifgroup sup_group iif dev oif tunnel-id uidrange l3mdev protocol ipproto ip_proto sport dport
	goto type no_track track_group`))

type ruleLine struct {
	line
	r        Rule
	from, to string
}

// ParseRule reads the words of a line. warnings are about words that have no effect.
func ParseRule(words []string, names Names) (r Rule, warnings []string, err error) {
	l := &ruleLine{line: line{names: names, words: words}}
	l.r = Rule{Text: strings.Join(words, " ")}
	l.read(l.option, ruleWords)
	if l.err == nil {
		l.finish()
	}
	return l.r, l.warnings, l.err
}

func (l *ruleLine) option(word string) bool {
	r := &l.r
	if action, ok := ruleActions[word]; ok {
		r.Action = action
		return true
	}
	switch word {
	case "inet":
	case "inet6":
		r.IPv6 = true
	case "not":
		r.Not = true
	case "from":
		l.from = l.next("an IP address with an optional /LENGTH")
	case "to":
		l.to = l.next("an IP address with an optional /LENGTH")
	case "table", "lookup":
		r.Action, r.Table = ToTable, l.table()
	case "priority", "preference", "order":
		r.Priority, r.Prioritized = l.number(0, 1<<32-1), true
	case "tos", "dsfield":
		r.TOS = uint8(l.named(DSFields, "a number between 0 and 255 or a name", 255))
	case "fwmark":
		l.mark()
	case "realms", "realm":
		r.Realms = l.realms()
	case "suppress_prefixlength", "sup_pl":
		r.SuppressLength = new(l.number(0, 128))
	case "suppress_ifgroup", "sup_group":
		r.SuppressGroup = new(l.named(Groups, "the number or name of a group of interfaces", 1<<31-1))
	case "iif", "dev":
		r.Incoming = l.link()
	case "oif":
		r.Outgoing = l.link()
	case "tunnel-id":
		r.Tunnel = uint64(l.number(1, 1<<32-1))
	case "uidrange":
		r.UIDs = l.span(1<<32 - 1)
	case "l3mdev":
		r.Action, r.L3MDev = ToTable, true
	case "protocol":
		l.warn("protocol %s: has no effect; the rule is marked as raftvip's, so that it can be found again", l.next("a protocol"))
	case "ipproto", "ip_proto":
		r.Protocol = uint8(l.named(protocols, "the number or name of an IP protocol", 255))
	case "sport":
		r.SourcePorts = l.span(1<<16 - 1)
	case "dport":
		r.Ports = l.span(1<<16 - 1)
	case "goto":
		r.Action, r.Goto = Goto, l.number(1, 1<<32-1)
	case "type":
		s := l.next("blackhole, unreachable, prohibit or nop")
		if r.Action = ruleActions[s]; l.err == nil && r.Action == 0 {
			l.fail("type %s: must be blackhole, unreachable, prohibit or nop", s)
		}
	case "no_track":
		r.NoTrack = true
	case "track_group":
		r.TrackGroup = l.next("the name of a track_group")
	default:
		return false
	}
	return true
}

// mark takes MARK[/MASK].
func (l *ruleLine) mark() {
	s := l.next("MARK[/MASK]")
	mark, mask, hasMask := strings.Cut(s, "/")
	if !hasMask {
		mask = "0xffffffff"
	}
	v, err1 := strconv.ParseUint(mark, 0, 32)
	m, err2 := strconv.ParseUint(mask, 0, 32)
	if l.err == nil && (err1 != nil || err2 != nil) {
		l.fail("fwmark %s: must be MARK[/MASK], numbers of 32 bits", s)
	}
	l.r.Mark, l.r.Mask, l.r.HasMark = uint32(v), uint32(m), true
}

// span takes FIRST[-LAST].
func (l *ruleLine) span(most uint32) *Range {
	s := l.next("FIRST[-LAST]")
	first, last, both := strings.Cut(s, "-")
	if !both {
		last = first
	}
	a, err1 := strconv.ParseUint(first, 10, 32)
	b, err2 := strconv.ParseUint(last, 10, 32)
	if l.err == nil && (err1 != nil || err2 != nil || a > b || b > uint64(most)) {
		l.fail("%s %s: must be FIRST[-LAST], up to %d", l.word, s, most)
	}
	return &Range{uint32(a), uint32(b)}
}

// finish validates the combination of options.
func (l *ruleLine) finish() {
	r := &l.r
	for _, side := range []struct {
		word, text string
		to         *netip.Prefix
	}{{"from", l.from, &r.From}, {"to", l.to, &r.To}} {
		if side.text == "" {
			continue
		}
		p, err := prefix(side.text, r.IPv6)
		if err != nil {
			l.fail("%s %s: %w", side.word, side.text, err)
			return
		}
		if p.Addr().Is6() {
			r.IPv6 = true
		}
		if p.Bits() > 0 { // else it is any
			*side.to = p.Masked()
		}
	}
	switch {
	case r.IPv6 && (r.From.IsValid() && r.From.Addr().Is4() || r.To.IsValid() && r.To.Addr().Is4()):
		l.fail("IPv4 and IPv6 in one rule")
	case r.Action == 0:
		l.fail("the rule does not say what to do with the packets that it matches; write table TABLE, goto PRIORITY, blackhole, unreachable or prohibit")
	case r.L3MDev && r.Table != 0:
		l.fail("both table and l3mdev; use only one")
	case r.Prioritized && r.goesOn() != nil:
		l.err = r.goesOn()
	case (r.SuppressLength != nil || r.SuppressGroup != nil) && r.Action != ToTable:
		l.fail("suppress_prefixlength and suppress_ifgroup need a table")
	}
}

// goesOn returns an error for a backward goto, which the kernel refuses.
func (r Rule) goesOn() error {
	if r.Action == Goto && r.Goto <= r.Priority {
		return fmt.Errorf("goto %d: must be above the priority %d of the rule itself", r.Goto, r.Priority)
	}
	return nil
}

// WithPriority returns the rule with an assigned priority. It fails if the rule's goto would then
// jump backwards.
func (r Rule) WithPriority(priority uint32) (Rule, error) {
	r.Priority, r.Prioritized = priority, true
	r.Text += " priority " + strconv.FormatUint(uint64(priority), 10)
	return r, r.goesOn()
}
