//go:build nightly

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// checkedHAProxy listens on all addresses, so that a node can check itself and its standby.
func checkedHAProxy() recipe {
	r := haproxyRecipe()
	r.edit = func(_ *site, command string) string {
		return strings.NewReplacer(
			"bind 192.0.2.10:80", "bind :80\n    retries 0",
			"--service haproxy", "--service haproxy --check http://127.0.0.1/",
		).Replace(command)
	}
	r.events = func(common []recipeEvent) []recipeEvent {
		own := []manager{byRaftvip}
		return append(withHiddenFaults(slices.DeleteFunc(common, func(e recipeEvent) bool { return e.name != "restart" })),
			recipeEvent{"standby", own, []eventStep{{name: "the standby drops the port", do: (*site).closeStandbysPort}}},
			// Connections do not drain after a failed check.
			recipeEvent{"backend", own, []eventStep{{name: "the owner loses the backend", do: (*site).loseBackend, outage: 2 * time.Second, cuts: true}}},
		)
	}
	return r
}

func TestRecipeHAProxyWithCheck(t *testing.T) { runRecipe(t, checkedHAProxy()) }

func (s *site) closeStandbysPort() {
	s.noticed(s.first, "answers "+s.first.Name)
	defer s.filter(s.second, "input", dropNewWebClients)()
	s.noticed(s.first, "degraded: "+s.first.Name+" serves 192.0.2.10; port 80")
}

func (s *site) loseBackend() {
	defer s.filter(s.first, "output", "tcp dport 8080 tcp flags syn reject with tcp reset")()
	s.noticed(s.second, "fails on "+s.first.Name+" (status 503)")
	s.awaitOwner(s.second)
	s.prints(s.second, "raftvip history", "the check failed (status 503)")
}

func TestRecipeHAProxyTakesTheCheckOfItsPage(t *testing.T) {
	netlab.Require(t, netlab.Deploy)
	r := haproxyRecipe()
	s := newSite(t, r, byRaftvip)
	page := get[[]byte](t)(os.ReadFile(filepath.Join(repository, r.page)))
	s.run(s.pair[0], string(regexp.MustCompile(`raftvip set --check \S+`).Find(page)))
	for _, m := range s.pair {
		s.prints(m, "raftvip set", "8404/health")
		s.eventually("health on "+m.Name, func() error {
			_, err := m.Must(s.ctx, "raftvip status --check")
			return err
		})
	}
}
