package compat

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api/verdict"
)

const monitoring = root + "/deploy/monitoring/"

func TestReleasedProblemCodesAreKept(t *testing.T) {
	requireReleased(t, "problem-codes", verdict.Codes())
}

func TestReleasedAlertsAreKept(t *testing.T) {
	var names []string
	for _, m := range regexp.MustCompile(`- alert: (\w+)`).FindAllSubmatch(read(t, monitoring+"alerts.yml"), -1) {
		names = append(names, string(m[1]))
	}
	requireReleased(t, "alerts", names)
}

// A query with an unknown code is valid, and finds nothing.
func TestMonitoringUsesProblemCodesThatExist(t *testing.T) {
	for _, file := range []string{"alerts.yml", "dashboard.json"} {
		matchers := regexp.MustCompile(`\bcode(?:=|!=|=~|!~)\\?"([^"\\]*)`).FindAllSubmatch(read(t, monitoring+file), -1)
		if len(matchers) == 0 {
			t.Errorf("%s selects no problem by its code", file)
		}
		for _, m := range matchers {
			for pattern := range strings.SplitSeq(string(m[1]), "|") {
				if !slices.ContainsFunc(verdict.Codes(), regexp.MustCompile("^"+pattern+"$").MatchString) {
					t.Errorf("%s: no problem has the code %s", file, pattern)
				}
			}
		}
	}
}
