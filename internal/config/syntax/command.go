package syntax

import (
	"errors"
	"math"
	"slices"
	"strings"
)

// SplitCommand splits the text of a keyword that takes a command, by rules
// like a shell's but without running one. Blanks separate words. Single quotes
// take everything as it is; in double quotes and outside quotes a backslash
// starts an escape: \a \b \E \f \n \r \t \v, \ooo (octal), \xHH (hexadecimal),
// \cX (control), and before any other character that character itself.
//
// The command is the second word of the line and is split again into
// arguments:
//
//	words, err := SplitCommand(node.Raw)
//	argv, err := SplitCommand(words[1])
func SplitCommand(s string) ([]string, error) { return ownRules.split(s) }

// escapeRules say how one pass over a command treats backslashes.
type escapeRules struct {
	// inSingleQuotes makes a backslash start an escape in single quotes too.
	inSingleQuotes bool
	// kept leaves each escape as it is written, for the next pass.
	kept bool
	// hexDigits is the greatest number of digits after \x.
	hexDigits int
	// wraps keeps the last byte of a number above 255. Otherwise the number ends before the digit that is too much.
	wraps bool
}

var ownRules = escapeRules{hexDigits: 2}

// A reading is how a program splits a line into words, and then the second word into arguments.
type reading struct{ line, command escapeRules }

var keepalivedReadings = []struct {
	version string
	reading
}{
	{"2.2.7", reading{
		line:    escapeRules{inSingleQuotes: true, hexDigits: math.MaxInt, wraps: true},
		command: escapeRules{inSingleQuotes: true, hexDigits: math.MaxInt, wraps: true},
	}},
	{"2.4.3", reading{
		line:    escapeRules{inSingleQuotes: true, kept: true},
		command: escapeRules{inSingleQuotes: true, hexDigits: 2, wraps: true},
	}},
}

// OtherReadings returns the versions of keepalived that find other arguments in the line of a
// command than [SplitCommand] does.
func OtherReadings(line string) (versions []string) {
	own := reading{ownRules, ownRules}.arguments(line)
	for _, k := range keepalivedReadings {
		if !slices.Equal(k.arguments(line), own) {
			versions = append(versions, k.version)
		}
	}
	return versions
}

// arguments returns nil for a line that has no valid command.
func (r reading) arguments(line string) []string {
	words, err := r.line.split(line)
	if err != nil || len(words) < 2 {
		return nil
	}
	argv, err := r.command.split(words[1])
	if err != nil {
		return nil
	}
	return argv
}

func (r escapeRules) split(s string) ([]string, error) {
	var (
		words  []string
		word   strings.Builder
		inWord bool
		quote  byte
	)
	for i := 0; i < len(s); i++ {
		c := s[i]
		switch {
		case quote != 0 && c == quote:
			quote = 0
		case quote == '\'' && !r.inSingleQuotes:
			word.WriteByte(c)
		case c == '\\' && r.kept && i+1 < len(s):
			word.WriteString(s[i : i+2])
			inWord = true
			i++
		case c == '\\':
			b, n := r.unescape(s[i+1:])
			if n == 0 {
				return nil, errors.New("nothing follows the last backslash")
			}
			if b == 0 {
				return nil, errors.New("an escape that stands for a NUL byte is not allowed")
			}
			word.WriteByte(b)
			inWord = true
			i += n
		case quote != 0:
			word.WriteByte(c)
		case c == '\'' || c == '"':
			quote, inWord = c, true
		case isBlank(c):
			if inWord {
				words = append(words, word.String())
				word.Reset()
			}
			inWord = false
		default:
			word.WriteByte(c)
			inWord = true
		}
	}
	switch quote {
	case '\'':
		return nil, errors.New("missing closing single quote")
	case '"':
		return nil, errors.New("missing closing double quote")
	}
	if inWord {
		words = append(words, word.String())
	}
	return words, nil
}

var simpleEscapes = map[byte]byte{
	'a': '\a', 'b': '\b', 'E': 0x1b, 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v',
}

// unescape returns the byte that the text after a backslash stands for, and
// how many bytes of the text it takes: 0 if there is no text.
func (r escapeRules) unescape(s string) (b byte, n int) {
	if s == "" {
		return 0, 0
	}
	if b, ok := simpleEscapes[s[0]]; ok {
		return b, 1
	}
	switch {
	case s[0] == 'x':
		if v, n := r.number(s[1:], 16, r.hexDigits); n > 0 {
			return v, n + 1
		}
	case s[0] == 'c' && len(s) > 1:
		return s[1] & 0x1f, 2
	default:
		if v, n := r.number(s, 8, 3); n > 0 {
			return v, n
		}
	}
	return s[0], 1
}

// number reads up to max digits.
func (r escapeRules) number(s string, base, max int) (v byte, n int) {
	total := 0
	for n < len(s) && n < max {
		c := s[n]
		if 'A' <= c && c <= 'F' {
			c += 'a' - 'A'
		}
		d := strings.IndexByte("0123456789abcdef", c)
		isDigit, overflows := 0 <= d && d < base, total*base+d > 255 && !r.wraps
		if !isDigit || overflows {
			break
		}
		total = (total*base + d) % 256
		n++
	}
	return byte(total), n
}
