package migrate

import (
	"slices"
	"strings"
)

// A setting is one assignment of a systemd unit file (systemd.syntax(7)).
type setting struct {
	section, key, value string
	// It is in the lines first to last of a file.
	file        string
	first, last int
}

func (s setting) String() string { return s.key + "=" + s.value }

func (s setting) same(o setting) bool { return s.key == o.key && s.value == o.value }

// isDependency reports whether the value is a list to which an assignment can only add.
func (s setting) isDependency() bool {
	switch s.key {
	case "After", "Before", "Wants", "Requires", "BindsTo", "PartOf", "RequiresMountsFor":
		return true
	}
	return false
}

// settingsIn parses a unit file or a drop-in. Each unit in a list of dependencies becomes a setting of its own.
func settingsIn(file, text string) (all []setting) {
	var section, joined string
	first := 0
	for i, line := range strings.Split(text+"\n", "\n") {
		if line = strings.TrimSpace(line); strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") {
			continue
		}
		if joined == "" {
			first = i + 1
		}
		if begun, continues := strings.CutSuffix(line, `\`); continues {
			joined += begun + " "
			continue
		}
		line, joined = joined+line, ""
		key, value, assigns := strings.Cut(line, "=")
		s := setting{section, strings.TrimSpace(key), strings.TrimSpace(value), file, first, i + 1}
		switch {
		case strings.HasPrefix(line, "["):
			section = line
		case !assigns:
		case s.isDependency() && !strings.Contains(value, `"`):
			for _, s.value = range strings.Fields(value) {
				all = append(all, s)
			}
		default:
			all = append(all, s)
		}
	}
	return all
}

// inForce applies the empty assignments, each of which removes the earlier ones of its key.
func inForce(all []setting) (kept []setting) {
	for _, s := range all {
		if s.value == "" {
			kept = slices.DeleteFunc(kept, func(o setting) bool { return o.key == s.key })
		} else {
			kept = append(kept, s)
		}
	}
	return kept
}
