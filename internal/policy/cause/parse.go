package cause

import (
	"regexp"
	"slices"
	"strings"
	"time"
)

// Facts are the values that a reason states.
type Facts struct {
	Cause Cause
	// Services names the tracked services and the check URL for whose failure the group has moved.
	Services []string
	// Fate is the clause that says what happened to the first service, such as "haproxy crashed", or that a carrier was lost, or "".
	Fate string
	// Explained is set if a clause says what happened to any of Services.
	Explained bool
	Delays    map[Delay]time.Duration
}

// Parse reads a reason that any version has stored or sent. No other code may look into a reason.
func Parse(reason string) (f Facts) {
	f.Cause = classify(reason)
	first, notes, _ := strings.Cut(reason, "; ")
	if f.Cause.ByService() {
		f.Services = servicesIn(first)
	}
	for clause := range strings.SplitSeq(notes, "; ") {
		if f.Fate == "" && len(f.Services) > 0 && strings.HasPrefix(clause, f.Services[0]+" ") {
			f.Fate = clause
		}
		if f.Cause.BySilence() && strings.HasSuffix(clause, lostCarrier) {
			f.Fate = clause
		}
		f.Explained = f.Explained || explains(clause, f.Services)
		if kind, length := delayIn(clause); length != 0 {
			if f.Delays == nil {
				f.Delays = make(map[Delay]time.Duration)
			}
			f.Delays[kind] += length
		}
	}
	return f
}

// CheckFailed begins the clause that says what happened to the check URL.
const CheckFailed = "the check failed"

func explains(clause string, services []string) bool {
	return slices.ContainsFunc(services, func(name string) bool {
		return strings.HasPrefix(clause, name+" ") || strings.HasPrefix(clause, CheckFailed)
	})
}

// Of returns the cause that Parse finds.
func Of(reason string) Cause { return Parse(reason).Cause }

var patterns = func() (all [len(table)]*regexp.Regexp) {
	holes := strings.NewReplacer("<word>", `(\S+)`, "<text>", `(.+)`)
	for c, row := range table {
		all[c] = regexp.MustCompile("^" + holes.Replace(regexp.QuoteMeta(row.wording)))
	}
	return all
}()

// classify takes the longest match, because a node may be named like a cause.
func classify(reason string) (found Cause) {
	longest := 0
	for c, pattern := range patterns {
		if length := len(pattern.FindString(reason)); length > longest {
			found, longest = Cause(c), length
		}
	}
	return found
}

func servicesIn(clause string) (names []string) {
	for part := range strings.SplitSeq(clause, ", and ") {
		if c := classify(part); c.ByService() {
			names = append(names, strings.Split(patterns[c].FindStringSubmatch(part)[1], ", ")...)
		}
	}
	return names
}

// delayIn returns a length of 0 for any other clause, and for one that the history has cut short.
func delayIn(clause string) (Delay, time.Duration) {
	for _, kind := range []Delay{Failing, Hooks, Delivery} {
		if text, states := strings.CutPrefix(clause, string(kind)); states {
			if length, err := time.ParseDuration(text); err == nil {
				return kind, length
			}
		}
	}
	return "", 0
}
