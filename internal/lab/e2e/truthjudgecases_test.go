package e2e

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestJudgeOfStatusAndHistory(t *testing.T) {
	began := time.Now()
	move := func(second time.Duration, m api.Move) []api.Move {
		m.To, m.At = "lb2", began.Add(second*time.Second)
		return []api.Move{m}
	}
	outage := api.Move{Outage: true, At: began.Add(time.Second), Gap: 4, GapLeast: 4}
	for _, c := range []struct {
		name string
		// One character is a second. In client, x is a failed request and 2 the first answer of lb2.
		// status has the initial of the verdict, and H for "healthy" in a blind spot.
		// A client that begins with c has a cluster with --check, and one that begins with h has a harmless step.
		// One that begins with p is behind a cloud provider.
		client, status string
		history        []api.Move
		want           string
		excused        time.Duration
	}{
		{"status follows an outage", ".xxxxxxxx..", "hhhooodddhh", nil, "<nil>", 0},
		{"status misses an outage", ".xxxxxxxx..", "hhhhhhhhhhh", nil, "green outage", 0},
		{"a blind spot", ".xxxxxxxx..", "hHHHHHHHHhh", nil, "<nil>", 8},
		{"the outage outlasts a blind spot", ".xxxxxxxx..", "hHHHHHHHhhh", nil, "green outage", 8},
		{"status clears a moment early", ".xxxxxxxx..", "hhooooohhhh", nil, "<nil>", 3},
		{"status clears far too early", ".xxxxxxxx..", "hhohhhhhhhh", nil, "green outage", 0},
		{"status clears late", ".x.........", "hoooooooooh", nil, "no client saw", 0},
		{"status foresees on a LAN", "....2x.", "ooooooh", move(1, api.Move{Delivery: 3}), "no client saw", 0},
		{"status foresees the result of a move", "p...2x.", "ooooooh", move(1, api.Move{Delivery: 3}), "<nil>", 0},
		{"status foresees too far", "p.......2x.", "ooooooooooh", move(1, api.Move{Delivery: 7}), "no client saw", 0},
		{"status foresees wrongly", "p...2..", "ooohhhh", move(1, api.Move{Delivery: 3}), "no client saw", 0},
		{"a recorded move", "..2.", "hhhh", move(2, api.Move{}), "<nil>", 0},
		{"two moves with one entry", ".2.2", "hhhh", move(2, api.Move{}), "missed move", 0},
		{"a true gap", ".xxxx2", "hhhhhh", move(5, api.Move{Gap: 3}), "<nil>", 0},
		{"a small gap", ".xxxx2", "hhhhhh", move(5, api.Move{Gap: 0.003}), "understated", 0},
		{"the finding shows the client's pace", ".xxxx2", "hhhhhh", move(5, api.Move{Gap: 0.003}), "up to 1s apart", 0},
		{"a blind spot only touches a gap", ".xxxx2", "hHhhhh", move(5, api.Move{}), "understated", 0},
		{"a slow check", ".xxxx2", "hhhhhh", move(5, api.Move{Failing: 3}), "<nil>", 0},
		{"slow hooks", ".xxxx2", "hhhhhh", move(1, api.Move{Hooks: 3}), "<nil>", 0},
		{"a figure for another time", ".xxxx2", "hhhhhh", move(5, api.Move{Hooks: 9}), "understated", 0},
		{"a fault of the standby", ".........", "hdddddddh", nil, "<nil>", 0},
		{"a long alarm in a harmless step", "h........", "hdddddddh", nil, "false alarm", 0},
		{"two short alarms in a harmless step", "h........", "ddddhdddd", nil, "<nil>", 0},
		{"a gap at the limit", "....x2", "hhhhhh", move(5, api.Move{Gap: 5, GapLeast: 3}), "<nil>", 0},
		{"a gap above the limit", "....x2", "hhhhhh", move(5, api.Move{Gap: 5, GapLeast: 3.1}), "overstated", 0},
		{"a bound for a hook", ".2....", "hhhhhh", move(1, api.Move{Hooks: 4}), "<nil>", 0},
		{"a hook beside a check that passes", "c2....", "hhhhhh", move(1, api.Move{Hooks: 4}), "overstated", 0},
		{"a script beside a check that passes", "c....2", "hhhhhh", move(5, api.Move{Failing: 4}), "overstated", 0},
		{"an outage before a move", ".xxxx2", "hhhhhh", append(move(5, api.Move{}), outage), "<nil>", 0},
		{"the move repeats the outage", ".xxxx2", "hhhhhh", append(move(5, api.Move{Failing: 4}), outage), "counted twice", 0},
	} {
		a := account{began: began, servesLate: true, verdicts: make(map[string][]saidVerdict), history: map[string][]api.Move{"lb1": c.history}}
		a.checked, a.harmless, a.inCloud = c.client[0] == 'c', c.client[0] == 'h', c.client[0] == 'p'
		for i := range len(c.client) {
			r := requestResult{at: time.Duration(i) * time.Second}
			switch c.client[i] {
			case 'x':
				r.err = errors.New("refused")
			case '2':
				a.arrivals = append(a.arrivals, arrival{r.at, "lb2"})
			}
			now, state := period{r.at, r.at}, map[byte]api.HealthState{'o': api.Outage, 'd': api.Degraded}[c.status[i]]
			if c.status[i] == 'H' {
				a.blind = append(a.blind, blindPeriod{now, untrackedFault})
			}
			a.requests, a.verdicts["lb1"] = append(a.requests, r), append(a.verdicts["lb1"], saidVerdict{now, api.Health{State: cmp.Or(state, api.Healthy)}})
		}
		var tally truthTally
		if got := fmt.Sprint(tally.judge(a)); !strings.Contains(got, c.want) || tally.excused != c.excused*time.Second {
			t.Errorf("%s: got %q with %v excused, want %q", c.name, got, tally.excused, c.want)
		}
	}
}

func TestManualListsEveryExcuseOfTheJudge(t *testing.T) {
	page := string(get[[]byte](t)(os.ReadFile(filepath.Join(repository, "docs/monitoring.md"))))
	for _, spot := range blindSpots {
		if !strings.Contains(page, "| "+string(spot)+" |") {
			t.Errorf("docs/monitoring.md has no row for %q", spot)
		}
	}
}

func TestOnlyAnUnwatchedAddressAloneIsExcused(t *testing.T) {
	for reason, want := range map[string]bool{
		"no node serves 172.16.7.50: elected":                true,
		"no node serves 192.0.2.10 and 172.16.7.50: elected": false,
		"no node serves 192.0.2.10: elected":                 false,
	} {
		if namesAlone(reason, furtherLANsVIP) != want {
			t.Errorf("%q: want %v", reason, want)
		}
	}
}

func TestJudgeSeesARestartBetweenTwoVerdicts(t *testing.T) {
	began := time.Now()
	for start, want := range map[time.Duration]blindSpot{2300 * time.Millisecond: unwitnessed, 500 * time.Millisecond: ""} {
		a := account{
			began: began, starts: map[string][]time.Duration{"lb2": {start}},
			history:  map[string][]api.Move{"lb1": {{From: "lb1", To: "lb2", At: began.Add(4700 * time.Millisecond)}}},
			requests: []requestResult{{at: 2200 * time.Millisecond, err: errors.New("refused")}, {at: 4800 * time.Millisecond}},
			arrivals: []arrival{{4700 * time.Millisecond, "lb2"}},
		}
		if got := a.understatedGaps("lb1"); len(got) != 1 || got[0].excuse != want {
			t.Errorf("start at %v: got %v, want one finding with the excuse %q", start, got, want)
		}
	}
}
