package main

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
)

// TestLimits: each target is met at its limit, and missed just beyond it.
func TestLimits(t *testing.T) {
	for over, want := range []status{met, missed} {
		d, f := time.Duration(over), float64(over)/100
		network := func(i impairment) report {
			i.Ours, i.For, i.Title = true, 20*time.Second, i.Fault
			return report{Network: []impairment{i, {Title: i.Fault, Moves: 9}}}
		}
		move := func(fault string) report {
			return report{Gaps: []gap{{Fault: fault, Gap: of(79 * ms)}, {Older: true, Fault: fault, Gap: of(8 * ms)}, {Ours: true, Fault: fault, Gap: of(4*ms + d)}}}
		}
		idle := report{Costs: []cost{
			{Product: "raftvip old", Voters: 3, Addresses: 1, Owner: true, CPU: 9, Sent: 83},
			{Product: sameDetection.Name(), Addresses: 1, CPU: 0.04},
			{Product: sameDetection.Name(), Addresses: 1, Owner: true, CPU: 0.125},
			{Ours: true, Voters: 3, Addresses: 1, Owner: true, CPU: 0.5 + f, Sent: 30},
			{Ours: true, Voters: 3, Addresses: 1, CPU: 0.375 + f, Sent: 15 + f},
		}}
		one := owners{Ours: true, Groups: 1, Last: of(200 * ms)}
		for _, tt := range []struct {
			what string
			r    report
		}{
			{"loss-30", network(impairment{Fault: "loss-30", Silent: d})},
			{heavyLoss, network(impairment{Fault: heavyLoss, Silent: 200*ms + d})},
			{heavyLoss, network(impairment{Fault: heavyLoss, Moves: over})},
			{fullLink, network(impairment{Fault: fullLink, Silent: time.Second, Transitions: over})},
			{"gap", report{Gaps: []gap{{Ours: true, Fault: deathUnderLoss, Detection: 300 * ms, Gap: of(ms, 600*ms+d, time.Minute)}}}},
			{"older build", move("term")},
			{"older build", move(moveBack.Name)},
			{"64 groups", report{Owners: []owners{{Groups: 1, Last: of(ms)}, one, {Ours: true, Groups: 64, Last: of(250*ms + d)}}}},
			{"64 groups", report{Owners: []owners{one, {Ours: true, Groups: 64, Last: of(ms), Problems: make([]string, over)}}}},
			{"64 groups", report{Owners: []owners{one, {Ours: true, Groups: 64, Last: of(make([]time.Duration, 1-over)...)}}}},
			{"(owner): processor beside", idle},
			{"(standby): processor beside", idle},
			{"packets", idle},
		} {
			var got []verdict
			for _, v := range tt.r.judge() {
				if strings.Contains(v.What, tt.what) {
					got = append(got, v)
				}
			}
			if len(got) != 1 || got[0].Status != want {
				t.Errorf("%s: %+v, want %s", tt.what, got, want)
			}
		}
	}
}

func TestOlderBuildIsNotKeepalived(t *testing.T) {
	row := func(p trial.Product, d time.Duration) gap {
		return gapOf(p, trial.Fault{Name: "power"}, []trial.Result{{Gap: d, Detection: 300 * ms}}, ms)
	}
	r := report{Gaps: []gap{row(trial.Raftvip{}, ms), row(trial.Raftvip{Older: "old"}, 2*ms), row(sameDetection, 3*ms)}}
	r.compare()
	if r.Gaps[0].Ratio != 3 || r.Gaps[1].Ours {
		t.Errorf("%+v", r.Gaps)
	}
}
