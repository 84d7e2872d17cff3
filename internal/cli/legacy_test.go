package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

func TestConfigTestFollowsOnlyTheOperatorsLinks(t *testing.T) {
	linkIn := func(mode os.FileMode, target string) string {
		dir := t.TempDir()
		testutil.Must(t, os.Chmod(dir, mode))
		testutil.Must(t, os.Symlink(target, dir+"/link"))
		return dir + "/link"
	}
	r, w, err := os.Pipe()
	testutil.Must(t, err)
	defer r.Close()
	defer w.Close()
	pipe, file := fmt.Sprint("/dev/fd/", w.Fd()), filepath.Join(t.TempDir(), "result")
	conf := testutil.WriteFile(t, filepath.Join(t.TempDir(), "raftvip.conf"), "raft {\n}\n", 0o600)
	for name, c := range map[string]struct {
		path              string
		code              int
		overwritesTheFile bool
	}{
		"own link":             {linkIn(0o755, file), exitOK, true},
		"pipe":                 {pipe, exitOK, false},
		"own link to a pipe":   {linkIn(0o755, pipe), exitOK, false},
		"shared directory":     {linkIn(0o775, file), exitError, false},
		"own link to a shared": {linkIn(0o755, linkIn(0o777, file)), exitError, false},
	} {
		testutil.WriteFile(t, file, "kept", 0o600)
		var out strings.Builder
		code := RunOn(nil, []string{"--config-test=" + c.path, "--config", conf}, &out, &out)
		content, err := os.ReadFile(file)
		testutil.Must(t, err)
		if code != c.code || (string(content) != "kept") != c.overwritesTheFile {
			t.Errorf("%s: exit code %d, and the file has %q: %s", name, code, content, &out)
		}
	}
}

func TestExitCodesOfConfigTestAndStrict(t *testing.T) {
	instance := func(line string) string {
		return "vrrp_instance V {\ninterface lo\nvirtual_router_id 1\nvirtual_ipaddress { 10.0.0.1 }\n" + line + "\n}\n"
	}
	for name, c := range map[string]struct {
		file                string
		test, check, strict int
	}{
		"clean":                  {instance(""), 0, 0, 0},
		"a note":                 {instance("advert_int 1"), 0, 0, 0},
		"a misspelt hook":        {instance("notify_mastr /bin/true"), 5, 0, 1},
		"an unknown block":       {instance("") + "frobnicate {\n}\n", 5, 0, 1},
		"a misplaced keyword":    {instance("router_id a"), 5, 0, 1},
		"a misspelt LVS keyword": {instance("") + "global_defs {\nlvs_flsh\n}\n", 5, 0, 1},
		"an ignored keyword":     {instance("") + "global_defs {\nenable_traps\nlvs_id a\nplugin_dir /a\n}\n", 0, 0, 1},
		"another warning":        {instance("state SLAVE"), 0, 0, 1},
		"a cluster of one":       {instance("") + "raft {\npeers 10.0.0.9\nsecret_file SECRET\n}\n", 0, 0, 1},
		"an error":               {instance("priority 300\nnotify_mastr /bin/true"), 4, 1, 1},
		"a misspelt priority":    {instance("priorty 100"), 4, 1, 1},
	} {
		dir := t.TempDir()
		secret := testutil.WriteFile(t, filepath.Join(dir, "secret"), pki.NewSecret().Text(), 0o600)
		path := testutil.WriteFile(t, filepath.Join(dir, "raftvip.conf"), strings.Replace(c.file, "SECRET", secret, 1), 0o600)
		for command, want := range map[string]int{"-t": c.test, "check-config": c.check, "check-config --strict": c.strict, "check-config --strict --json": c.strict} {
			var out strings.Builder
			if code := RunOn(nil, append(strings.Fields(command), "--config", path, "--socket", filepath.Join(dir, "s")), &out, &out); code != want {
				t.Errorf("%s with %s: exit code %d, want %d: %s", command, name, code, want, &out)
			}
		}
	}
}
