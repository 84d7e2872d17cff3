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

// TestSitesOfARelease runs the past outages, and every second other case of seed 0. All cases take over an hour.
func TestSitesOfARelease(t *testing.T) {
	drawn, cases := drawCases(0), pastOutages()
	for site, k := range siteKinds {
		for i, c := range drawn[k][len(cases[k]):] { // a draw begins with the past outages
			if (site+i)%2 == 0 {
				cases[k] = append(cases[k], c)
			}
		}
	}
	runSites(t, cases)
}

// runSites runs the cases that RAFTVIP_SITE_CASES matches. That pattern sees "SITE: CASE", as in the results.
func runSites(t *testing.T, cases map[*siteKind][]siteCase) {
	wanted, tally := get[*regexp.Regexp](t)(regexp.Compile(os.Getenv("RAFTVIP_SITE_CASES"))), new(siteTally)
	t.Cleanup(func() { t.Log(tally) }) // a cleanup runs after the parallel sites
	for _, k := range siteKinds {
		due := slices.DeleteFunc(cases[k], func(c siteCase) bool { return !wanted.MatchString(k.name + ": " + c.String()) })
		if len(due) > 0 {
			t.Run(k.name, func(t *testing.T) { runWeek(t, k, due, tally, byKeepalived, byPrevious) })
		}
	}
}
