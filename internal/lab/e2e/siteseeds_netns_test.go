//go:build nightly

package e2e

import (
	"cmp"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
)

// TestSitesFailOver runs the cases that RAFTVIP_SEED draws.
func TestSitesFailOver(t *testing.T) {
	seed := get[uint64](t)(strconv.ParseUint(cmp.Or(os.Getenv("RAFTVIP_SEED"), "0"), 10, 64))
	t.Logf("RAFTVIP_SEED=%d", seed)
	runSites(t, drawCases(seed))
}

func TestSitesOfPastOutages(t *testing.T) { runSites(t, pastOutages()) }

// runSites runs the cases that RAFTVIP_SITE_CASES matches. That pattern sees "SITE: CASE", as in the results.
func runSites(t *testing.T, cases map[*siteKind][]siteCase) {
	wanted, tally := get[*regexp.Regexp](t)(regexp.Compile(os.Getenv("RAFTVIP_SITE_CASES"))), new(siteTally)
	t.Cleanup(func() { t.Log(tally) }) // after the parallel sites
	for _, k := range siteKinds {
		due := slices.DeleteFunc(cases[k], func(c siteCase) bool { return !wanted.MatchString(k.name + ": " + c.String()) })
		if len(due) > 0 {
			t.Run(k.name, func(t *testing.T) { runWeek(t, k, due, tally, byKeepalived, byPrevious) })
		}
	}
}
