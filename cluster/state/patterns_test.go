package state

import (
	"regexp"
	"regexp/syntax"
	"strings"
	"testing"
)

func TestLengthLimitsOfServiceAndCloud(t *testing.T) {
	for name, c := range map[string]struct {
		check   func(string) error
		longest int
	}{"CheckService": {CheckService, 200}, "checkCloud": {checkCloud, 500}} {
		for length, valid := range map[int]bool{0: false, 1: true, c.longest - 1: true, c.longest: true, c.longest + 1: false} {
			if err := c.check(strings.Repeat("a", length)); (err == nil) != valid {
				t.Errorf("%s of %d letters = %v; want it valid: %t", name, length, err, valid)
			}
		}
		for _, text := range []string{"-a", "a\n", "a*", "aé"} {
			if c.check(text) == nil {
				t.Errorf("%s(%q) = nil; want an error", name, text)
			}
		}
	}
}

// Each raftvip process compiles these patterns when it starts. A counted repetition is compiled once for each count.
func TestPatternsOfLongTextsStaySmall(t *testing.T) {
	const most = 20
	for _, pattern := range []*regexp.Regexp{serviceName, cloudWords} {
		parsed, err := syntax.Parse(pattern.String(), syntax.Perl)
		if err != nil {
			t.Fatal(err)
		}
		program, err := syntax.Compile(parsed.Simplify())
		if err != nil {
			t.Fatal(err)
		}
		if len(program.Inst) > most {
			t.Errorf("%s compiles to %d instructions; want at most %d", pattern, len(program.Inst), most)
		}
	}
}
