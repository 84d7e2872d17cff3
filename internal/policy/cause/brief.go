package cause

import "strings"

// Brief returns the one clause of a reason that names the cause.
func Brief(reason string) string {
	first, facts := firstClause(reason), Parse(reason)
	serviceAndNode := patterns[ServiceDown].FindStringSubmatch(first)
	if fateSaysMore := serviceAndNode != nil && len(facts.Services) == 1 && facts.Fate != ""; fateSaysMore {
		return facts.Fate + " on " + serviceAndNode[2]
	}
	if facts.Cause.BySilence() && facts.Fate != "" {
		return facts.Fate
	}
	return first
}

// firstClause cuts a reason at its first semicolon outside parentheses.
func firstClause(reason string) string {
	depth := 0
	for i, c := range reason {
		switch {
		case c == '(':
			depth++
		case c == ')':
			depth = max(depth-1, 0)
		case depth == 0 && strings.HasPrefix(reason[i:], "; "):
			return reason[:i]
		}
	}
	return reason
}
