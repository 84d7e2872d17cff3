package outage

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

func TestHistoryOfAMigrationHasOnlyRealMoves(t *testing.T) {
	vrrp := func(from, to string) api.Move {
		return api.Move{From: from, To: to, Loss: true, VRRP: true, Reason: cause.VRRP.Text()}
	}
	move := func(from, to string, why cause.Cause) api.Move {
		return api.Move{From: from, To: to, Reason: why.Text(from)}
	}
	first, keepalived, transfer := move("", "lb2", cause.First), vrrp("", "192.0.2.11"), move("lb2", "lb1", cause.Transfer)
	for name, c := range map[string]struct {
		history    []api.Move
		speaksVRRP bool
		want       string
	}{
		"in place":            {history: []api.Move{first, keepalived, transfer, vrrp("", "lb1"), move("lb1", "lb2", cause.Drill)}, want: ">192.0.2.11 >lb1 lb1>lb2"},
		"half way":            {history: []api.Move{first, keepalived, transfer}, speaksVRRP: true, want: ">192.0.2.11"},
		"by a move":           {history: []api.Move{first, keepalived, vrrp("192.0.2.11", "lb2"), transfer}, want: ">192.0.2.11 192.0.2.11>lb2 lb2>lb1"},
		"an entry is missing": {history: []api.Move{first, keepalived, transfer}, want: ">192.0.2.11 lb2>lb1"},
		"a power loss":        {history: []api.Move{keepalived, move("lb1", "lb2", cause.StandIn)}, speaksVRRP: true, want: ">192.0.2.11 lb1>lb2"},
		"the way back":        {history: []api.Move{vrrp("lb1", "192.0.2.11"), move("lb1", "lb2", cause.KeepalivedBack)}, want: ">192.0.2.11"},
	} {
		var got []string
		for _, m := range WithoutIdleMoves(c.history, c.speaksVRRP) {
			got = append(got, m.From+">"+m.To)
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: WithoutIdleMoves gives %q, want %q", name, got, c.want)
		}
	}
}

func TestMoveBesideAServingRouterHasNoGap(t *testing.T) {
	vrrp := func(to string) api.Move { return api.Move{To: to, Loss: true, VRRP: true} }
	move := api.Move{To: "lb1", Gap: 17}
	for name, c := range map[string]struct {
		history    []api.Move
		speaksVRRP bool
		want       float64
	}{
		"keepalived serves":            {[]api.Move{vrrp("192.0.2.11"), move}, true, 0},
		"keepalived was replaced then": {[]api.Move{vrrp("192.0.2.11"), move, vrrp("lb1")}, false, 0},
		"a node serves":                {[]api.Move{vrrp("lb2"), move}, true, 17},
		"VRRP has ended unrecorded":    {[]api.Move{vrrp("192.0.2.11"), move}, false, 17},
	} {
		if got := WithoutIdleGaps(c.history, c.speaksVRRP)[1].Gap; got != c.want {
			t.Errorf("%s: a gap of %v s, want %v", name, got, c.want)
		}
	}
}
