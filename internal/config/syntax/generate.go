package syntax

import (
	"fmt"
	"strconv"
	"strings"
)

// A generator begins a line and has the rest of it read several times, each time with
// other values of its variables (keepalived.conf(5), "Sequence blocks", "List blocks"):
//
//	~SEQ(VAR, START, STEP, END)      ~SEQx: the same in hexadecimal
//	~LST(VAR, VALUE, ...)            ~LST({A, B}, {1, 2}, {3, 4})
type generator struct {
	names []string
	// next returns the values of the names, or nil at the end.
	next func() []string
	rest string
}

// generatorWord returns the keyword of the first generator in a line, and where it is.
func generatorWord(text string) (word string, at int) {
	at = -1
	for _, w := range []string{"~SEQx(", "~SEQ(", "~LST("} {
		if i := strings.Index(text, w); i >= 0 && (at < 0 || i < at) {
			word, at = strings.TrimSuffix(w, "("), i
		}
	}
	return word, at
}

// parseGenerator reads the generator that a line begins with.
func parseGenerator(word, text string) (*generator, error) {
	arguments, rest, ok := parenthesized(text[len(word)+1:])
	if !ok {
		return nil, fmt.Errorf("%s: missing closing parenthesis", word)
	}
	g := &generator{rest: strings.Trim(rest, blanks)}
	if g.rest == "" {
		return nil, fmt.Errorf("%s: nothing follows on the line; write the text to repeat after it", word)
	}
	fields := splitList(arguments)
	if g.names, ok = variables(fields[0]); !ok {
		return nil, fmt.Errorf("%s: %q is not a variable name", word, fields[0])
	}
	if word == "~LST" {
		return g, g.list(fields[1:])
	}
	return g, g.sequence(word, fields[1:])
}

// parenthesized returns the text up to the parenthesis that closes what was opened before.
func parenthesized(s string) (inner, rest string, ok bool) {
	depth := 1
	for i := range len(s) {
		switch s[i] {
		case '(':
			depth++
		case ')':
			if depth--; depth == 0 {
				return s[:i], s[i+1:], true
			}
		}
	}
	return "", "", false
}

// splitList splits at the commas that are not in braces. There is at least one field.
func splitList(s string) []string {
	var out []string
	depth, start := 0, 0
	for i := range len(s) {
		switch s[i] {
		case '{':
			depth++
		case '}':
			depth--
		case ',':
			if depth == 0 {
				out = append(out, strings.Trim(s[start:i], blanks))
				start = i + 1
			}
		}
	}
	return append(out, strings.Trim(s[start:], blanks))
}

// tuple reads {A, B} or A.
func tuple(s string) []string {
	if inner, ok := strings.CutPrefix(s, "{"); ok && strings.HasSuffix(inner, "}") {
		return splitList(strings.TrimSuffix(inner, "}"))
	}
	return []string{s}
}

func variables(s string) ([]string, bool) {
	names := tuple(s)
	for _, name := range names {
		if name == "" || nameEnd(name, 0) != len(name) {
			return nil, false
		}
	}
	return names, true
}

func (g *generator) list(values []string) error {
	if len(values) == 0 {
		return fmt.Errorf("~LST: no value; must be ~LST(VARIABLE, VALUE, ...)")
	}
	for _, v := range values {
		if n := len(tuple(v)); n != len(g.names) {
			return fmt.Errorf("~LST: %s has %d values for %d variables", v, n, len(g.names))
		}
	}
	i := 0
	g.next = func() []string {
		if i == len(values) {
			return nil
		}
		i++
		return tuple(values[i-1])
	}
	return nil
}

func (g *generator) sequence(word string, numbers []string) error {
	if len(g.names) != 1 || len(numbers) < 1 || len(numbers) > 3 {
		return fmt.Errorf("%s: must be %s(VARIABLE, START, STEP, END); START and STEP may be left out", word, word)
	}
	n := make([]int64, len(numbers))
	for i, s := range numbers {
		var err error
		if n[i], err = strconv.ParseInt(s, 0, 32); err != nil {
			return fmt.Errorf("%s: %q is not a whole number", word, s)
		}
	}
	end := n[len(n)-1]
	start, step := int64(1), int64(1)
	if end < 0 {
		start = -1
	}
	if len(n) > 1 {
		start = n[0]
	}
	if end < start {
		step = -1
	}
	if len(n) == 3 {
		step = n[1]
	}
	if step == 0 || (end-start)*step < 0 {
		return fmt.Errorf("%s: steps of %d never lead from %d to %d", word, step, start, end)
	}
	base := 10
	if word == "~SEQx" {
		base = 16
	}
	at := start
	g.next = func() []string {
		if (end-at)*step < 0 {
			return nil
		}
		v := strconv.FormatInt(at, base)
		at += step
		return []string{v}
	}
	return nil
}

// generate reads the rest of a line that begins with a generator once for each of its
// values. The variables have their earlier meaning afterwards.
func (p *parser) generate(word, text string, pos Pos, base, depth int) {
	if depth >= maxExpandDepth {
		p.errorf(pos, "%s: nested more than %d deep", word, maxExpandDepth)
		p.halted = true
		return
	}
	// Its arguments may be definitions; the rest of the line is expanded with the values.
	if inner, rest, ok := parenthesized(text[len(word)+1:]); ok && strings.Contains(inner, "$") {
		lines, ok := p.expand(inner, pos)
		if !ok {
			return
		}
		text = word + "(" + strings.Join(lines, " ") + ")" + rest
	}
	g, err := parseGenerator(word, text)
	if err != nil {
		p.errorf(pos, "%v", err)
		return
	}
	type definition struct {
		value string
		known bool
	}
	before := make([]definition, len(g.names))
	for i, name := range g.names {
		before[i].value, before[i].known = p.definitions[name]
	}
	for values := g.next(); values != nil && !p.halted; values = g.next() {
		for i, name := range g.names {
			p.definitions[name] = values[i]
		}
		p.line(g.rest, pos, base, depth+1)
	}
	for i, name := range g.names {
		if delete(p.definitions, name); before[i].known {
			p.definitions[name] = before[i].value
		}
	}
}
