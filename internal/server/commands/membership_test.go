package commands

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/group"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/server/view"
	"github.com/raftvip/raftvip/internal/testutil"
)

// A removed node votes in a group until that group's leader has removed it there, too: with
// another one that is removed meanwhile the group might never have a leader again.
func TestRemovedVoterIsSilent(t *testing.T) {
	s := state.New()
	for _, name := range []string{"a", "b", "c"} {
		s.Nodes[name] = state.NodeRecord{ID: name, Name: name}
	}
	votes := map[string]cluster.Suffrage{"a": cluster.SuffrageVoter, "b": cluster.SuffrageVoter, "c": cluster.SuffrageVoter, "n": cluster.SuffrageNonvoter}
	contact := func(id string) (time.Duration, bool) { return 0, id != "a" }
	if _, ok := quorumWithout(view.Answering(s, "a", votes, contact), "b"); !ok {
		t.Error("one of three that answer cannot be removed")
	}
	delete(s.Nodes, "b")
	voters := view.Answering(s, "a", votes, contact)
	silent, ok := quorumWithout(voters, "c")
	if ok || len(silent) == 0 || silent[0] != "b" {
		t.Errorf("voters %v: removing c after b: %q, %v", voters, silent, ok)
	}
	err := noMajorityWithout(s, "c", "default", silent)
	var r *state.Refusal
	if !errors.As(err, &r) || !strings.HasPrefix(r.Hint, "try again") {
		t.Errorf("refused with %v", err)
	}
}

// fixedGroup is a group that someone leads.
type fixedGroup struct {
	view.Raft
	leader string
	silent bool
}

func (g fixedGroup) Status() group.Status                 { return group.Status{LeaderID: g.leader} }
func (g fixedGroup) Changed() <-chan struct{}             { return nil }
func (g fixedGroup) LastAck(string) (time.Duration, bool) { return time.Millisecond, !g.silent }

func TestLeaderOfAGroupIsNotRemoved(t *testing.T) {
	s, b := state.New(), state.NodeRecord{ID: "b", Name: "b"}
	for name, c := range map[string]struct {
		base, other fixedGroup
		refused     bool
	}{
		"it leads a group":              {fixedGroup{leader: "a"}, fixedGroup{leader: "b"}, true},
		"it leads nothing":              {fixedGroup{leader: "a"}, fixedGroup{leader: "a"}, false},
		"it led a group, and is silent": {fixedGroup{leader: "a", silent: true}, fixedGroup{leader: "b"}, false},
	} {
		groups := []view.Group{{ID: state.DefaultGroup, Raft: c.base}, {ID: "g1.1", Name: "web", Raft: c.other}}
		mem := &Members{View: view.New(view.Sources{Groups: func() []view.Group { return groups }})}
		var r *state.Refusal
		if err := mem.refuseLeader(s, b); errors.As(err, &r) != c.refused || c.refused && !strings.Contains(r.Hint, "-g web") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestWhenAnElectionCountsAsInProgress(t *testing.T) {
	for name, c := range map[string]struct {
		g    group.Status
		want bool
	}{
		"it leads":                       {group.Status{Leading: true, LeaderID: "a"}, false},
		"it hears the leader":            {group.Status{LeaderID: "b", Heard: 400 * time.Millisecond}, false},
		"it names one that is not heard": {group.Status{LeaderID: "b", Heard: 600 * time.Millisecond}, true},
		"it knows of none":               {group.Status{}, true},
	} {
		if got := electing(c.g, time.Second); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

func TestQuorumAfterRemovingAVoter(t *testing.T) {
	for _, tt := range []struct {
		name    string
		voters  map[string]bool
		removed string
		silent  []string
		ok      bool
	}{
		{"all answer", map[string]bool{"a": true, "b": true, "c": true}, "b", nil, true},
		{"the dead one of three", map[string]bool{"a": true, "b": true, "c": false}, "c", nil, true},
		{"the other one of three: a and the dead c would be left", map[string]bool{"a": true, "b": true, "c": false}, "b", []string{"c"}, false},
		{"one of two", map[string]bool{"a": true, "b": true}, "b", nil, true},
		{"a dead one of five, another is dead", map[string]bool{"a": true, "b": true, "c": true, "d": false, "e": false}, "e", []string{"d"}, true},
		{"a live one of five, two are dead", map[string]bool{"a": true, "b": true, "c": true, "d": false, "e": false}, "b", []string{"d", "e"}, false},
		{"one that does not vote", map[string]bool{"a": true, "b": true, "c": false}, "x", []string{"c"}, true},
	} {
		silent, ok := quorumWithout(tt.voters, tt.removed)
		if ok != tt.ok || !slices.Equal(silent, tt.silent) {
			t.Errorf("%s: got %q %v, want %q %v", tt.name, silent, ok, tt.silent, tt.ok)
		}
	}
}

func TestLeaveWhoseAnswerIsLost(t *testing.T) { testutil.Synctest(t, leaveWhoseAnswerIsLost) }

func leaveWhoseAnswerIsLost(t *testing.T) {
	removed, noLeader := state.Refuse(state.CodeRemoved, "", "removed"), state.Refuse(state.CodeNoLeader, "", "no leader")
	for _, tt := range []struct {
		answers []error // the last one is repeated
		want    error
	}{
		{[]error{nil}, nil},
		{[]error{noLeader}, noLeader},
		{[]error{io.EOF, removed}, nil},
		{[]error{io.EOF, nil}, nil},
		{[]error{io.EOF, io.EOF, removed}, nil},
		{[]error{io.EOF, noLeader, removed}, nil},
		{[]error{io.EOF}, io.EOF},
		{[]error{io.EOF, noLeader}, io.EOF}, // it may have been done all the same
	} {
		asked := 0
		done, err := askToLeave(t.Context(), "lb1", SurvivalWarning(2), func() (api.Done, error) {
			asked++
			return api.Done{}, tt.answers[min(asked, len(tt.answers))-1]
		})
		if err != tt.want {
			t.Errorf("%v: %v, want %v", tt.answers, err, tt.want)
		}
		if err == nil && asked > 1 && !strings.Contains(done.Message, SurvivalWarning(2)) {
			t.Errorf("%v: the warning was lost with the answer: %q", tt.answers, done.Message)
		}
	}
}

func TestWhetherAVoterIsNeededForTheMajority(t *testing.T) {
	for _, c := range []struct {
		voters map[string]bool
		want   bool
	}{
		{map[string]bool{"a": true, "x": true}, true},
		{map[string]bool{"a": true, "b": true, "x": true}, false},
		{map[string]bool{"a": true, "b": true, "c": false, "x": true}, true},
		{map[string]bool{"a": true, "b": true, "x": false}, false},
		{map[string]bool{"a": true}, false},
	} {
		if got := neededForMajority(c.voters, "x"); got != c.want {
			t.Errorf("%v: %v", c.voters, got)
		}
	}
}
