package inplace

import (
	"cmp"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestPreparation(t *testing.T) {
	const began, short, version = time.Hour, 300 * time.Millisecond, 7
	for name, c := range map[string]struct {
		member func(*Member)
		facts  Facts
		// after is when the preparation ends, and why is its error, or "" if it is ready.
		after  time.Duration
		why    string
		raises bool
	}{
		"a long lease":          {facts: Facts{Promise: Timeout, Counted: Timeout}, after: time.Second, raises: true},
		"no long lease":         {facts: Facts{Promise: Timeout}, after: Longest + time.Second, why: "have not granted", raises: true},
		"a hook":                {facts: Facts{Busy: "a hook"}, after: Patience + time.Second, why: "a hook"},
		"a stand-in's lease":    {facts: Facts{Busy: "stands in", Promise: Timeout}, after: Patience + Timeout + time.Second, why: "stands in"},
		"a member is down":      {member: func(m *Member) { m.Replied = began - 1 }, after: Patience + time.Second, why: "lb2 does not respond"},
		"a member has halted":   {member: func(m *Member) { m.Applied-- }, after: Patience + time.Second, why: "does not apply"},
		"a member cannot write": {member: func(m *Member) { m.CannotWrite = true }, after: Patience + time.Second, why: "cannot write"},
		"a member is stopping":  {member: func(m *Member) { m.Stopping = true }, after: Patience + time.Second, why: "is stopping"},
		"a member restarts too": {
			member: func(m *Member) { m.Restarting = true }, facts: Facts{Promise: Timeout, Counted: Timeout},
			after: Longest + time.Second, why: "have not granted", raises: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			p, now, ready, why := Prepare(began, version), began-time.Second, false, ""
			for !ready && why == "" {
				now += time.Second
				m := Member{Name: "lb2", Replied: now, Reported: now, Applied: version}
				if c.member != nil {
					c.member(&m)
				}
				var err error
				if p, ready, err = p.Step(now, Facts{c.facts.Busy, []Member{m}, cmp.Or(c.facts.Promise, short), cmp.Or(c.facts.Counted, short), false}); err != nil {
					why = err.Error()
				}
			}
			if now-began != c.after || ready != (c.why == "") || !strings.Contains(why, c.why) || p.Raises != c.raises {
				t.Errorf("after %v: error %q, raises %t; want %v, %q and %t", now-began, why, p.Raises, c.after, c.why, c.raises)
			}
		})
	}
}

func TestPreparationLetsOtherLeadersRenewTheirLeases(t *testing.T) {
	const began, grows, poll = time.Hour, 6 * time.Second, 100 * time.Millisecond
	for othersLead, want := range map[bool]time.Duration{false: grows, true: grows + othersRenew} {
		p, now, ready := Prepare(began, 1), began, false
		for !ready {
			now += poll
			f := Facts{Members: []Member{{Replied: now, Reported: now, Applied: 1}}, Promise: Timeout, OthersLead: othersLead}
			if now >= began+grows {
				f.Counted = Timeout
			}
			var err error
			if p, ready, err = p.Step(now, f); err != nil {
				t.Fatal(err)
			}
		}
		if now-began != want {
			t.Errorf("other leaders %t: Step is ready after %v, want %v", othersLead, now-began, want)
		}
	}
}

func TestNoteIsTakenOnce(t *testing.T) {
	defer func(path string) { notePath = path }(notePath)
	notePath = filepath.Join(t.TempDir(), "restart.json")
	var host Systemd
	testutil.Must(t, host.Leave(Note{NodeID: "a"}))
	if n, err := host.Take(); n == nil || n.NodeID != "a" || err != nil {
		t.Errorf("the first process got %+v, %v", n, err)
	}
	if n, err := host.Take(); n != nil || err != nil {
		t.Errorf("the second process got %+v, %v", n, err)
	}
	testutil.Must(t, os.WriteFile(notePath, []byte(`{"node_id":"a"`), 0o600))
	if n, err := host.Take(); n != nil || err == nil {
		t.Errorf("half a note gave %+v, %v", n, err)
	}
	if _, err := os.Stat(notePath); err == nil {
		t.Error("half a note has stayed")
	}
}
