package state

import (
	"slices"
	"testing"
)

func TestDrainInOneGroup(t *testing.T) {
	lb1 := NodeRecord{ID: "lb1-00000001", Name: "lb1"}
	s := New()
	s.ClusterID, s.Level, s.Nodes[lb1.ID] = "c", BaseLevel, lb1
	s.Groups = map[string]GroupRecord{"g1.1": {Name: "web"}, "g1.2": {Name: "db"}}
	drain := func(group string, on bool) Command {
		return Command{Drain: &DrainCommand{NodeID: lb1.ID, Group: group, Drained: on}}
	}
	for i, step := range []struct {
		command Command
		refused bool
		want    []string
	}{
		{drain("web", true), false, []string{"web"}},
		{drain("web", true), false, []string{"web"}},
		{drain("mail", true), true, []string{"web"}},
		{drain("db", true), false, []string{"web", "db"}},
		{drain("web", false), false, []string{"db"}},
		{drain("", true), false, nil},
		{drain("db", false), true, nil},
		{drain("", false), false, nil},
		{drain("db", true), false, []string{"db"}},
		{Command{RemoveNode: &lb1.ID}, false, nil},
	} {
		before := s.hash()
		next, err := s.Apply(step.command, uint64(i+1))
		if (err != nil) != step.refused || s.hash() != before {
			t.Fatalf("step %d: %v, or the older state has changed", i, err)
		}
		if err == nil {
			s = next
		}
		if got := s.DrainedIn(lb1); !slices.Equal(got, step.want) || s.Drained(lb1, "g1.2") != slices.Contains(got, "db") {
			t.Errorf("step %d: drained in %v, want %v", i, got, step.want)
		}
	}
}
