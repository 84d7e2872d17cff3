package twocards

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// wantDetour lets the nodes look, and wants one severity of not-at-advertised on both, or none for "".
func (s *site) wantDetour(t *testing.T, after time.Duration, want api.Severity) {
	t.Helper()
	time.Sleep(after)
	for _, m := range []*dt.Machine{s.owner, s.standby} {
		st, got := m.Status(), api.Severity("")
		if i := slices.IndexFunc(st.Problems, func(p api.Problem) bool { return p.Code == verdict.NotAtAdvertised.Code() }); i >= 0 {
			got = st.Problems[i].Severity
		}
		if got != want {
			t.Fatalf("the status of %v has not-at-advertised with severity %q, want %q: %q", m, got, want, st.Warnings)
		}
	}
}

func TestNodeThatIsNotReachedWhereItAdvertisesIsReported(t *testing.T) {
	for name, wrong := range testutil.SampleNamed(map[string]string{
		"a mistyped address": "192.0.2.22", "a port without a listener": "192.0.2.2:7399", "another LAN behind a firewall": "198.51.100.2",
	}) {
		t.Run(name, func(t *testing.T) {
			run(t, layout{third: defaultPair, advertised: front, backends: back}, func(t *testing.T, s *site) {
				s.Net.CutCalls(dt.Direction{From: s.owner.IP, To: back.of(s.standby)})
				right := s.file(s.standby, front)
				_, err := s.standby.Reload(strings.Replace(right, "advertise 192.0.2.2", "advertise "+wrong, 1))
				testutil.Must(t, err)
				s.wantDetour(t, 30*time.Second, api.Severity(api.Degraded))
				_, err = s.standby.Reload(right)
				testutil.Must(t, err)
				s.wantDetour(t, 15*time.Second, "")
			})
		})
	}
}

// A daemon that has just started cannot tell a mistyped address from the outer address of a NAT.
func TestAddressThatMayBeTranslatedIsOnlyAWarning(t *testing.T) {
	run(t, layout{third: defaultPair, advertised: front, backends: back}, func(t *testing.T, s *site) {
		_, err := s.standby.Reload(strings.Replace(s.file(s.standby, front), "advertise 192.0.2.2", "advertise 203.0.113.2", 1))
		testutil.Must(t, err)
		time.Sleep(10 * time.Second)
		s.owner.Stop()
		s.owner.Start()
		s.wantDetour(t, 30*time.Second, api.Warning)
	})
}

func TestHintOfADetourNamesTheCableThatIsOut(t *testing.T) {
	for how, want := range map[failure]string{cable: dt.Link + " is down on STANDBY", deadPort: "check the LAN between them"} {
		t.Run(string(how), func(t *testing.T) {
			run(t, layout{third: defaultPair, advertised: front, backends: back}, func(t *testing.T, s *site) {
				s.tellOtherAddresses(back)
				s.fail(s.standby, front, how)
				time.Sleep(30 * time.Second)
				want := strings.Replace(want, "STANDBY", s.standby.Name, 1)
				detours := slices.DeleteFunc(s.owner.Status().Problems, func(p api.Problem) bool { return p.Code != verdict.NotAtAdvertised.Code() })
				if len(detours) != 2 || slices.ContainsFunc(detours, func(p api.Problem) bool { return !strings.Contains(p.Fix.String(), want) }) {
					t.Errorf("the status has the detours %+v; want two with the hint %q", detours, want)
				}
			})
		})
	}
}
