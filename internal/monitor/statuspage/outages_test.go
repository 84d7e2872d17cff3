package statuspage

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestOutagesAreRecordedForTheTimeline(t *testing.T) {
	const right, typo = "192.0.2.10", "192.0.2.100"
	at := func(second int) time.Time { return time.Unix(int64(second), 0) }
	var o Outages
	for second, step := range []struct {
		address, owner string
		state          api.HealthState
	}{
		0: {right, "lb1", api.Healthy},
		1: {typo, "lb1", api.Healthy},
		2: {right, "lb1", api.Degraded},
		3: {right, "lb1", api.Outage},
		4: {right, "lb1", api.Outage},
		5: {right, "", api.Outage}, // the history has this one
	} {
		g := api.Group{Owner: step.owner, Addresses: []api.Address{{Prefix: netip.MustParsePrefix(step.address + "/24")}}}
		o.Note(api.Status{Health: api.Health{State: step.state, Reason: "WHY"}, Groups: []api.Group{g}}, at(second))
	}
	want := []Outage{
		{From: at(1), Until: at(2), Removed: netip.MustParseAddr(right), Reason: right + " was removed from the cluster"},
		{From: at(2), Removed: netip.MustParseAddr(typo), Reason: typo + " was removed from the cluster"},
		{From: at(3), Until: at(5), Reason: "WHY"},
	}
	if got := o.All(); !slices.Equal(got, want) {
		t.Errorf("got  %v\nwant %v", got, want)
	}
	if got := o.LastOwned()[""]; got != at(4) {
		t.Errorf("the group last had an owner at %v, want %v", got, at(4))
	}
}
