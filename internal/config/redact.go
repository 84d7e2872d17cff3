package config

import (
	"regexp"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// omitted stands for words that may hold a secret.
const omitted = "[omitted]"

var (
	quotedWord = regexp.MustCompile(`"(?:[^"\\]|\\.)*"`)
	assignment = regexp.MustCompile(`^\w+=`)
	// notAnAccount matches an option, an assignment or a URL.
	notAnAccount = regexp.MustCompile(`^-|[=/]`)
)

// redacted returns the value without the arguments of its commands.
func (s setting) redacted() string {
	switch {
	case s.key == "process":
		if program := quotedWord.FindString(s.value); program != s.value {
			return joinWords(program, omitted)
		}
	case s.command && isHookLine(s.key):
		// The user and the group may be the arguments of a command that lacks its quotes.
		command := quotedWord.FindString(s.value)
		if command != s.value {
			return joinWords(withoutArguments(command), omitted)
		}
		return withoutArguments(command)
	case s.command, strings.Contains(joinWords(s.key, s.value), "announce exec "):
		return quotedWord.ReplaceAllStringFunc(s.value, withoutArguments)
	}
	return s.value
}

// isHookLine reports whether a keyword is followed by a hook's command. That of a FIFO itself has a path.
func isHookLine(key string) bool {
	return strings.HasSuffix(key, "_script") || strings.HasPrefix(key, "notify") && key != "notify_fifo"
}

// withoutArguments shortens a result of quoteCommand.
func withoutArguments(quoted string) string {
	command, _ := strconv.Unquote(quoted) // after an error, all is omitted
	switch argv, _ := syntax.SplitCommand(command); len(argv) {
	case 0:
		return omitted
	case 1:
		return quoted
	default:
		return quoteCommand([]string{argv[0], omitted})
	}
}

// Messages name a command's program, user and group. Two common mistakes put a secret in those
// places. Such a command can never run, so the loader does not keep the secret.

// programOf drops the value of NAME=VALUE, which only a shell accepts before a program.
func programOf(word string) string {
	if name := assignment.FindString(word); name != "" {
		return name + omitted
	}
	return word
}

// dropStrayArguments drops the arguments of an unquoted command, which were read as its user and group.
func (h *Hook) dropStrayArguments() {
	if notAnAccount.MatchString(h.User) || notAnAccount.MatchString(h.Group) {
		h.User, h.Group = omitted, ""
	}
}
