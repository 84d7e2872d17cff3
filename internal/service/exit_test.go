package service

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestKernelIsTrustedOnlyWhereSystemdWillAgree(t *testing.T) {
	const reload = ",ExecReload={ path=/bin/x ; argv[]=/bin/x }"
	for properties, want := range map[string]bool{
		"Type=simple":                          true,
		"Type=notify" + reload + reload:        true,
		"Type=forking" + reload:                true,
		"ActiveState=reloading":                true,
		"Type=forking" + reload + reload:       false,
		"PIDFile=/run/x.pid" + reload + reload: false,
		"NotifyAccess=all" + reload + reload:   false,
		"RemainAfterExit=yes":                  false,
		"Type=oneshot":                         false,
		"RestartMode=direct":                   false,
		"TriggeredBy=x.socket":                 false,
		"MainPID=0":                            false,
		"ActiveState=activating":               false,
	} {
		u, _, _ := parseUnit(strings.ReplaceAll("ActiveState=active,MainPID=7,"+properties, ",", "\n"))
		if u.endsWithItsProcesses() {
			t.Errorf("%s: trusted without a cgroup", properties)
		}
		if u.Cgroups = []Cgroup{{}}; u.endsWithItsProcesses() != want {
			t.Errorf("%s: want %v", properties, want)
		}
	}
}

func TestExitOnlyAnticipatesTheRemovalOfItsMarker(t *testing.T) {
	var none time.Time
	now, up := time.Now(), Unit{ActiveState: "active"}
	marker := now.Add(-time.Minute)
	type step func(*tracked)
	exits := func(e Exit) step { return func(s *tracked) { s.exit(e, marker, now) } }
	sees := func(m time.Time) step { return func(s *tracked) { s.see(m, now) } }
	hears := func(u Unit, under time.Time) step { return func(s *tracked) { s.hear(u, under); s.overruleExit(now) } }
	crash := exits(ExitOfAll)
	for name, c := range map[string]struct {
		steps []step
		// awaited is set if a slow move waits for the restart.
		down, awaited bool
	}{
		"the marker is still there":  {[]step{crash, sees(marker)}, true, true},
		"the marker goes":            {[]step{crash, sees(none)}, true, true},
		"systemd restarts it":        {[]step{crash, hears(Unit{ActiveState: "activating", SubState: "auto-restart"}, none)}, true, true},
		"systemd gives up":           {[]step{crash, hears(Unit{ActiveState: "failed", Result: "signal"}, none)}, true, false},
		"an answer from before":      {[]step{crash, hears(up, marker), sees(marker)}, true, true},
		"systemd contradicts":        {steps: []step{crash, hears(up, none), sees(marker)}},
		"it starts again":            {steps: []step{crash, sees(now)}},
		"a report after a new start": {steps: []step{sees(now), crash}},
		"a binary upgrade":           {steps: []step{exits(ExitOfMain)}},
	} {
		s := &tracked{marker: marker, setUp: true, askAt: now.Add(askRarely)}
		for _, do := range append([]step{hears(up, marker)}, c.steps...) {
			before := *s
			do(s)
			s.judge(now)
			checkInvariants(t, before, *s)
		}
		if down := s.shown.State == api.ServiceDown; down != c.down || s.returnsSoon(now) != c.awaited || s.askAt.Sub(now) != askSoon {
			t.Errorf("%s: %s, awaited %v, next question in %v", name, s.shown.State, s.returnsSoon(now), s.askAt.Sub(now))
		}
	}
}
