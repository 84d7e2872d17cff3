package service

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

// shown parses properties of systemctl show that are separated by blanks, and the lines of list-jobs.
func shown(properties, jobs string) Unit {
	u, job, _ := parseUnit(strings.ReplaceAll(properties, " ", "\n"))
	if job != "" {
		u.Job, u.Shutdown = parseJobs(jobs, job)
	}
	return u
}

func TestCauseFollowsFromSystemd(t *testing.T) {
	const started, starting = " InactiveExitTimestampMonotonic=5 ActiveEnterTimestampMonotonic=6", " InactiveExitTimestampMonotonic=7 ActiveEnterTimestampMonotonic=6"
	for _, tt := range []struct {
		properties, jobs string
		want             api.ServiceCause
	}{
		{"ActiveState=active Result=success Job=", "", ""},
		{"ActiveState=active Job=0", "", ""},
		{"ActiveState=active Job=7", "7 haproxy.service stop waiting", api.ServiceStopped},
		{"ActiveState=active Job=7", "8 raftvip-track@haproxy.service stop running\n7 haproxy.service restart waiting", api.ServiceRestarted},
		{"ActiveState=active Job=7", "7 haproxy.service stop waiting\n3 shutdown.target start waiting", api.ServiceShutDown},
		{"ActiveState=activating Result=signal Job=7", "7 haproxy.service restart waiting", api.ServiceCrashed},
		{"ActiveState=activating SubState=start Result=success", "", api.ServiceStarting},
		{"LoadState=not-found ActiveState=inactive", "", api.ServiceAbsent},
		{"ActiveState=failed Result=timeout" + started, "", api.ServiceEnded},
		{"ActiveState=deactivating Result=success" + started, "", api.ServiceEnded},
		{"ActiveState=deactivating Result=timeout Job=7" + started, "7 nginx.service stop running", api.ServiceStopped},
		{"ActiveState=deactivating Result=timeout Job=7" + started, "7 nginx.service restart running", api.ServiceRestarted},
		{"ActiveState=failed Result=timeout" + starting, "", api.ServiceCrashed},
		{"ActiveState=failed Result=watchdog" + started, "", api.ServiceCrashed},
		{"ActiveState=inactive Result=exec-condition", "", api.ServiceStopped},
	} {
		if got := shown(tt.properties, tt.jobs).cause(); got != tt.want {
			t.Errorf("%s with %q: %q, want %q", tt.properties, tt.jobs, got, tt.want)
		}
	}
}

func TestUnitsThatCannotBeTrustedAreNamed(t *testing.T) {
	for _, tt := range []struct{ name, properties, want string }{
		{"haproxy", "Type=notify", ""},
		{"haproxy", "Type=notify ActiveState=failed", "is down on lb1"},
		{"isc-dhcp-server", "Type=forking RemainAfterExit=yes", "RemainAfterExit"},
		{"postfix", "Type=oneshot Wants=postfix@-.service", "run: raftvip service track postfix@-"},
		{"postgresql", `RemainAfterExit=yes Wants="postgresql@15-a\\x2db.service"`, `it only starts postgresql@15-a\x2db, and`},
		{"postgresql", `RemainAfterExit=yes Wants="postgresql@15-a\\x2db.service"`, `cannot track postgresql@15-a\x2db, so check its port instead: raftvip set --check`},
		{"a-b", `Type=notify TriggeredBy="a\\x2db.socket" UnitFileState=disabled`, `a\x2db.socket starts it on demand`},
		{"script", "Type=oneshot Wants=raftvip-track@script.service", "track the unit of the server itself"},
		{"web", "Type=notify Wants=web@1.service", ""},
		{"web", "Type=notify RestartMode=direct", "RestartMode"},
		{"ssh", "Type=notify TriggeredBy=ssh.socket UnitFileState=disabled", "enable the service itself"},
		{"ssh", "Type=notify TriggeredBy=ssh.socket UnitFileState=enabled", ""},
		{"docker", "Type=notify", "container dies"},
		{"web", "Type=notify ExecStart=podman--sdnotify=conmon", "Notify=healthy"},
		{"pihole-FTL", "Type=simple", "before it accepts"},
	} {
		got := strings.Join(shown("ActiveState=active "+tt.properties, "").Warnings(tt.name, "lb1"), "\n")
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("%s with %s: %q, want %q", tt.name, tt.properties, got, tt.want)
		}
	}
}

func TestAnswerCountsOnlyForItsMarker(t *testing.T) {
	first, second := time.Unix(1, 0), time.Unix(2, 0)
	s := tracked{marker: first}
	for _, step := range []struct {
		what, properties string
		marker           time.Time
		runs             bool
	}{
		{"a script without a daemon", "ActiveState=active SubState=exited", first, true},
		{"its daemon runs", "ActiveState=active SubState=running", first, true},
		{"its daemon has died", "ActiveState=active SubState=exited", first, false},
		{"it has started since the question", "ActiveState=failed", second, true},
	} {
		s.see(step.marker, time.Now())
		s.hear(shown(step.properties, ""), first)
		if s.runs() != step.runs {
			t.Errorf("%s: runs is %t", step.what, s.runs())
		}
	}
}

func TestOnlyAQuickRestartIsAwaited(t *testing.T) {
	const pending, autoRestart = "ActiveState=active Job=7", "ActiveState=activating SubState=auto-restart Result=signal"
	for _, tt := range []struct {
		what, properties, jobs string
		ran, down              time.Duration
		want                   bool
	}{
		{"a restart", pending, "7 web.service restart waiting", time.Second, 0, true},
		{"a slow restart", pending, "7 web.service restart waiting", time.Hour, restartWithin, false},
		{"a stop", pending, "7 web.service stop waiting", time.Hour, 0, false},
		{"a crash with Restart=", autoRestart, "", time.Hour, 0, true},
		{"a crash loop", autoRestart, "", time.Second, 0, false},
		{"a crash without Restart=", "ActiveState=failed Result=signal", "", time.Hour, 0, false},
	} {
		now := time.Now()
		s := tracked{marker: now.Add(-tt.ran), setUp: true}
		s.see(time.Time{}, now)
		s.hear(shown(tt.properties, tt.jobs), time.Time{})
		s.judge(now)
		if s.returnsSoon(now.Add(tt.down)) != tt.want {
			t.Errorf("%s: returnsSoon is %t", tt.what, !tt.want)
		}
	}
}

// On a busy machine, systemd restarts a service and forgets its result before it is asked.
func TestCrashIsNamedAfterItsRestart(t *testing.T) {
	first, second := time.Unix(1, 0), time.Unix(60, 0)
	for _, tt := range []struct {
		properties string
		marker     time.Time
		want       api.ServiceCause
	}{
		{"ActiveState=activating SubState=start NRestarts=3", time.Time{}, api.ServiceCrashed},
		{"ActiveState=active NRestarts=3", time.Time{}, api.ServiceCrashed},
		{"ActiveState=active NRestarts=3", second, api.ServiceCrashed},
		{"ActiveState=activating SubState=start NRestarts=0", time.Time{}, api.ServiceStarting},
		{"ActiveState=inactive NRestarts=2", time.Time{}, api.ServiceStopped},
	} {
		s := tracked{setUp: true, marker: first}
		s.hear(shown("ActiveState=active NRestarts=2", ""), first)
		s.judge(first)
		if s.shown.Cause != "" {
			t.Errorf("restarts before the first answer count as %q", s.shown.Cause)
		}
		s.see(time.Time{}, second)
		s.judge(second)
		s.see(tt.marker, second)
		s.hear(shown("Result=success "+tt.properties, ""), tt.marker)
		s.judge(second)
		if s.shown.Cause != tt.want {
			t.Errorf("%s: %q, want %q", tt.properties, s.shown.Cause, tt.want)
		}
	}
}
