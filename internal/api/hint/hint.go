// Package hint holds the advice that comes with a problem. The text of status and the status page are two renderings of it.
package hint

import (
	"fmt"
	"strings"
)

// A Hint says what to do about a problem. In JSON it is its text, so a hint from another process has only Words.
type Hint struct {
	// Words is the advice that comes before the command.
	Words string
	// Condition says when and where to run Command, such as "if lb1 is lost, run on lb2".
	Condition, Command string
	// Harmless means that Command cannot interrupt clients, even if the reader skips Condition.
	Harmless bool
}

// Plain returns a hint without a command of its own.
func Plain(words string) Hint { return Hint{Words: words} }

// Say is Plain with a format.
func Say(format string, args ...any) Hint { return Plain(fmt.Sprintf(format, args...)) }

// Run returns a hint whose command cannot interrupt clients.
func Run(condition, command string) Hint { return Hint{}.Run(condition, command) }

// Risk returns a hint whose command can interrupt clients.
func Risk(condition, command string) Hint { return Hint{}.Risk(condition, command) }

// Run ends a hint with a command that cannot interrupt clients.
func (h Hint) Run(condition, command string) Hint {
	return Hint{Words: h.String(), Condition: condition, Command: command, Harmless: true}
}

// Risk ends a hint with a command that can interrupt clients.
func (h Hint) Risk(condition, command string) Hint {
	return Hint{Words: h.String(), Condition: condition, Command: command}
}

// Under puts a condition, such as "if lb1 runs, repair the link; otherwise", before the whole hint.
func (h Hint) Under(condition string) Hint {
	if h.Command == "" {
		return Plain(condition + " " + h.Words)
	}
	h.Words, h.Condition = "", condition+" "+h.intro()+h.Condition
	return h
}

// Replace replaces a placeholder in all parts.
func (h Hint) Replace(placeholder, value string) Hint {
	for _, part := range []*string{&h.Words, &h.Condition, &h.Command} {
		*part = strings.ReplaceAll(*part, placeholder, value)
	}
	return h
}

// IsZero reports whether there is no advice.
func (h Hint) IsZero() bool { return h == Hint{} }

// intro returns Words as they stand before the command.
func (h Hint) intro() string {
	if h.Words == "" {
		return ""
	}
	return h.Words + "; "
}

// String is the rendering for a terminal.
func (h Hint) String() string {
	if h.Command == "" {
		return h.Words
	}
	return h.intro() + h.Condition + ": " + h.Command
}

// MarshalText implements encoding.TextMarshaler.
func (h Hint) MarshalText() ([]byte, error) { return []byte(h.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (h *Hint) UnmarshalText(text []byte) error {
	*h = Plain(string(text))
	return nil
}

// A Box is the rendering for the status page, which sets Lead and Command apart.
type Box struct {
	Words   string `json:"words,omitempty"`
	Lead    string `json:"lead,omitempty"`
	Command string `json:"command,omitempty"`
}

// Box leaves a command that can interrupt clients in its sentence, because a reader in a hurry pastes whatever stands out.
func (h Hint) Box() Box {
	if !h.Harmless {
		return Box{Words: h.String()}
	}
	return Box{Words: h.intro(), Lead: h.Condition + ": ", Command: h.Command}
}
