package e2e

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// An ordinary day is a series of episodes, whose events may overlap. The same day happens to three sites at once:
// under this build, under keepalived, and under an earlier release. README.md describes it.

// A role is a machine as it was when an episode began. The sites need not have the same owner.
type role string

const (
	theOwner   role = "the owner"
	theStandby role = "the standby"
)

// An incident is an event on one machine, at a time after the beginning of its episode.
type incident struct {
	*dayEvent
	on role
	at time.Duration
}

// An episode begins and ends with a whole site.
type episode []incident

func (e episode) String() (text string) {
	for _, in := range e {
		text += fmt.Sprintf("[%v: %s on %s]", in.at, in.name, in.on)
	}
	return text
}

// TestOrdinaryDayInShort is the fixed sequence of CI, where other tests can starve the clients.
func TestOrdinaryDayInShort(t *testing.T) {
	runDay(t, haproxyServer.checked(), busyMargin, []episode{
		{{restartService, theOwner, 0}, {losePower, theStandby, 3 * time.Second}},
		{{loseBackend, theOwner, 0}},
	})
}

// runDay fails where a kind of client is worse off under this build than under another manager, by more than a margin.
func runDay(t *testing.T, server dayServer, margin time.Duration, episodes []episode) {
	netlab.Require(t, netlab.Deploy)
	managers := []manager{byRaftvip, byKeepalived, byPrevious}
	if server.inCloud { // previousRelease builds no cloud driver
		managers = managers[:2]
	}
	buildFor(t, managers...)
	t.Parallel()
	days := make([][]experience, len(managers))
	earlyStandbys := make([]int, len(managers))
	var sites sync.WaitGroup
	for i, by := range managers {
		sites.Go(func() {
			t.Run(string(by), func(t *testing.T) {
				d := newDay(t, server, by)
				for _, e := range episodes {
					days[i] = append(days[i], d.live(e))
					earlyStandbys[i] = d.earlyStandbys
				}
			})
		})
	}
	sites.Wait()
	j := dayJudge{server: server, margin: margin, applied: make(map[string]int)}
	for n, ours := range days[0] {
		t.Logf("%v\n%s", episodes[n], lossTable(managers, days, n))
		var errs []error
		for i := 1; i < len(days); i++ {
			if n < len(days[i]) { // a site that has ended early has failed the test already
				errs = append(errs, j.compare(episodes[n], ours, days[i][n], managers[i]))
			}
		}
		if err := errors.Join(errs...); err != nil {
			t.Errorf("%v\n%v\n%s", episodes[n], err, ours.journals)
		}
	}
	for _, d := range differences {
		t.Logf("deliberate difference, applied %d times: %s", j.applied[d.name], d.name)
	}
	t.Logf("excuse applied %d times: %s", earlyStandbys[0], earlyStandby)
}

// A day is a site on an ordinary day.
type day struct {
	*site
	server   dayServer
	backend  *dayBackend
	cloud    *Cloud // nil on a LAN
	programs map[*netlab.Machine]*localPrograms
	// earlyStandbys counts the promotions that earlyStandby has excused.
	earlyStandbys int
}

func newDay(t *testing.T, server dayServer, by manager) *day {
	d := &day{server: server, programs: make(map[*netlab.Machine]*localPrograms)}
	r := recipe{service: server.service, setUp: server.setUp, keepalived: server.keepalived, client: func(s *site) appClient {
		d.site, d.backend = s, startDayBackend(t, s.lab.Client(1))
		return requestsOnly(func() error { return server.speaks.short(d.remote(), time.Second) })
	}}
	if r.prefersFirst = server.prefersFirst; server.onOwnerOnly {
		r.redundant = d.stopsEnded
	}
	if server.inCloud {
		r = d.inCloud(r)
	}
	newSite(t, r, by)
	for _, m := range d.pair {
		d.programs[m] = &localPrograms{host: m.Host}
	}
	return d
}

// requestsOnly is an appClient that holds nothing. A day has its own clients for that.
type requestsOnly func() error

func (r requestsOnly) request() error   { return r() }
func (requestsOnly) hold() func() error { return func() error { return nil } }

func (d *day) machine(r role) *netlab.Machine {
	if r == theOwner {
		return d.first
	}
	return d.second
}

func (d *day) peerOf(m *netlab.Machine) *netlab.Machine {
	if m == d.pair[0] {
		return d.pair[1]
	}
	return d.pair[0]
}

func (d *day) findRoles() {
	if d.cloud != nil {
		d.first = d.holder()
	} else {
		d.first = d.waitOwner(documentedVIP, d.pair...)
	}
	d.second = d.peerOf(d.first)
}

// live lets an episode happen, and returns what the clients saw until the site was whole again.
func (d *day) live(e episode) experience {
	d.findRoles()
	began, control := time.Now(), netlab.StartControl(0)
	defer control.Stop()
	truth, clients := d.watchEpisode(e)
	defer truth.stop()
	finish := sync.OnceValue(watchClients(clients))
	defer finish() // if the test ends
	time.Sleep(slowRequest)

	errs := make([]error, len(e))
	var incidents sync.WaitGroup
	for i, in := range e {
		incidents.Go(func() {
			time.Sleep(in.at)
			errs[i] = in.do(d, d.machine(in.on))
		})
	}
	incidents.Wait()
	if err := errors.Join(errs...); err != nil {
		d.t.Fatalf("%v: %v", e, err)
	}
	d.awaitWhole()
	time.Sleep(time.Second)

	seen := experience{losses: finish(), stall: control.Max()}
	untrue := d.judgeTruth(truth)
	for _, m := range d.pair {
		if journal := get[string](d.t)(m.Journal(d.ctx, "raftvip")); d.manager == byRaftvip && strings.Contains(journal, "Failed with result") {
			d.t.Fatalf("%v: the daemon of %s has failed", e, m.Name)
		}
		seen.journals += d.run(m, fmt.Sprintf("journalctl --no-pager -o short-precise -n 80 --since @%d -u 'raftvip*' -u %s", began.Unix(), d.server.service))
	}
	if untrue != nil {
		d.t.Errorf("%v: %v\n%s", e, untrue, seen.journals)
	}
	return seen
}
