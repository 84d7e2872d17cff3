package config

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/vipaddr"
)

// value returns the one value of a statement. allowed completes the message if
// it is missing: "must be ...".
func (l *loader) value(n *syntax.Node, allowed string) (string, bool) {
	args := n.Args()
	if len(args) == 0 || args[0].Text == "" {
		l.errorf(n.Pos, "%s: missing value; must be %s", n.Keyword(), allowed)
		return "", false
	}
	l.noMore(n, 1)
	return args[0].Text, true
}

// require reports the value of a statement as an error unless it is valid, and returns valid.
func (l *loader) require(valid bool, n *syntax.Node, allowed string) bool {
	if !valid {
		l.errorf(n.Pos, "%s %s: must be %s", n.Keyword(), shorten(n.Args()[0].Text), allowed)
	}
	return valid
}

// noMore warns about values after the first count ones.
func (l *loader) noMore(n *syntax.Node, count int) {
	if args := n.Args(); len(args) > count {
		l.warnf(args[count].Pos, "%s: %s ignored; at most %s allowed here", n.Keyword(), quoteUnknown(args[count].Text), counted(count, "value"))
	}
}

func counted(n int, noun string) string {
	switch n {
	case 0:
		return "no " + noun + " is"
	case 1:
		return "one " + noun + " is"
	}
	return fmt.Sprintf("%d %ss are", n, noun)
}

// integer reads a whole number.
func (l *loader) integer(n *syntax.Node, low, high int) (int, bool) {
	s, ok := l.value(n, wholeNumber(low, high))
	if !ok {
		return 0, false
	}
	return l.integerWord(n.Pos, n.Keyword(), s, low, high)
}

func (l *loader) integerWord(pos Pos, keyword, s string, low, high int) (int, bool) {
	v, err := strconv.Atoi(s)
	if err != nil || v < low || v > high {
		l.errorf(pos, "%s %s: must be %s", keyword, shorten(s), wholeNumber(low, high))
		return 0, false
	}
	return v, true
}

// positive reads a whole number of at least 1. keepalived takes a smaller one as 1.
func (l *loader) positive(n *syntax.Node) (int, bool) {
	const high = 1000000
	s, ok := l.value(n, wholeNumber(1, high))
	if !ok {
		return 0, false
	}
	if v, err := strconv.Atoi(s); err == nil && v < 1 {
		l.takenAs(n, s, "1")
		return 1, true
	}
	return l.integerWord(n.Pos, n.Keyword(), s, 1, high)
}

// takenAs warns about a value that keepalived replaces with another.
func (l *loader) takenAs(n *syntax.Node, written, used string) {
	l.warnf(n.Pos, "%s %s: taken as %s, as in keepalived", n.Keyword(), shorten(written), used)
}

func wholeNumber(low, high int) string {
	if high == low+1 {
		return fmt.Sprintf("%d or %d", low, high)
	}
	return fmt.Sprintf("a whole number between %d and %d", low, high)
}

// seconds reads a decimal number of seconds. low and high are in the form in
// which they are shown.
func (l *loader) seconds(n *syntax.Node, low, high string) (time.Duration, bool) {
	s, ok := l.value(n, fmt.Sprintf("between %s and %s seconds", low, high))
	if !ok {
		return 0, false
	}
	var d time.Duration
	ok = l.secondsWord(n.Pos, n.Keyword(), s, low, high, &d)
	return d, ok
}

// secondsWord stores a decimal number of seconds.
func (l *loader) secondsWord(pos Pos, keyword, s, low, high string, to *time.Duration) bool {
	d, ok := parseSeconds(s)
	lowest, _ := parseSeconds(low)
	highest, _ := parseSeconds(high)
	if !ok || d < lowest || d > highest {
		l.errorf(pos, "%s %s: must be between %s and %s seconds", keyword, shorten(s), low, high)
		return false
	}
	*to = d
	return true
}

// parseSeconds reads digits with at most one decimal point. Digits after the
// ninth place are dropped.
func parseSeconds(s string) (time.Duration, bool) {
	whole, fraction, _ := strings.Cut(s, ".")
	if digits := whole + fraction; digits == "" || strings.Trim(digits, "0123456789") != "" {
		return 0, false
	}
	whole = cmp.Or(whole, "0")
	sec, err := strconv.ParseUint(whole, 10, 33)
	if err != nil {
		return 0, false
	}
	nano, err := strconv.ParseUint((fraction + "000000000")[:9], 10, 64)
	if err != nil {
		return 0, false
	}
	return time.Duration(sec)*time.Second + time.Duration(nano), true
}

// flag reads a keyword that is true when alone.
func (l *loader) flag(n *syntax.Node) (value, ok bool) {
	if len(n.Args()) == 0 {
		return true, true
	}
	s, ok := l.value(n, booleans)
	on := s == "on" || s == "true" || s == "yes"
	return on, ok && l.require(on || s == "off" || s == "false" || s == "no", n, booleans)
}

// noValue warns of what follows a keyword that takes no value.
func (l *loader) noValue(n *syntax.Node) {
	if args := n.Args(); len(args) > 0 {
		l.warnf(args[0].Pos, "%s: %s is ignored, as in keepalived: the keyword alone switches it on; leave the line out to switch it off", n.Keyword(), quoteUnknown(args[0].Text))
	}
}

const booleans = "on, true or yes, off, false or no, or nothing (which means on)"

// name returns the name of a block: the word after its keyword.
func (l *loader) name(n *syntax.Node) (string, bool) {
	args := n.Args()
	if len(args) == 0 || args[0].Text == "" {
		l.errorf(n.Pos, "%s: missing name; write a name between the keyword and {", n.Keyword())
		return "", false
	}
	l.noMore(n, 1)
	return args[0].Text, true
}

// interfaceName checks the form of an interface name; existence is checked in
// resolve, when dynamic_interfaces is known.
func (l *loader) interfaceName(pos Pos, keyword, s string) bool {
	if err := vipaddr.CheckInterface(s); err != nil {
		l.errorf(pos, "%s %s: %v", keyword, shorten(s), err)
		return false
	}
	return true
}

// path reads an absolute path.
func (l *loader) path(n *syntax.Node) (string, bool) {
	s, ok := l.value(n, "an absolute path")
	if !ok {
		return "", false
	}
	return l.absolute(n, s)
}

func (l *loader) absolute(n *syntax.Node, s string) (string, bool) {
	if !filepath.IsAbs(s) || strings.Contains(s, "\x00") {
		l.errorf(n.Pos, "%s %s: must be an absolute path", n.Keyword(), shorten(s))
		return "", false
	}
	return filepath.Clean(s), true
}

// shorten makes a bad value fit to be shown: not too long, and quoted if it
// could be misread.
func shorten(s string) string {
	s = display.Truncate(s, 60)
	misread := func(c rune) bool { return !strconv.IsPrint(c) || strings.ContainsRune("\" ;", c) }
	if s == "" || strings.ContainsFunc(s, misread) {
		return strconv.Quote(s)
	}
	return s
}

func texts(words []syntax.Word) (all []string) {
	for _, w := range words {
		all = append(all, w.Text)
	}
	return all
}
