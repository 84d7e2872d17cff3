package verdict

import (
	"regexp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
)

// A Hint is the fix of a problem as the status page shows it. The page sets Lead and Command apart, in one box.
type Hint struct {
	Words string `json:"words,omitempty"`
	// Lead says when and where to run the command.
	Lead    string `json:"lead,omitempty"`
	Command string `json:"command,omitempty"`
}

var (
	// lastCommand matches the words of a fix, and the command that ends it.
	lastCommand = regexp.MustCompile(`^(.*\brun(?: on \S+| here| there)?: )(.+)$|^(.*: )(raftvip .+)$`)
	// interrupting matches the commands that can cost clients their service if the reader skips a condition.
	interrupting = regexp.MustCompile(`systemctl (stop|disable|restart raftvip)|raftvip (recover|reset|leave|node remove)|--force|gateway none`)
	condition    = regexp.MustCompile(`\b(if|when|unless|once)\b`)
)

// HintOf sets the command at the end of a fix apart, with its condition. A command that can interrupt clients
// stays in its sentence, because a reader in a hurry pastes whatever stands out.
func HintOf(fix string) Hint {
	found := lastCommand.FindStringSubmatch(fix)
	if found == nil {
		return Hint{Words: fix}
	}
	words, command := found[1]+found[3], found[2]+found[4]
	wordsFollow := strings.Contains(command, " (") || strings.Count(command, "; ") > strings.Count(command, "; systemctl ")
	if wordsFollow || interrupting.MatchString(command) {
		return Hint{Words: fix}
	}
	clauses := strings.SplitAfter(words, "; ")
	first := slices.IndexFunc(clauses, condition.MatchString)
	if first < 0 {
		first = len(clauses) - 1
	}
	for first > 0 && strings.HasPrefix(clauses[first], "then ") {
		first--
	}
	return Hint{Words: strings.Join(clauses[:first], ""), Lead: strings.Join(clauses[first:], ""), Command: command}
}

// Hints returns the hints of a status, by their fix.
func Hints(st api.Status) map[string]Hint {
	all := make(map[string]Hint)
	if m := st.Health.Maintenance; m != nil {
		all[m.Fix] = HintOf(m.Fix)
	}
	for _, p := range st.Problems {
		if p.Fix != "" {
			all[p.Fix] = HintOf(p.Fix)
		}
	}
	return all
}
