package iproute

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/vipaddr"
)

// A line is a word-by-word parser. It stops at the first error, because the remaining words would
// be ambiguous.
type line struct {
	names Names
	words []string
	word  string // the option being read
	err   error
	// Warnings are about words that do not do what they say.
	warnings []string
}

// An UnknownWordError names an unknown option and lists the known ones.
type UnknownWordError struct {
	Word  string
	Known []string
}

func (e *UnknownWordError) Error() string { return fmt.Sprintf("unknown word %q", e.Word) }

// read calls option for each word, which returns false for one that it does not know.
func (l *line) read(option func(word string) bool, known []string) {
	seen := make(map[string]bool)
	for len(l.words) > 0 && l.err == nil {
		l.word = l.words[0]
		l.words = l.words[1:]
		switch {
		case l.word == "nexthop": // its words are those of another way
			clear(seen)
		case seen[l.word]:
			l.warn("%s: written twice; the last one counts", l.word)
		}
		seen[l.word] = true
		if !option(l.word) && l.err == nil {
			l.err = &UnknownWordError{l.word, known}
		}
	}
}

func (l *line) fail(format string, args ...any) {
	if l.err == nil {
		l.err = fmt.Errorf(format, args...)
	}
}

func (l *line) warn(format string, args ...any) {
	l.warnings = append(l.warnings, fmt.Sprintf(format, args...))
}

// next takes the value of the option. allowed completes the message: "must be ...".
func (l *line) next(allowed string) string {
	if len(l.words) == 0 {
		l.fail("%s: missing value; must be %s", l.word, allowed)
		return ""
	}
	v := l.words[0]
	l.words = l.words[1:]
	return v
}

// accept takes the next word if it is w.
func (l *line) accept(w string) bool {
	if len(l.words) == 0 || l.words[0] != w {
		return false
	}
	l.words = l.words[1:]
	return true
}

// number takes a number between low and high.
func (l *line) number(low, high uint32) uint32 {
	allowed := fmt.Sprintf("a number between %d and %d", low, high)
	s := l.next(allowed)
	v, err := strconv.ParseUint(s, 0, 32)
	if l.err == nil && (err != nil || uint32(v) < low || uint32(v) > high) {
		l.fail("%s %s: must be %s", l.word, s, allowed)
	}
	return uint32(v)
}

// named takes a number or a name of that kind.
func (l *line) named(kind Kind, what string, most uint32) uint32 {
	s := l.next(what)
	v, ok := l.names.number(kind, s, most)
	if l.err == nil && !ok {
		l.fail("%s %s: must be %s", l.word, s, what)
	}
	return v
}

func (l *line) table() uint32 {
	v := l.named(Tables, "the number or name of a routing table", 1<<32-1)
	if l.err == nil && v == 0 {
		l.fail("%s 0: must be a routing table above 0", l.word)
	}
	return v
}

// realms takes [FROM/]TO as the kernel has it (RTA_FLOW, FRA_FLOW).
func (l *line) realms() uint32 {
	const allowed = "[FROM/]TO, each the number or name of a realm"
	s := l.next(allowed)
	from, to, both := strings.Cut(s, "/")
	if !both {
		from, to = "0", s
	}
	f, ok1 := l.names.number(Realms, from, 1<<16-1)
	t, ok2 := l.names.number(Realms, to, 1<<16-1)
	if l.err == nil && !(ok1 && ok2) {
		l.fail("%s %s: must be %s", l.word, s, allowed)
	}
	return f<<16 | t
}

func (l *line) address() netip.Addr {
	s := l.next("an IP address")
	a, err := netip.ParseAddr(s)
	if l.err == nil && (err != nil || a.Zone() != "" || a.Is4In6()) {
		l.fail("%s %s: must be an IP address", l.word, s)
	}
	return a
}

// link takes the name of an interface.
func (l *line) link() string {
	s := l.next("an interface name")
	if err := vipaddr.CheckInterface(s); l.err == nil && err != nil {
		l.fail("%s %s: %s", l.word, s, err)
	}
	return s
}

var errNoPrefix = errors.New("must be an IP address with an optional /LENGTH, or default")

// prefix parses an address with an optional length. "default" and its synonyms have length 0, and
// are IPv4 unless six is set.
func prefix(s string, six bool) (netip.Prefix, error) {
	switch s {
	case "default", "any", "all":
		if six {
			return netip.PrefixFrom(netip.IPv6Unspecified(), 0), nil
		}
		return netip.PrefixFrom(netip.IPv4Unspecified(), 0), nil
	case "default6", "any6", "all6":
		return netip.PrefixFrom(netip.IPv6Unspecified(), 0), nil
	}
	if !strings.Contains(s, "/") {
		a, err := netip.ParseAddr(s)
		if err != nil || a.Zone() != "" || a.Is4In6() {
			return netip.Prefix{}, errNoPrefix
		}
		return netip.PrefixFrom(a, a.BitLen()), nil
	}
	p, err := netip.ParsePrefix(s)
	if err != nil || p.Addr().Is4In6() {
		return netip.Prefix{}, errNoPrefix
	}
	return p, nil
}

// A Kind identifies a table of names by its file name in /etc/iproute2.
type Kind string

// Kinds of names.
const (
	Tables   Kind = "rt_tables"
	DSFields Kind = "rt_dsfield"
	Realms   Kind = "rt_realms"
	Groups   Kind = "group" // of interfaces
)

// Names resolves a name to its number. A nil Names resolves only the built-in names.
type Names func(kind Kind, name string) (number uint32, ok bool)

// everywhere are the names that need no file: those of rtnetlink(7) and iana.org.
var everywhere = map[Kind]map[string]uint32{
	Tables: {"default": 253, "main": 254, "local": 255},
	Groups: {"default": 0},
	scopes: {"global": 0, "universe": 0, "site": 200, "link": 253, "host": 254, "nowhere": 255},
	protocols: {
		"icmp": 1, "igmp": 2, "ipip": 4, "tcp": 6, "udp": 17, "ipv6": 41, "gre": 47, "esp": 50, "ah": 51,
		"ipv6-icmp": 58, "icmpv6": 58, "ospf": 89, "pim": 103, "vrrp": 112, "l2tp": 115, "sctp": 132, "udplite": 136,
	},
}

// Kinds that are the same everywhere.
const (
	scopes    Kind = "scope"
	protocols Kind = "protocol"
)

// number reads a number of any base, or a name.
func (n Names) number(kind Kind, s string, most uint32) (uint32, bool) {
	if v, err := strconv.ParseUint(s, 0, 32); err == nil {
		return uint32(v), uint32(v) <= most
	}
	if v, ok := everywhere[kind][strings.ToLower(s)]; ok {
		return v, true
	}
	if n == nil {
		return 0, false
	}
	v, ok := n(kind, s)
	return v, ok && v <= most
}

// Files returns Names that read iproute2's files below root.
func Files(root fs.FS) Names {
	return func(kind Kind, name string) (uint32, bool) {
		for _, dir := range []string{"etc/iproute2", "usr/share/iproute2", "usr/lib/iproute2"} {
			more, _ := fs.Glob(root, path.Join(dir, string(kind)+".d", "*.conf")) // the pattern is good
			for _, file := range slices.Concat([]string{path.Join(dir, string(kind))}, more) {
				if v, ok := lookUp(root, file, name); ok {
					return v, true
				}
			}
		}
		return 0, false
	}
}

// lookUp reads lines of NUMBER NAME. A file that cannot be read has none.
func lookUp(root fs.FS, file, name string) (uint32, bool) {
	f, err := root.Open(file)
	if err != nil {
		return 0, false
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		text, _, _ := strings.Cut(lines.Text(), "#")
		if words := strings.Fields(text); len(words) >= 2 && words[1] == name {
			v, err := strconv.ParseUint(words[0], 0, 32)
			return uint32(v), err == nil
		}
	}
	return 0, false
}
