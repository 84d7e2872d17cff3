package migrate

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

const (
	siteDropIn = unitDir + "/" + oldUnit + ".d/site.conf"
	afterProxy = "[Unit]\nAfter=haproxy.service\n"
	hookAdvice = "do not order raftvip after a unit that a hook stops or restarts"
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

func TestNoCommandCopiesAnOrderingIfAHookRunsAtAStop(t *testing.T) {
	const harmless = "After=time-sync.target\nWants=haproxy.service\n"
	for name, c := range map[string]struct {
		file             string
		leftOut, invalid bool
	}{
		"no hook":         {file: instance},
		"notify_backup":   {file: hooked("notify_backup")},
		"notify_stop":     {file: hooked("notify_stop"), leftOut: true},
		"notify":          {file: hooked("notify"), leftOut: true},
		"a sync group":    {file: "vrrp_sync_group G {\nnotify /bin/true\ngroup {\nV\n}\n}\n" + instance, leftOut: true},
		"shutdown_script": {file: "global_defs {\nshutdown_script /bin/true\n}\n" + instance, leftOut: true},
		"a FIFO's script": {file: "global_defs {\nnotify_fifo /run/fifo\nnotify_fifo_script /bin/true\n}\n" + instance, leftOut: true},
		"an invalid file": {file: instance + "}\n", leftOut: true, invalid: true},
	} {
		onBackup(t, name, c.file, func(t *testing.T, h *fakeHost) {
			h.write(siteDropIn, afterProxy+harmless)
			h.properties["DropInPaths"] = siteDropIn
			err := h.run(Options{DryRun: true})
			if said := h.talk.String(); (err != nil) != c.invalid || strings.Contains(said, hookAdvice) != c.leftOut {
				t.Errorf("migrate returns %v, and says:\n%s", err, said)
			}
			h.pasteAll()
			want := afterProxy + harmless
			if c.leftOut {
				want = "[Unit]\n" + harmless
			}
			written, err := filepath.Glob(h.Path(ownDropIns) + "/*")
			testutil.Must(t, err)
			if got := h.read(carriedFile); got != want || len(written) != 1 {
				t.Errorf("the commands have written %q, and the files %q; want only %q", got, written, want)
			}
		})
	}
}

func TestOrderingThatAppliesIsNamedByItsLine(t *testing.T) {
	for file, keepName := range map[string]bool{siteDropIn: true, carriedFile: false, ownDropIns + "/after-services.conf": false} {
		onBackup(t, filepath.Base(file), hooked("notify"), func(t *testing.T, h *fakeHost) {
			h.properties["DropInPaths"] = siteDropIn
			h.write(siteDropIn, afterProxy)
			h.write(file, afterProxy)
			testutil.Must(t, h.run(Options{DryRun: true, KeepName: keepName}))
			wantText(t, h.talk.String(), "After=haproxy.service will apply to raftvip", hookAdvice, "remove haproxy.service from "+file+":2 ")
		})
	}
}

func TestHookThatKillsKeepalivedGetsNoAdviceToEditIt(t *testing.T) {
	onBackup(t, "backup", strings.Replace(instance, "lo\n", "lo\nnotify_fault \"/bin/sh -c 'pkill keepalived'\"\n", 1), func(t *testing.T, h *fakeHost) {
		wantError(t, h.run(Options{KeepName: true}), "pkill keepalived", "hint: let a check move the addresses")
	})
}
