package twocards

import (
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/doctor"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

var (
	advertiseHint = regexp.MustCompile(`"advertise ([\d.]+)"`)
	voterHint     = regexp.MustCompile(`(?:give (\w+) an address that the nodes reach|route to the register) over (\w+)`)
)

// hintedLayouts returns the layout to which each remedy of doctor leads.
func (s *site) hintedLayouts(t *testing.T) (all []layout) {
	for _, f := range dt.Must[doctor.Report](s.owner, api.PathDoctor, struct{}{}).Findings {
		if f.Code != verdict.CardLayout.Code() {
			continue
		}
		for remedy := range strings.SplitSeq(f.Do, "; or ") {
			after := s.afterRemedy(remedy)
			if after == s.layout {
				t.Errorf("the test cannot follow the remedy %q", remedy)
			}
			all = append(all, after)
		}
	}
	return all
}

func (s *site) afterRemedy(remedy string) layout {
	after, address, voter := s.layout, advertiseHint.FindStringSubmatch(remedy), voterHint.FindStringSubmatch(remedy)
	for _, c := range bothCards {
		if address != nil && strings.HasPrefix(address[1], strings.TrimSuffix(c.address(0).String(), "0")) {
			after.advertised = c
		}
		switch {
		case voter == nil || voter[2] != c.link():
		case voter[1] == s.owner.String() || voter[1] == s.standby.String():
			after.advertised = c
		default:
			after.via = c
		}
	}
	return after
}

// checkHints demands that a layout survives, after a hint, each fault that it survived before.
func checkHints(t *testing.T, hinted map[layout][]layout, served map[cell]bool) {
	for before, survived := range served {
		for _, l := range hinted[before.layout] {
			after := before
			after.layout = l
			if survives, tried := served[after]; survived && tried && !survives {
				t.Errorf("%v is survived, but a hint leads to %v, which is not", before, after)
			}
		}
	}
}
