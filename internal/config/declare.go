package config

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// A keyword is the one declaration of a supported keyword. Loading, config show, the report of a
// reload and the reference all derive from it. It is bound to the variable that has its value.
type keyword struct {
	name string
	// block: the keyword takes a block. Otherwise it takes none.
	block bool
	// many: the keyword may be repeated. Otherwise the last one counts, as in
	// keepalived, with a warning; of a repeated block it is an error.
	many bool
	// restart: a running daemon keeps the value that it started with.
	restart bool
	// command: the value may contain a password, so a reload does not report it.
	command bool
	// cosmetic: the keyword cannot change who owns an address, so a mistake in it is only a warning.
	cosmetic bool
	// global is the keyword of global_defs that gives the default, or "".
	global string
	read   func(*loader, *syntax.Node)
	// text returns the value as in a file, or "" if it is not set.
	text func() string
	// show writes the keyword, if one line with text will not do. With neither, it is not shown.
	show func(*shower)
}

// keywords are those of one block, in the order in which config show prints them.
type keywords []keyword

func (ks keywords) index(name string) int {
	return slices.IndexFunc(ks, func(k keyword) bool { return k.name == name })
}

func (ks keywords) has(name string) bool { return ks.index(name) >= 0 }

// cosmetic marks keywords that cannot change who owns an address.
func cosmetic(ks ...keyword) keywords {
	for i := range ks {
		ks[i].cosmetic = true
	}
	return ks
}

func (k keyword) needsRestart() keyword { k.restart = true; return k }

func (k keyword) inherits(global string) keyword { k.global = global; return k }

func (k keyword) shownIf(shown bool) keyword {
	if !shown {
		k.text, k.show = nil, nil
	}
	return k
}

// hidden leaves out of config show a keyword whose effect another line shows.
func (k keyword) hidden() keyword { return k.shownIf(false) }

// tolerant turns the errors of a value into warnings. An earlier release ignored the keyword, so a file in use may have any value.
func (k keyword) tolerant() keyword {
	read := k.read
	k.read = func(l *loader, n *syntax.Node) {
		before := len(l.diags)
		read(l, n)
		for i := before; i < len(l.diags); i++ {
			if d := &l.diags[i]; d.Severity == SeverityError {
				d.Severity, d.Message = SeverityWarning, d.Message+"; the line has no effect"
			}
		}
	}
	return k
}

// alias returns another name of the keyword.
func (k keyword) alias(name string) keyword { k.name = name; return k.hidden() }

// at also stores where the keyword is written.
func (k keyword) at(pos *Pos) keyword {
	read := k.read
	k.read = func(l *loader, n *syntax.Node) { *pos = n.Pos; read(l, n) }
	return k
}

// scalar declares a keyword with one value. parse reports its own errors.
func scalar[T any](name string, to *T, parse func(*loader, *syntax.Node) (T, bool), format func(T) string) keyword {
	return keyword{name: name, text: func() string { return format(*to) }, read: func(l *loader, n *syntax.Node) {
		if v, ok := parse(l, n); ok {
			*to = v
		}
	}}
}

func verbatim(s string) string { return s }

// word declares any one word. allowed completes "must be ...".
func word(name string, to *string, allowed string) keyword {
	return checkedWord(name, to, allowed, func(string) bool { return true })
}

func checkedWord[T ~string](name string, to *T, allowed string, valid func(T) bool) keyword {
	return scalar(name, to, func(l *loader, n *syntax.Node) (T, bool) {
		s, ok := l.value(n, allowed)
		return T(s), ok && l.require(valid(T(s)), n, allowed)
	}, func(v T) string { return string(v) })
}

// enum declares one of at least two words.
func enum[T ~string](name string, to *T, words ...T) keyword {
	var allowed []string
	for _, w := range words[:len(words)-1] {
		allowed = append(allowed, string(w))
	}
	return checkedWord(name, to, strings.Join(allowed, ", ")+" or "+string(words[len(words)-1]), func(v T) bool { return slices.Contains(words, v) })
}

// either declares one of two words, which stand for false and true.
func either(name string, to *bool, no, yes string) keyword {
	return scalar(name, to, func(l *loader, n *syntax.Node) (bool, bool) {
		var v string
		enum(name, &v, no, yes).read(l, n)
		return v == yes, v != ""
	}, func(v bool) string { return map[bool]string{false: no, true: yes}[v] })
}

func absolutePath(name string, to *string) keyword { return scalar(name, to, (*loader).path, verbatim) }

func interfaceWord(name string, to *string, allowed string) keyword {
	return scalar(name, to, func(l *loader, n *syntax.Node) (string, bool) {
		s, ok := l.value(n, allowed)
		return s, ok && l.interfaceName(n.Pos, name, s)
	}, verbatim)
}

// number declares a whole number. A value below low means that it is not set.
func number[T int | uint8 | uint16](name string, to *T, low, high int) keyword {
	return scalar(name, to, func(l *loader, n *syntax.Node) (T, bool) {
		v, ok := l.integer(n, low, high)
		return T(v), ok
	}, func(v T) string { return strconv.Itoa(int(v)) }).shownIf(int(*to) >= low)
}

// seconds declares a decimal number of seconds, as keepalived has them.
func seconds(name string, to *time.Duration, low, high string) keyword {
	return scalar(name, to, func(l *loader, n *syntax.Node) (time.Duration, bool) { return l.seconds(n, low, high) }, formatSeconds)
}

// duration declares seconds or a duration with its unit. The limits have a unit.
func duration(name string, to *time.Duration, low, high string) keyword {
	return scalar(name, to, func(l *loader, n *syntax.Node) (time.Duration, bool) {
		lowest, _ := time.ParseDuration(low)
		highest, _ := time.ParseDuration(high)
		return l.duration(n, fmt.Sprintf("between %s and %s, with unit, or without one in seconds", low, high), lowest, highest)
	}, time.Duration.String)
}

// flag declares a keyword that is true when alone, and that may be followed by on or off.
func flag(name string, to *bool) keyword {
	k := scalar(name, to, (*loader).flag, strconv.FormatBool)
	k.show = func(s *shower) {
		if *to {
			s.value("")
		}
	}
	return k
}

// bareFlag declares a flag to which keepalived gives no value. It ignores what follows, even "off".
func bareFlag(name string, to *bool) keyword {
	k := flag(name, to)
	k.read = func(l *loader, n *syntax.Node) { l.noValue(n); *to = true }
	return k
}

// opposite declares the keyword that turns a bare flag off.
func opposite(name string, of *bool) keyword {
	return keyword{name: name, read: func(l *loader, n *syntax.Node) { l.noValue(n); *of = false }}
}

// lineList declares a block with one item on each line. It is not shown while it is empty.
func lineList[T any](name string, items []T, read func(*loader, *syntax.Node), format func(T) (string, Pos)) keyword {
	return keyword{name: name, block: true, many: true, read: read, show: func(s *shower) {
		s.list(func() {
			for _, item := range items {
				s.item(format(item))
			}
		})
	}}.shownIf(len(items) > 0)
}

// namedBlocks declares a block that is written once for each name.
func namedBlocks[T any](name string, blocks []T, read func(*loader, *syntax.Node), content func(T) (string, keywords)) keyword {
	return keyword{name: name, block: true, many: true, read: read, show: func(s *shower) {
		for _, b := range blocks {
			own, ks := content(b)
			s.within(name+" "+own, ks)
		}
	}}
}

// singleBlock declares a block without a name.
func singleBlock(name string, read func(*loader, *syntax.Node), content func() keywords) keyword {
	return keyword{name: name, block: true, read: read, show: func(s *shower) { s.within(name, content()) }}
}
