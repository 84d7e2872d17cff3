package e2e

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// envRecipeEvents is a pattern of event names, which "make recipes" sets. Without it a recipe runs
// only its short events, and not beside keepalived.
const envRecipeEvents = "RAFTVIP_RECIPE_EVENTS"

// A recipe is a page of docs/recipes with a client of its application.
//
// The page sets the application up first. Its blocks before the first mention of raftvip also run under
// keepalived. The machines lb1 and lb2 are the pair. The client is at 192.0.2.200, and the gateway,
// which can also be a backend, at 192.0.2.201.
type recipe struct {
	page    string
	service string         // the unit that the events kill and restart
	lab     netlab.Options // by default two nodes and two clients
	// prefersFirst means that the address returns to lb1.
	prefersFirst bool
	// keepalived returns the same set-up in keepalived's file, for the machine with that index.
	keepalived func(s *site, machine int) string
	// client is called once for each site, before the page is typed. It also starts any backend.
	client func(s *site) appClient

	// The following fields are optional.

	// setUp takes the place of a page.
	setUp func(s *site)
	// network sets up a machine's interfaces and routes, also before each later boot.
	network func(s *site, m *netlab.Machine)
	// members is how many machines form the site, if more than two.
	members int
	// whole takes the place of site.awaitWhole.
	whole func()
	// redundant returns an error until the application itself could lose a machine.
	redundant func(s *site) error
	// edit changes a command of the page, for a variant that the page describes.
	edit func(s *site, command string) string
	// events changes the common table, where an event has other steps or limits for this application.
	events func(common []recipeEvent) []recipeEvent
	// servesLate means that the application passes its check some seconds before it serves.
	servesLate bool
	// pastesHints means that the judge pastes the hints after each step. That can repair a fault before the next step does.
	pastesHints bool
	// short is a pattern of the events that CI runs.
	short string
}

// A manager is the program that moves a site's addresses.
type manager string

const (
	byRaftvip    manager = "raftvip"
	byKeepalived manager = "keepalived"
	byPrevious   manager = "previous" // the previous release of raftvip
)

// A site is a running recipe.
type site struct {
	*fleet
	recipe  recipe
	manager manager
	client  appClient
	pair    []*netlab.Machine
	// first owned the address when the present event began, and second did not.
	first, second *netlab.Machine
	status        statusPoller
}

// buildFor builds the programs of some managers. Call it before t.Parallel, because a compiler stalls the sites that run.
func buildFor(t *testing.T, managers ...manager) {
	binary(t)
	if slices.Contains(managers, byPrevious) {
		get[string](t)(previousRelease())
	}
}

// runRecipe takes a recipe through the events, and demands that raftvip loses nothing that keepalived keeps.
func runRecipe(t *testing.T, r recipe) {
	netlab.Require(t, netlab.Deploy)
	pattern, managers := r.short, []manager{byRaftvip}
	if all := os.Getenv(envRecipeEvents); all != "" {
		pattern, managers = all, []manager{byKeepalived, byRaftvip, byPrevious}
	}
	buildFor(t, managers...)
	t.Parallel()
	events, wanted := recipeEvents(), get[*regexp.Regexp](t)(regexp.Compile(pattern))
	if r.events != nil {
		events = r.events(events)
	}
	baseline := make(map[string]observation) // under keepalived, by the name of the step
	for _, by := range managers {
		due := slices.DeleteFunc(slices.Clone(events), func(e recipeEvent) bool {
			return !wanted.MatchString(e.name) || !slices.Contains(e.under, by)
		})
		if len(due) == 0 {
			continue
		}
		t.Run(string(by), func(t *testing.T) {
			s := newSite(t, r, by)
			for _, e := range due {
				s.runEvent(e, baseline)
			}
			if by == byRaftvip {
				s.wantNoGuessedWarning()
			}
		})
	}
}

// wantNoGuessedWarning: an operator who has followed a page gets no warning about the clients' path.
func (s *site) wantNoGuessedWarning() {
	guess := regexp.MustCompile(`has never answered on|not on a virtual address|default route, although|nothing is tracked`)
	if out := s.run(s.pair[0], "raftvip doctor || test $? = 1"); guess.MatchString(out) {
		s.t.Errorf("doctor doubts the recipe:\n%s", out)
	}
}

// newSite boots the machines and types the page.
func newSite(t *testing.T, r recipe, by manager) *site {
	r.lab.Nodes, r.lab.Clients = cmp.Or(r.lab.Nodes, 2), cmp.Or(r.lab.Clients, 2)
	r.lab.Subnet6 = netip.MustParsePrefix("2001:db8::/64")
	s := &site{fleet: bootFleet(t, r.lab), recipe: r, manager: by}
	s.pair = s.machines[:cmp.Or(r.members, 2)]
	t.Cleanup(s.logJournals)
	for _, m := range s.machines {
		s.connect(m)
		s.run(m, "rm /etc/systemd/system/systemd-sysctl.service") // unmasks it: a page's sysctls must survive a boot
	}
	s.install()
	if by == byPrevious {
		s.installPrevious()
	}
	s.client = r.client(s)
	if r.setUp != nil {
		r.setUp(s)
	} else {
		s.typePage()
	}
	if by == byKeepalived {
		for i, m := range s.pair {
			must(t, m.WriteFile(keepalivedFile, r.keepalived(s, i), 0o644))
			s.run(m, "systemctl disable --quiet raftvip && systemctl enable --quiet --now keepalived")
		}
	}
	s.awaitWhole()
	return s
}

// installPrevious replaces the installed program and units by those of the previous release.
func (s *site) installPrevious() {
	previous := get[string](s.t)(previousRelease())
	s.distribute(previous, "/usr/sbin/raftvip")
	for _, m := range s.pair {
		for _, unit := range get[[]string](s.t)(filepath.Glob(filepath.Dir(previous) + "/deploy/*.service")) {
			must(s.t, m.Install(unit, "/usr/lib/systemd/system/"+filepath.Base(unit), 0o644))
		}
		s.run(m, "systemctl daemon-reload")
	}
}

func (s *site) typePage() {
	g := s.guide(s.recipe.page)
	g.on["both"] = s.pair
	if s.manager == byKeepalived {
		g.blocks = g.blocks[:slices.IndexFunc(g.blocks, func(block []typedCommand) bool {
			return slices.ContainsFunc(block, func(c typedCommand) bool { return strings.Contains(c.line, "raftvip") })
		})]
	}
	if s.recipe.edit != nil {
		for _, block := range g.blocks {
			for i := range block {
				block[i].line = s.recipe.edit(s, block[i].line)
			}
		}
	}
	g.rest()
}

// connect does what a machine's network manager would.
func (s *site) connect(m *netlab.Machine) {
	gateway := s.lab.Client(1).Addr4(netlab.Front).String()
	get[string](s.t)(m.Host.Exec(s.ctx, "ip", "route", "replace", "default", "via", gateway))
	if s.recipe.network != nil {
		s.recipe.network(s, m)
	}
}

// awaitServed waits until the client is served.
func (s *site) awaitServed() {
	s.t.Helper()
	s.eventually("the client to be served", s.client.request)
}

// awaitWhole waits until the site is at rest, and could lose either machine.
func (s *site) awaitWhole() {
	s.t.Helper()
	if s.recipe.whole != nil {
		s.recipe.whole()
		return
	}
	if s.manager == byKeepalived {
		time.Sleep(5 * time.Second) // the daemon cannot be asked; a check and the master-down interval pass
	} else {
		for _, m := range s.pair {
			s.prints(m, "raftvip status --check", "RAFTVIP OK")
		}
	}
	if s.recipe.prefersFirst {
		s.awaitOwner(s.pair[0])
	}
	if s.recipe.redundant != nil {
		s.eventually("the application to be redundant", func() error { return s.recipe.redundant(s) })
	}
	s.awaitServed()
}

// awaitOwner is waitOwner with pauses, for waits of many seconds.
func (s *site) awaitOwner(m *netlab.Machine) {
	s.t.Helper()
	s.eventually(m.Name+" to own", func() error {
		owner, err := s.lab.Owner(documentedVIP)
		if err == nil && owner != m.Host {
			return fmt.Errorf("%v owns", owner)
		}
		return err
	})
}

func (s *site) logJournals() {
	if !s.t.Failed() {
		return
	}
	for _, m := range s.pair {
		line := "journalctl --no-pager -o short-precise -n 150 -u raftvip -u keepalived -u " + s.recipe.service
		out, err := m.Must(context.Background(), line) // the test's context has ended
		s.t.Logf("journal of %s (%v):\n%s", m.Name, err, out)
	}
}

// usualKeepalived returns the file that keepalived's users write for a service, with a check of the process.
func usualKeepalived(s *site, machine int, more string) string {
	return fmt.Sprintf(`global_defs {
    script_user root
}
vrrp_script alive {
    script "/usr/bin/pgrep -x %s"
    interval 2
    weight 20
}
vrrp_instance MAIN {
    interface eth0
    virtual_router_id 51
    priority %d
    virtual_ipaddress {
        192.0.2.10/24
    }
    track_script {
        alive
    }
    %s
}
`, s.recipe.service, 110-10*machine, more)
}
