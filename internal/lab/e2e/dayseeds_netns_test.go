//go:build nightly

package e2e

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"
)

// episodesPerDay take about three minutes.
const episodesPerDay = 5

// TestRecipeOrdinaryDay runs the days that RAFTVIP_DAY_SEEDS draws. A seed also selects the server.
func TestRecipeOrdinaryDay(t *testing.T) { runSeededDays(t, "0 1 2 3 4 5 6 7 8 9", false) }

func TestOrdinaryDayInTheCloud(t *testing.T) { runSeededDays(t, "0 1 2", true) }

func runSeededDays(t *testing.T, defaultSeeds string, inCloud bool) {
	for text := range strings.FieldsSeq(cmp.Or(os.Getenv("RAFTVIP_DAY_SEEDS"), defaultSeeds)) {
		seed := get[uint64](t)(strconv.ParseUint(text, 10, 64))
		server, random := dayServers[seed%uint64(len(dayServers))], rand.New(rand.NewPCG(seed, 0))
		server.inCloud = inCloud
		var episodes []episode
		for range episodesPerDay {
			episodes = append(episodes, drawEpisode(random, server))
		}
		t.Run(fmt.Sprintf("seed %d, %s", seed, server.name), func(t *testing.T) { runDay(t, server, dayMargin, episodes) })
	}
}

// drawEpisode draws an event, and mostly a second one: another a little later, or the same on both machines at once.
func drawEpisode(random *rand.Rand, server dayServer) episode {
	events := server.events()
	draw := func(roles ...role) incident {
		return incident{dayEvent: events[random.IntN(len(events))], on: roles[random.IntN(len(roles))]}
	}
	first, second := draw(theOwner, theOwner, theOwner, theStandby), draw(theOwner, theStandby, theStandby)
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
