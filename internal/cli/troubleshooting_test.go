package cli

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const troubleshootingPage = "../../docs/troubleshooting.md"

// A trouble is one of the situations that the troubleshooting page begins with.
type trouble struct {
	// cause brings it about, and returns the machine on which the page runs status.
	cause func(s *terminal) *dt.Machine
	// cure does what the page says. The first line of status then begins with cured.
	cure  func(s *terminal)
	cured string
}

func withHAProxy(s *terminal) {
	s.n1.Units.Set("haproxy", true)
	s.n2.Units.Set("haproxy", true)
	s.run(s.n1, "service track haproxy")
	time.Sleep(15 * time.Second)
}

// troubles are keyed by their headings.
func troubles() map[string]trouble {
	var undo func()
	undone := func(*terminal) { undo() }
	const healthy, serves = "healthy: ", "degraded: n2 serves"
	return map[string]trouble{
		"One machine is down": {func(s *terminal) *dt.Machine { undo = s.n1.PowerOff(); return s.n2 }, undone, healthy},
		"The address has moved, and the old owner's service is down": {
			func(s *terminal) *dt.Machine { withHAProxy(s); s.n1.Units.Set("haproxy", false); return s.n1 },
			func(s *terminal) { s.n1.Units.Set("haproxy", true) }, healthy},
		"The service is down on both machines": {
			func(s *terminal) *dt.Machine {
				withHAProxy(s)
				s.n2.Units.Set("haproxy", false)
				time.Sleep(time.Second)
				s.n1.Units.Set("haproxy", false)
				return s.n1
			},
			func(s *terminal) { s.n2.Units.Set("haproxy", true) }, serves},
		"Monitoring still warns after maintenance": {
			func(s *terminal) *dt.Machine { s.run(s.n1, "drain n2"); return s.n1 },
			func(s *terminal) { s.hinted(s.n1, "status") }, healthy},
		"The owner has died, and the other machine does not take over": {
			func(s *terminal) *dt.Machine {
				s.run(s.n1, "drain n2")
				time.Sleep(time.Second)
				s.n1.PowerOff()
				return s.n2
			},
			func(s *terminal) { s.hinted(s.n2, "status") }, serves},
		"Both machines run, but do not see each other": {func(s *terminal) *dt.Machine { undo = s.n1.CutFrom(s.n2); return s.n1 }, undone, healthy},
		"A check fails on both machines": {
			func(s *terminal) *dt.Machine {
				s.n2.Tracked.Set("uplink", false)
				time.Sleep(5 * time.Second)
				s.n1.Tracked.Set("uplink", false)
				return s.n1
			},
			func(s *terminal) { s.n2.Tracked.Set("uplink", true) }, serves},
		"My change to the file has no effect": {
			func(s *terminal) *dt.Machine {
				s.n2.WriteConfig(strings.Replace(trackingFile(100), "priority 100", "priority 300", 1))
				s.run(s.n2, "reload")
				return s.n2
			},
			func(s *terminal) { s.n2.WriteConfig(trackingFile(100)); s.run(s.n2, "reload") }, healthy},
		"raftvip is stopped on one machine": {
			func(s *terminal) *dt.Machine { s.n1.Stop(); return s.n2 },
			func(s *terminal) { s.n1.Start() }, healthy},
		"This machine has lost the network": {func(s *terminal) *dt.Machine { undo = s.n1.Isolate(); return s.n1 }, undone, healthy},
	}
}

// asInTheManual gives the machines and the address the names that the manual uses.
func asInTheManual(text string) string {
	text = regexp.MustCompile(`\bn([12])\b`).ReplaceAllString(text, "lb$1")
	text = regexp.MustCompile(`/\S+/raftvip.conf`).ReplaceAllString(text, "/etc/raftvip/raftvip.conf")
	return strings.ReplaceAll(text, dt.VIP.String(), "192.0.2.10")
}

// The page shows what status prints above its table. -update-screens rewrites that.
func TestTroubleshootingShowsRealOutput(t *testing.T) {
	for heading, tt := range testutil.SampleNamed(troubles()) {
		t.Run(heading, func(t *testing.T) {
			var got string
			onTerminal(t, func(s *terminal) {
				asked := tt.cause(s)
				time.Sleep(20 * time.Second)
				verdict, _, _ := strings.Cut(s.run(asked, "status"), "\n\n")
				got = asInTheManual(asked.Name + "# raftvip status\n" + verdict + "\n")
				tt.cure(s)
				time.Sleep(20 * time.Second)
				if after := s.run(s.n2, "status"); !strings.HasPrefix(after, tt.cured) {
					s.t.Errorf("after the remedy, status says:\n%s", after)
				}
			})
			page, err := os.ReadFile(troubleshootingPage)
			if err != nil {
				t.Fatal(err)
			}
			at := regexp.MustCompile("(?s)\n### " + regexp.QuoteMeta(heading) + "\n.*?```text\n(.*?)```").FindSubmatchIndex(page)
			if at == nil {
				t.Fatalf("the page has no such heading with a block")
			}
			switch shown := string(page[at[2]:at[3]]); {
			case withoutVarying(shown) == withoutVarying(got):
			case !*updateScreens:
				t.Errorf("the page shows\n%sbut status prints\n%s", shown, got)
			default:
				if err := os.WriteFile(troubleshootingPage, []byte(string(page[:at[2]])+got+string(page[at[3]:])), 0o644); err != nil {
					t.Fatal(err)
				}
			}
		})
	}
}
