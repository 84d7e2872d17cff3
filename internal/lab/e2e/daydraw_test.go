package e2e

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// episodesPerDay take about three minutes.
const episodesPerDay = 5

// A drawnDay is what a seed stands for.
type drawnDay struct {
	server   dayServer
	episodes []episode
}

// A meeting is an event, by name, on one of the machines.
type meeting struct {
	event string
	on    role
}

// coverage counts how often each meeting has happened at a server that puts it to the test.
type coverage map[meeting]int

// tests reports whether raftvip has to decide something when the event happens to this server.
func (v dayServer) tests(e *dayEvent) bool {
	switch e {
	case slowBackend, loseBackend:
		return v.checks
	case restartService, stopService, interruptStop: // only a proxy drains
		return v.service == haproxyServer.service || v.service == nginxServer.service
	}
	return true
}

func (c coverage) add(server dayServer, episodes ...episode) {
	for _, e := range server.events() {
		for _, on := range []role{theOwner, theStandby} {
			count := c[meeting{e.name, on}]
			for _, ep := range episodes {
				onBoth := (e == restartBoth || e == handDiskOver) && ep.hasAnywhere(e)
				if server.tests(e) && (onBoth || ep.has(on, e)) {
					count++
				}
			}
			c[meeting{e.name, on}] = count
		}
	}
}

func (c coverage) String() string {
	var lines []string
	for m, count := range c {
		if m.on == theOwner {
			lines = append(lines, fmt.Sprintf("%-40s %d on the owner, %d on the standby", m.event, count, c[meeting{m.event, theStandby}]))
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// drawDay returns the day of a seed. A round of seeds has one day for each server, and each day begins
// its episodes with what the round's earlier days have left out.
func drawDay(seed uint64, servers []dayServer) (d drawnDay) {
	round, nth := seed/uint64(len(servers)), seed%uint64(len(servers))
	random, met := rand.New(rand.NewPCG(round, 0)), coverage{}
	for i, server := range servers[:nth+1] {
		d = drawnDay{server: server}
		for range episodesPerDay {
			e := drawEpisode(random, server, mostNeeded(random, servers[i:], met))
			met.add(server, e)
			d.episodes = append(d.episodes, e)
		}
	}
	return d
}

// mostNeeded returns an incident for the first of the remaining servers: one that has happened least, and
// of those one that the fewest later servers could make up for.
func mostNeeded(random *rand.Rand, remaining []dayServer, met coverage) incident {
	var all []incident
	chances := make(map[*dayEvent]int)
	for i, server := range remaining {
		for _, e := range slices.DeleteFunc(server.events(), func(e *dayEvent) bool { return !server.tests(e) }) {
			if chances[e]++; i == 0 {
				all = append(all, incident{e, theOwner, 0}, incident{e, theStandby, 0})
			}
		}
	}
	random.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return slices.MinFunc(all, func(a, b incident) int {
		return cmp.Or(met[meeting{a.name, a.on}]-met[meeting{b.name, b.on}], chances[a.dayEvent]-chances[b.dayEvent])
	})
}

// drawEpisode mostly adds a second incident: another event a little later, or the same on both machines at once.
func drawEpisode(random *rand.Rand, server dayServer, first incident) episode {
	events := server.events()
	second := incident{dayEvent: events[random.IntN(len(events))], on: []role{theOwner, theStandby}[random.IntN(2)]}
	if random.IntN(5) == 0 {
		second.dayEvent = first.dayEvent
	} else {
		second.at = time.Duration(1+random.IntN(5)) * time.Second
	}
	if collide(first, second, server) {
		return episode{first}
	}
	return episode{first, second}
}

// collide reports whether one incident could not be carried out during the other.
func collide(a, b incident, server dayServer) bool {
	const application = partService | partBackend
	sameMachine := a.on == b.on || (a.takes|b.takes)&partPeer != 0
	ownBackend := server.speaks == resp{} && a.takes&application != 0 && b.takes&application != 0
	return sameMachine && (a.takes&b.takes != 0 || ownBackend)
}

func TestEachEventMeetsBothMachinesInARoundOfDays(t *testing.T) {
	for round := range 20 {
		met := coverage{}
		for i := range dayServers {
			d := drawDay(uint64(round*len(dayServers)+i), dayServers)
			met.add(d.server, d.episodes...)
		}
		if slices.Contains(slices.Collect(maps.Values(met)), 0) {
			t.Errorf("round %d:\n%v", round, met)
		}
	}
}
