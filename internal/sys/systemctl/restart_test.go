package systemctl

import (
	"os"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestServiceIsFoundInBothKindsOfControlGroups(t *testing.T) {
	for _, cgroups := range []string{"0::/system.slice/raftvip.service\n", "3:cpu:/\n1:name=systemd:/system.slice/raftvip.service\n"} {
		dir := t.TempDir()
		testutil.Must(t, os.Mkdir(dir+"/1", 0o700))
		testutil.WriteFile(t, dir+"/1/cgroup", cgroups, 0o600)
		if got := ServiceOf(Processes(dir)[0]); got != "raftvip.service" {
			t.Errorf("the service in %q is %q", cgroups, got)
		}
	}
}

func TestOnlyStopsOfEarlierUnitsFollowThisOne(t *testing.T) {
	jobs := parseJobs("12 raftvip.service restart running\n13 web.service restart waiting\n14 db.service  start   waiting\n15 cron.service stop running\n")
	if got := stopsAmong(jobs, []string{"web.service", "db.service"}); !slices.Equal(got, []string{"web.service"}) {
		t.Errorf("%v stop next, among %v", got, jobs)
	}
}

func TestRestartIsReadFromTheJobsAndTheUnit(t *testing.T) {
	jobs := parseJobs("12 raftvip.service restart running\n13 web.service start waiting\n14 db.service start running\n15 multi-user.target start waiting\n")
	const unit = `ExecMainStartTimestampMonotonic=9500000
ExecStopPost={ path=/usr/sbin/raftvip ; argv[]=/usr/sbin/raftvip cleanup ; ignore_errors=no ; pid=0 }
ExecStopPost={ path=/bin/sh ; argv[]=/bin/sh -c a ; b ; ignore_errors=no ; pid=0 }
Before=web.service multi-user.target
After=db.service
InactiveExitTimestampMonotonic=3500000
`
	want := Restart{Waiting: []string{"web.service"}, StopCommands: []string{"/usr/sbin/raftvip cleanup", "/bin/sh -c a ; b"}}
	if got := restartOf(jobs, unit, nil); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	want.StartDelay = 6 * time.Second
	if got := restartOf(jobs, unit+"ExecStartPre={ path=/bin/sleep ; argv[]=/bin/sleep 6 ; ignore_errors=no ; pid=0 }", nil); !reflect.DeepEqual(got, want) {
		t.Errorf("with ExecStartPre=, got %+v, want %+v", got, want)
	}
}

func TestCallerOfARestartIsFoundByEachNameOfTheUnit(t *testing.T) {
	for line, want := range map[string][]string{
		"systemctl restart keepalived":                     {"cron.service"},
		"/bin/systemctl try-restart web raftvip.service":   {"cron.service"},
		"systemctl restart web":                            nil,
		"systemctl is-active keepalived":                   nil,
		"logger about to run systemctl restart keepalived": nil,
	} {
		dir, argv := t.TempDir(), strings.Fields(line)
		testutil.Must(t, os.Mkdir(dir+"/1", 0o700))
		testutil.WriteFile(t, dir+"/1/comm", path.Base(argv[0])+"\n", 0o600)
		testutil.WriteFile(t, dir+"/1/cmdline", strings.Join(argv, "\x00")+"\x00", 0o600)
		testutil.WriteFile(t, dir+"/1/cgroup", "0::/system.slice/cron.service\n", 0o600)
		if got := restartOf(nil, "Names=raftvip.service keepalived.service\n", Processes(dir)).Callers; !slices.Equal(got, want) {
			t.Errorf("with the process %q, Callers = %q, want %q", line, got, want)
		}
	}
}
