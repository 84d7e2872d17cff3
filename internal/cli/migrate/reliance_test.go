package migrate

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

func TestCommandsThatNeedKeepalivedAreFound(t *testing.T) {
	for line, want := range map[string]reliance{
		"pgrep -x nginx || systemctl start nginx || systemctl stop keepalived": {"systemctl stop keepalived", true, false},

		"sudo /bin/systemctl stop keepalived.service; exit": {"systemctl stop keepalived.service", true, false},
		"[ $# = 0 ] && service keepalived stop >/dev/null":  {"service keepalived stop", true, false},
		"/etc/init.d/keepalived stop":                       {"/init.d/keepalived stop", true, false},
		"kill $(cat /run/keepalived.pid)":                   {"kill $(cat /run/keepalived.pid)", true, false},
		"systemctl is-active keepalived":                    {"systemctl is-active keepalived", false, false},
		"killall -9 'keepalived'":                           {"killall -9 'keepalived'", true, true},
		"ps ax | grep keepalived | xargs kill":              {"ps ax | grep keepalived", true, true},
		"pidof keepalived":                                  {"pidof keepalived", false, true},
		"ps ax | grep nginx | grep -v keepalived | wc -l":   {},
		"ps ax | grep -v grep | grep keepalived":            {"ps ax | grep -v grep | grep keepalived", false, true},
		"killall -0 keepalived":                             {"killall -0 keepalived", false, true},
		"exit 1 # systemctl stop keepalived":                {},
		"systemctl restart nginx >>/var/log/keepalived.log": {},
		"systemctl stop nginx; logger -t keepalived down":   {},
		"systemctl restart keepalived-exporter":             {},
		"echo service is down, so keepalived will stop":     {},
	} {
		if got := append(reliancesIn(line), reliance{})[0]; got != want {
			t.Errorf("%s: got %+v, want %+v", line, got, want)
		}
	}
}

func TestScriptThatStopsKeepalivedNeedsTheNameOrConsent(t *testing.T) {
	const byUnit = "systemctl stop keepalived"
	for name, c := range map[string]struct {
		file, command string
		nameHelps     bool
	}{
		"check":      {alive("/bin/sh SCRIPT") + tracksAlive, byUnit, true},
		"by process": {alive("/bin/sh SCRIPT") + tracksAlive, "killall keepalived", false},
		"hook":       {strings.Replace(instance, "lo\n", "lo\nnotify_master \"/bin/sh SCRIPT\"\n", 1), byUnit, true},
		"LVS":        {instance + strings.Replace(virtualServer, "}", "quorum_down \"/bin/sh SCRIPT\"\n}", 1), byUnit, false},
	} {
		onBackupInPlace(t, name, "", func(t *testing.T, h *fakeHost) {
			h.write("/script", "start-application || "+c.command+"\n")
			h.write(oldFile, strings.Replace(c.file, "SCRIPT", h.Path("/script"), 1))
			testutil.Must(t, h.run(Options{DryRun: true}))
			wantText(t, h.talk.String(), "would not fail over", c.command)
			wantError(t, h.run(Options{}), c.command, "--force")
			h.wantSteps()

			if err := h.run(Options{KeepName: true}); (err == nil) != c.nameHelps {
				t.Fatalf("with --keep-name: %v", err)
			}
			testutil.Must(t, h.run(Options{Force: true}))
			if h.invited().Force == c.nameHelps {
				t.Errorf("the line for the next machine is wrong:\n%s", &h.out)
			}
		})
	}
}

func TestCheckThatLooksForKeepalivedIsNamedAsFailing(t *testing.T) {
	file := alive("/bin/sh -c 'killall -0 keepalived'") + tracksAlive
	onBackup(t, "keepalived ends", file, func(t *testing.T, h *fakeHost) {
		wantError(t, h.run(Options{}), "fails on every machine", "remove that command")
	})
	onBackup(t, "keepalived stays for LVS", file+virtualServer, func(t *testing.T, h *fakeHost) {
		testutil.Must(t, h.run(Options{}))
	})
}

func TestKeepNameSilencesTheWarningOnlyForTheService(t *testing.T) {
	for command, warns := range map[string]bool{"systemctl stop keepalived": false, "systemctl stop keepalived; pkill keepalived": true} {
		onBackup(t, command, alive("/bin/sh -c '"+command+"'")+tracksAlive, func(t *testing.T, h *fakeHost) {
			testutil.Must(t, h.run(Options{DryRun: true, KeepName: true}))
			if strings.Contains(h.talk.String(), "acts on keepalived") != warns {
				t.Errorf("migrate says:\n%s", &h.talk)
			}
		})
	}
}
