package outage

import (
	"slices"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

func TestCrashLoopIsOneOutageAndIsRecordedOnce(t *testing.T) {
	at := func(ms int64) time.Time { return time.UnixMilli(ms) }
	var log Log
	for _, period := range [][2]int64{{0, 1000}, {4000, 5000}, {8000, 9000}, {60000, 60020}} {
		log.add(outage{group: "web", node: "lb1", from: at(period[0]), until: at(period[1])})
	}
	all := log.unrecorded("web", nil, at(99000))
	if len(all) != 1 || all[0].entry().Gap != 9*time.Second || all[0].entry().GapLeast != 3*time.Second {
		t.Fatalf("the outages are %+v", all)
	}
	byAnotherNode := outage{group: "web", node: "lb1", from: at(700), until: at(8800)}.entry()
	if left := log.unrecorded("web", []state.Move{byAnotherNode}, at(99000)); len(left)+len(log.all) > 0 {
		t.Errorf("%+v would be recorded again", log.all)
	}
}

func TestRepeatedOutagesKeepTheirOwnBeginnings(t *testing.T) {
	var log Log
	for _, period := range [][2]int64{{0, 20}, {2000, 3000}, {8000, 9000}, {14000, 15000}} {
		log.add(outage{group: "web", node: "lb1", from: time.UnixMilli(period[0]), until: time.UnixMilli(period[1])})
	}
	var began []int64
	for _, m := range log.Entries("web", nil) {
		began = append(began, m.At.UnixMilli())
	}
	if want := []int64{2000, 8000, 14000}; !slices.Equal(began, want) {
		t.Errorf("the outages began at %v, want %v", began, want)
	}
}

func TestOutageOfANewOwnerBeginsAtItsTakeover(t *testing.T) {
	took := time.Now()
	group := Group{Name: "default", Last: state.Move{To: "lb2", At: took}}
	times := ownTimes{down: took.Add(-time.Hour), lag: 2 * outagePoll}
	for _, c := range []struct {
		owner       string
		found, want time.Duration
	}{{"lb2", outagePoll, 0}, {"lb2", time.Second, time.Second}, {"lb1", outagePoll, outagePoll}} {
		if got := times.beginning(took.Add(c.found), c.owner, group).Sub(took); got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
