package syntax

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
)

// Bounds of expansion. They are far above any file in use, and keep
// definitions that contain each other from using up time and memory.
const (
	maxExpansions   = 1000    // expansions in one line
	maxExpandedLine = 1 << 16 // bytes
	maxExpandDepth  = 32      // definitions of several lines inside each other
)

func isNameStart(c byte) bool {
	return c == '_' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
}

// nameEnd returns the end of the name that starts at i, or i if there is none.
func nameEnd(s string, i int) int {
	if i >= len(s) || !isNameStart(s[i]) {
		return i
	}
	for i++; i < len(s) && (isNameStart(s[i]) || '0' <= s[i] && s[i] <= '9'); i++ {
	}
	return i
}

// matchName matches $NAME or ${NAME} at s[i], which is a dollar sign. For
// ${_ENV HOME} and ${_RANDOM 1 9} the name contains the parameters. Unlike
// keepalived, which wants a blank, comma, parenthesis or the end after $NAME,
// any character that cannot be part of a name ends it.
func matchName(s string, i int) (name string, end int, ok bool) {
	if i+1 < len(s) && s[i+1] == '{' {
		end = nameEnd(s, i+2)
		if end == i+2 {
			return "", 0, false
		}
		if n := s[i+2 : end]; n == "_ENV" || n == "_RANDOM" {
			if closing := strings.IndexByte(s[end:], '}'); closing >= 0 {
				end += closing
			}
		}
		if end >= len(s) || s[end] != '}' {
			return "", 0, false
		}
		return s[i+2 : end], end + 1, true
	}
	end = nameEnd(s, i+1)
	return s[i+1 : end], end, end > i+1
}

// matchDefinition matches $NAME=value at the start of a line.
func matchDefinition(line string) (name, value string, ok bool) {
	if !strings.HasPrefix(line, "$") {
		return "", "", false
	}
	end := nameEnd(line, 1)
	if end == 1 || end >= len(line) || line[end] != '=' {
		return "", "", false
	}
	return line[1:end], strings.Trim(line[end+1:], blanks), true
}

// expand replaces the definitions used in a line. Several lines are returned if
// a value has several; these are to be processed like lines of the file. So is a line
// that has got a condition, whose rest is left as typed: it may not count, or be a definition.
func (p *parser) expand(text string, pos Pos) (lines []string, ok bool) {
	expansions, hadCondition := 0, strings.HasPrefix(text, "@")
	for i := 0; ; {
		dollar := strings.IndexByte(text[i:], '$')
		if dollar < 0 || !hadCondition && hasWholeCondition(text[:i+dollar]) {
			return []string{text}, true
		}
		i += dollar
		name, end, ok := matchName(text, i)
		if !ok {
			i++
			continue
		}
		value, defined := p.definitions[name] // a file may also define a predefined name
		if !defined {
			value, ok = p.predefined(name, pos)
			if !ok {
				i = end // left as typed
				continue
			}
			head := text[:i] + value
			if name == "_HASH" || name == "_BANG" {
				// keepalived removes comments again after the replacement, although its manual says otherwise.
				head, _ = uncomment(head)
				if !strings.HasSuffix(head, value) {
					p.warnOfComment(name, head, pos)
					return []string{head}, true
				}
			}
			text, i = head+text[end:], len(head)
			continue
		}
		text = text[:i] + value + text[end:]
		expansions++
		if expansions > maxExpansions || len(text) > maxExpandedLine {
			p.errorf(pos, "definition $%s grows without end: it contains itself, or too many others", name)
			return nil, false
		}
		if strings.Contains(value, "\n") {
			return strings.Split(text, "\n"), true
		}
	}
}

// hasWholeCondition reports whether the beginning of a line has @id and the blank after it.
func hasWholeCondition(head string) bool {
	head = strings.TrimLeft(head, blanks)
	return strings.HasPrefix(head, "@") && strings.ContainsAny(head, blanks)
}

// warnOfComment warns if a predefined name has cut a statement short. Turning a whole line off is intended.
func (p *parser) warnOfComment(name, kept string, pos Pos) {
	if kept != "" {
		p.warnf(pos, "${%s}: begins a comment outside double quotes, as in keepalived; put the value in double quotes", name)
	}
}

// predefined returns the value of a predefined name.
func (p *parser) predefined(name string, pos Pos) (string, bool) {
	switch name {
	case "_HASH":
		return "#", true
	case "_BANG":
		return "!", true
	case "_PWD":
		dir := filepath.Dir(pos.File)
		if abs, err := filepath.Abs(dir); err == nil {
			dir = abs
		}
		return dir, true
	case "_INSTANCE":
		return p.opt.ConfigID, true
	}
	if kind, param, _ := strings.Cut(name, " "); kind == "_ENV" {
		value, ok := p.opt.Env(strings.TrimSpace(param))
		if !ok {
			p.warnf(pos, "%s", UnsetVariable(strings.TrimSpace(param)))
			return "", true
		}
		return strings.NewReplacer("\n", " ", "\x00", "").Replace(value), true
	} else if kind == "_RANDOM" {
		return p.random(param, pos)
	}
	return "", false
}

// UnsetVariable returns the message of the warning about a variable that the environment lacks.
func UnsetVariable(name string) string {
	return "${_ENV " + name + "}: not set in the environment; replaced by nothing"
}

// maxRandom is where the range of ${_RANDOM} ends unless it is said (keepalived.conf(5)).
const maxRandom = 32767

// random is ${_RANDOM [MIN [MAX]]}: another number each time that the file is read.
func (p *parser) random(param string, pos Pos) (string, bool) {
	bounds := []uint64{0, maxRandom}
	words := strings.Fields(param)
	for i, w := range words {
		v, err := strconv.ParseUint(w, 10, 31)
		if err != nil || i == len(bounds) {
			p.errorf(pos, "${_RANDOM %s}: must be ${_RANDOM MIN MAX} with whole numbers, which may be left out", param)
			return "", false
		}
		bounds[i] = v
	}
	if bounds[0] > bounds[1] {
		p.errorf(pos, "${_RANDOM %s}: nothing is between %d and %d", param, bounds[0], bounds[1])
		return "", false
	}
	return strconv.FormatUint(bounds[0]+rand.Uint64N(bounds[1]-bounds[0]+1), 10), true
}

// conditional handles a line that begins with @id or @^id. It returns the rest
// of the line, and whether the line counts.
func (p *parser) conditional(line string, pos Pos) (rest string, use bool) {
	if !strings.HasPrefix(line, "@") {
		return line, true
	}
	end := strings.IndexAny(line, blanks)
	if end < 0 {
		end = len(line)
	}
	id, negated := strings.CutPrefix(line[1:end], "^")
	if id == "" {
		p.errorf(pos, "@ without a configuration id; write @id or @^id before the rest of the line")
		return "", false
	}
	return strings.Trim(line[end:], blanks), (id == p.opt.ConfigID) != negated
}

func (p *parser) errorf(pos Pos, format string, args ...any) {
	p.report(Problem{Pos: pos, Message: fmt.Sprintf(format, args...)})
}

func (p *parser) warnf(pos Pos, format string, args ...any) {
	p.report(Problem{Pos: pos, Warning: true, Message: fmt.Sprintf(format, args...)})
}
