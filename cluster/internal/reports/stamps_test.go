package reports

import (
	"bytes"
	"encoding/json"
	"errors"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/transport/beat"
)

// stampedTable is the table of self at one minute. Node a leads. The reports of a, b and c have the
// stamps 1, 2 and 3, and the given age.
func stampedTable(self string, age time.Duration) *Table {
	table := newTable(func() time.Duration { return time.Minute })
	table.own.NodeID = self
	table.acceptedBy("a")
	for i, id := range []string{"a", "b", "c"} {
		table.Put(Seen{Report: Report{NodeID: id, Stamp: uint32(i + 1)}, Age: age})
	}
	return table
}

func TestUnchangedStampKeepsAReportFresh(t *testing.T) {
	unchanged := func(*Table) {}
	for name, tt := range map[string]struct {
		from, to string
		sender   func(*Table)
		fresh    string
		inStep   bool
	}{
		"the leader speaks for all":  {"a", "b", unchanged, "ac", true},
		"a follower for itself":      {"b", "a", unchanged, "b", false},
		"only to its leader":         {"b", "c", unchanged, "", false},
		"not after a failed report":  {"b", "a", func(s *Table) { s.acceptedBy("") }, "", false},
		"a deposed leader":           {"c", "b", func(s *Table) { s.acceptedBy("c") }, "c", false},
		"a report has changed":       {"a", "b", func(s *Table) { s.Put(Seen{Report: Report{NodeID: "c", Stamp: 9}}) }, "a", false},
		"an older version":           {"a", "b", func(s *Table) { s.Put(Seen{Report: Report{NodeID: "c"}}) }, "a", false},
		"a dead node stays dead":     {"a", "b", func(s *Table) { s.seen["c"] = seenAt{s.seen["c"].report, time.Second} }, "a", true},
		"the leader does not hear b": {"a", "b", func(s *Table) { s.seen["b"] = seenAt{s.seen["b"].report, time.Second} }, "ac", false},
	} {
		from, to := stampedTable(tt.from, 0), stampedTable(tt.to, Fresh)
		tt.sender(from)
		rest, err := to.cutStamps(append(from.appendStamps(nil, tt.to), "beat"...), tt.from)
		fresh := ""
		for _, r := range to.Relayed() {
			if r.Age < Fresh {
				fresh += r.NodeID
			}
		}
		if err != nil || string(rest) != "beat" || fresh != tt.fresh || to.inStep("a") != tt.inStep {
			t.Errorf("%s: fresh %q, in step %t, rest %q, error %v", name, fresh, to.inStep("a"), rest, err)
		}
	}
}

func FuzzStamps(f *testing.F) {
	f.Add(stampedTable("a", 0).appendStamps(nil, "b"))
	f.Add([]byte{2, 0, 0, 0, 1, 0, 0})
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		table := stampedTable("b", Fresh)
		if rest, err := table.cutStamps(b, "c"); err != nil && !errors.Is(err, beat.ErrFormat) || !bytes.HasSuffix(b, rest) {
			t.Errorf("rest %x, error %v", rest, err)
		}
		if age := table.Relayed()[0].Age; age != Fresh {
			t.Errorf("c has changed the age of the leader's report to %v", age)
		}
	})
}

func TestReportIsSentOnlyWhenItChanges(t *testing.T) {
	for name, tt := range map[string]struct {
		after     time.Duration
		change    func(*Report)
		outOfStep bool
		sends     bool
	}{
		"no news":            {after: 10 * time.Second},
		"just after a start": {after: time.Second, sends: true},
		"a minute later":     {after: resendEvery, sends: true},
		"no datagrams":       {after: 10 * time.Second, outOfStep: true, sends: true},
		"a check fails":      {after: 10 * time.Second, change: func(r *Report) { r.Health = json.RawMessage("1") }, sends: true},
		"the clock jumps":    {after: 10 * time.Second, change: func(r *Report) { r.Clock = r.Clock.Add(-time.Second) }, sends: true},
		"another fast sync":  {after: 10 * time.Second, change: func(r *Report) { r.Disk.Sync *= 2 }},
		"a slow sync":        {after: 10 * time.Second, change: func(r *Report) { r.Disk.Sync = store.SlowSync }, sends: true},
	} {
		var p pace
		r := Report{NodeID: "a", Clock: time.Now(), Disk: store.DiskHealth{Sync: time.Millisecond}}
		first := p.stamp(r, time.Hour)
		p.sends(time.Hour, true)
		if r.Clock = r.Clock.Add(tt.after); tt.change != nil {
			tt.change(&r)
		}
		restamped := p.stamp(r, time.Hour+tt.after) != first
		if sends := p.sends(time.Hour+tt.after, !tt.outOfStep); sends != tt.sends || restamped != (tt.sends && tt.change != nil) {
			t.Errorf("%s: sent %t, new stamp %t", name, sends, restamped)
		}
	}
}
