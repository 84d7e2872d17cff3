package migrate

import (
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

const (
	siteDropIn   = unitDir + "/" + oldUnit + ".d/site.conf"
	afterProxy   = "[Unit]\nAfter=haproxy.service\n"
	hookAdvice   = "systemctl --job-mode=ignore-dependencies stop"
	secondDropIn = ownDropIns + "/after-services.conf"
)

func hooked(keyword string) string {
	return strings.Replace(instance, "lo\n", "lo\n"+keyword+" /bin/true\n", 1)
}

// pasteAll runs each printed command that writes a drop-in.
func (h *fakeHost) pasteAll() {
	for _, command := range regexp.MustCompile("mkdir -p .*").FindAllString(h.talk.String(), -1) {
		h.paste(command)
	}
}

func TestOrderingIsASecondCommandIfAHookRunsAtAStop(t *testing.T) {
	const harmless = "After=time-sync.target\nWants=haproxy.service\n"
	for name, c := range map[string]struct {
		file            string
		second, invalid bool
	}{
		"no hook":         {file: instance},
		"notify_backup":   {file: hooked("notify_backup")},
		"notify_stop":     {file: hooked("notify_stop"), second: true},
		"notify":          {file: hooked("notify"), second: true},
		"a sync group":    {file: "vrrp_sync_group G {\nnotify /bin/true\ngroup {\nV\n}\n}\n" + instance, second: true},
		"shutdown_script": {file: "global_defs {\nshutdown_script /bin/true\n}\n" + instance, second: true},
		"a FIFO's script": {file: "global_defs {\nnotify_fifo /run/fifo\nnotify_fifo_script /bin/true\n}\n" + instance, second: true},
		"an invalid file": {file: instance + "}\n", second: true, invalid: true},
	} {
		onBackup(t, name, c.file, func(t *testing.T, h *fakeHost) {
			h.write(siteDropIn, afterProxy+harmless)
			h.properties["DropInPaths"] = siteDropIn
			err := h.run(Options{DryRun: true})
			if said := h.talk.String(); (err != nil) != c.invalid || strings.Contains(said, hookAdvice) != c.second {
				t.Errorf("migrate returns %v, and says:\n%s", err, said)
			}
			h.pasteAll()
			want := [2]string{afterProxy + harmless, ""}
			if c.second {
				want = [2]string{"[Unit]\n" + harmless, afterProxy}
			}
			if got := [2]string{h.read(carriedFile), h.read(secondDropIn)}; got != want {
				t.Errorf("the commands have written %q; want %q", got, want)
			}
		})
	}
}

func TestSecondCommandKeepsItsEarlierOrderingAndEndsTheWarning(t *testing.T) {
	onBackup(t, "backup", hooked("notify"), func(t *testing.T, h *fakeHost) {
		h.properties["DropInPaths"] = siteDropIn
		for _, text := range []string{afterProxy, afterProxy + "After=srv.mount\n"} {
			h.write(siteDropIn, text)
			testutil.Must(t, h.run(Options{DryRun: true}))
			h.pasteAll()
			testutil.Must(t, h.run(Options{DryRun: true}))
			if got := h.read(secondDropIn); got != text || strings.Contains(h.talk.String(), "After=") {
				t.Errorf("the command has written %q, and migrate says:\n%s", got, &h.talk)
			}
		}
	})
}

func TestOrderingThatNeedsNoCommandStillGetsTheAdvice(t *testing.T) {
	for name, keepName := range map[string]bool{"--keep-name": true, "pasted before": false} {
		onBackup(t, name, hooked("notify"), func(t *testing.T, h *fakeHost) {
			h.write(siteDropIn, afterProxy)
			h.properties["DropInPaths"] = siteDropIn
			if !keepName {
				h.write(carriedFile, afterProxy)
			}
			testutil.Must(t, h.run(Options{DryRun: true, KeepName: keepName}))
			wantText(t, h.talk.String(), "After=haproxy.service will apply to raftvip", hookAdvice)
		})
	}
}
