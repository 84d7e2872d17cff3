package hook

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

func TestInstanceStateFollowsOwnershipAndFaults(t *testing.T) {
	faults := []string{"script chk failed"}
	for name, c := range map[string]struct {
		facts Facts
		want  State
	}{
		"nothing is known yet":                         {Facts{}, Unknown},
		"ready, and another node owns":                 {Facts{Ready: true}, Backup},
		"a fault":                                      {Facts{Ready: true, Faults: faults}, Fault},
		"a fault before all checks have reported":      {Facts{Faults: faults}, Fault},
		"owns, and is about to say so":                 {Facts{Ready: true, Owns: true}, Unknown},
		"owns":                                         {Facts{Ready: true, Owns: true, Announced: true}, Master},
		"owns in spite of a fault, as nobody else may": {Facts{Owns: true, Announced: true, Faults: faults}, Master},
	} {
		if got := StateOf(c.facts); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestSyncGroupStateFollowsItsMembers(t *testing.T) {
	for states, want := range map[string]State{
		"MASTER MASTER": Master, "MASTER BACKUP": Backup, "MASTER FAULT": Fault, "BACKUP FAULT": Fault, "BACKUP BACKUP": Backup,
		"MASTER ?": Unknown, "? ?": Unknown,
	} {
		var instances []Present
		for i, s := range strings.Fields(states) {
			instances = append(instances, Present{Subject: Subject{Instance, fmt.Sprint(i)}, State: State(strings.Trim(s, "?")), Ownership: Ownership{Term: uint64(i + 7)}})
		}
		instances = append(instances, Present{Subject: Subject{Instance, "other"}, State: Fault, Ownership: Ownership{Term: 99}})
		got := groups(instances, []*config.SyncGroup{{Name: "G", Members: []string{"0", "1"}}})
		if len(got) != 1 || got[0].State != want || got[0].Ownership.Term != 8 || got[0].Subject != (Subject{Group, "G"}) {
			t.Errorf("%s: %+v, want %s", states, got, want)
		}
	}
}

// The lines are those of keepalived 2.2.7, as it writes them.
func TestTransitionsGiveKeepalivedsFIFOLines(t *testing.T) {
	told := config.Hooks{Priorities: true}
	at := func(s State, priority int, change ...func(*Present)) Present {
		p := Present{Subject: Subject{Instance, "VI_1"}, State: s, Priority: priority, Hooks: told}
		for _, c := range change {
			c(&p)
		}
		return p
	}
	term := func(n uint64) func(*Present) { return func(p *Present) { p.Ownership.Term = n } }
	lower := func(n uint64) func(*Present) { return func(p *Present) { p.Lower = n } }
	quiet := func(p *Present) { p.Hooks.Priorities = false }
	for name, c := range map[string]struct {
		old, now Present
		want     string
	}{
		"start":                     {Present{}, at(Backup, 100), `INSTANCE "VI_1" BACKUP 100`},
		"take-over":                 {at(Backup, 100), at(Master, 100, term(2)), `INSTANCE "VI_1" MASTER 100`},
		"nothing":                   {at(Master, 100, term(2)), at(Master, 100, term(2)), ""},
		"not known for a moment":    {at(Backup, 100), at(Unknown, 100), ""},
		"a loss that was not seen":  {at(Master, 100, term(2)), at(Master, 100, term(4)), `INSTANCE "VI_1" MASTER 100`},
		"others' terms":             {at(Backup, 100, term(2)), at(Backup, 100, term(4)), ""},
		"priority of a master":      {at(Master, 100), at(Master, 80), `INSTANCE "VI_1" MASTER_PRIORITY 80`},
		"priority of a backup":      {at(Backup, 80), at(Backup, 100), `INSTANCE "VI_1" BACKUP_PRIORITY 100`},
		"priority in fault":         {at(Fault, 80), at(Fault, 100), ""},
		"priority that is not told": {at(Master, 100, quiet), at(Master, 80, quiet), ""},
		"a lower master":            {at(Master, 100), at(Master, 100, lower(3)), `INSTANCE "VI_1" MASTER_RX_LOWER_PRI 100`},
		"stop":                      {at(Master, 100), at(Stop, 100), `INSTANCE "VI_1" STOP 100`},
		"deleted":                   {at(Master, 100), at(Deleted, 100), `INSTANCE "VI_1" DELETED 100`},
		"a group": {
			Present{Subject: Subject{Group, "VG"}, State: Backup}, Present{Subject: Subject{Group, "VG"}, State: Master}, `GROUP "VG" MASTER 0`,
		},
	} {
		var got []string
		for _, e := range between(c.old, c.now) {
			got = append(got, e.Line())
		}
		want := c.want
		if want != "" {
			want += "\n"
		}
		if strings.Join(got, "") != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}

func TestHooksDueForEachTransition(t *testing.T) {
	hook := func(keyword string, argv ...string) *config.Hook {
		return &config.Hook{Keyword: keyword, Argv: append([]string{"/" + keyword}, argv...)}
	}
	all := config.Hooks{
		Master: hook("notify_master"), Backup: hook("notify_backup"), Fault: hook("notify_fault"), Stop: hook("notify_stop"),
		Deleted: hook("notify_deleted"), LowerPriority: hook("notify_master_rx_lower_pri"), Any: hook("notify", "x"),
	}
	at := func(s State, term uint64) Present {
		return Present{Subject: Subject{Instance, "VI_1"}, State: s, Ownership: Ownership{Term: term}, Priority: 103, Hooks: all}
	}
	// of is what has been done once all that was due in these states has run.
	of := func(states ...Present) (d done) {
		for _, now := range states {
			for _, c := range due(d, now) {
				d = d.after(now, c)
			}
		}
		return d
	}
	changed, lower, less := at(Master, 2), at(Master, 2), at(Backup, 2)
	changed.Hooks.Master = hook("notify_master", "another")
	lower.Lower = 1
	less.Hooks = config.Hooks{Any: all.Any}
	for name, c := range map[string]struct {
		done done
		now  Present
		want string
	}{
		"nothing is known":                 {done{}, at(Unknown, 0), ""},
		"backup":                           {done{}, at(Backup, 0), "/notify_backup, /notify x INSTANCE VI_1 BACKUP 103"},
		"fault":                            {of(at(Backup, 0)), at(Fault, 0), "/notify_fault, /notify x INSTANCE VI_1 FAULT 103"},
		"master":                           {of(at(Backup, 0)), at(Master, 2), "/notify_master, /notify x INSTANCE VI_1 MASTER 103"},
		"has run":                          {of(at(Master, 2)), at(Master, 2), ""},
		"one of two has run":               {done{state: Master, owned: Ownership{Term: 2}, keys: of(at(Master, 2)).keys[:1]}, at(Master, 2), "/notify x INSTANCE VI_1 MASTER 103"},
		"another node may have owned":      {of(at(Master, 2)), at(Master, 4), "/notify_master, /notify x INSTANCE VI_1 MASTER 103"},
		"other nodes' terms":               {of(at(Backup, 2)), at(Backup, 4), ""},
		"a reload has changed one":         {of(at(Master, 2)), changed, "/notify_master another"},
		"a lower master":                   {of(at(Master, 2)), lower, "/notify_master_rx_lower_pri"},
		"a lower master, told":             {of(at(Master, 2), lower), lower, ""},
		"a lower master before the others": {of(at(Backup, 1)), lower, "/notify_master, /notify x INSTANCE VI_1 MASTER 103"},
		"stop":                             {of(at(Master, 2)), at(Stop, 2), "/notify_stop, /notify x INSTANCE VI_1 STOP 103"},
		"deleted":                          {of(at(Master, 2)), at(Deleted, 2), "/notify_deleted, /notify x INSTANCE VI_1 DELETED 103"},
		"only notify":                      {done{}, less, "/notify x INSTANCE VI_1 BACKUP 103"},
	} {
		var got []string
		for _, c := range due(c.done, c.now) {
			got = append(got, strings.Join(append(c.hook.Argv, c.words...), " "))
		}
		if s := strings.Join(got, ", "); s != c.want {
			t.Errorf("%s: %q, want %q", name, s, c.want)
		}
	}
	if d := of(at(Master, 2)); !reflect.DeepEqual(d.in(at(Master, 2)), d) {
		t.Error("what has been done is forgotten")
	}
}
