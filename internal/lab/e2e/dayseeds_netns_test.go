//go:build nightly

package e2e

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// TestRecipeOrdinaryDay runs the days that RAFTVIP_DAY_SEEDS draws. A seed also selects the server.
func TestRecipeOrdinaryDay(t *testing.T) { runSeededDays(t, "0 1 2 3 4 5 6 7 8 9", dayServers) }

func TestOrdinaryDayInTheCloud(t *testing.T) {
	servers := slices.Clone(dayServers)
	for i := range servers {
		servers[i].inCloud = true
	}
	runSeededDays(t, "0 1 2", servers)
}

func runSeededDays(t *testing.T, defaultSeeds string, servers []dayServer) {
	met := coverage{}
	for text := range strings.FieldsSeq(cmp.Or(os.Getenv("RAFTVIP_DAY_SEEDS"), defaultSeeds)) {
		d := drawDay(get[uint64](t)(strconv.ParseUint(text, 10, 64)), servers)
		met.add(d.server, d.episodes...)
		t.Run(fmt.Sprintf("seed %s, %s", text, d.server.name), func(t *testing.T) { runDay(t, d.server, dayMargin, d.episodes) })
	}
	t.Logf("the events of these days:\n%v", met)
}
