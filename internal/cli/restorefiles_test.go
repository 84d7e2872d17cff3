package cli

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/backup"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestRestoreFiles(t *testing.T) {
	const packaged, instance = "raft {\n}\n", "vrrp_instance A {\n virtual_ipaddress { 192.0.2.10 }\n}\n"
	for _, c := range []struct{ own, saved, want, says string }{
		{packaged, instance, instance, "is restored"},
		{"raft {\n guard nft\n}\n", instance, "raft {\n guard nft\n}\n", "NOT in force: this machine has its own"},
		{packaged, "raft {\n node_id old\n}\n" + instance, packaged, "NOT in force: its configuration sets node_id"},
	} {
		path, data := filepath.Join(t.TempDir(), "raftvip.conf"), t.TempDir()
		if err := os.WriteFile(path, []byte(c.own), 0o600); err != nil {
			t.Fatal(err)
		}
		own, _ := config.Load(path, config.Options{})
		var said strings.Builder
		b := &backup.Backup{Files: []backup.File{{Path: "../saved.conf", Content: []byte(c.saved)}}}
		_, err := restoration{out: &said, talk: &said, backup: b, own: own, path: path, dataDir: data}.run()
		got, _ := os.ReadFile(path)
		copies, _ := filepath.Glob(data + "/restored-*/saved.conf")
		if err != nil || string(got) != c.want || !strings.Contains(said.String(), c.says) || len(copies) != 1 {
			t.Errorf("%+v: %v, file %q, copies %v, said %s", c, err, got, copies, &said)
		}
	}
}

// restoreTo restores files, given as paths and contents, in a directory that stands for /etc/raftvip.
func restoreTo(t *testing.T, etc string, files ...string) (loaded *config.Config, said string) {
	t.Helper()
	b := &backup.Backup{Node: "lb1", Logs: []backup.Log{{State: new(state.State)}}}
	for f := range slices.Chunk(files, 2) {
		b.Files = append(b.Files, backup.File{Path: f[0], Content: []byte(f[1])})
	}
	path := filepath.Join(etc, "raftvip.conf")
	own, _ := config.Load(path, config.Options{})
	var text strings.Builder
	r := restoration{out: &text, talk: &text, backup: b, own: own, path: path, id: "lb4", dataDir: t.TempDir()}
	restored, err := r.run()
	testutil.Must(t, err)
	if restored != nil {
		r.warnOfGaps(restored)
	}
	loaded, diags := config.Load(path, config.Options{ConfigID: r.id})
	if loaded == nil {
		t.Fatalf("after the restore: %v", diags)
	}
	return loaded, text.String()
}

func packagedDirectory(t *testing.T) string {
	etc := t.TempDir()
	testutil.WriteFile(t, filepath.Join(etc, "raftvip.conf"), "# mine\nraft {\n}", 0o640)
	return etc
}

const savedInstance = "vrrp_instance A {\ninterface lo\nvirtual_ipaddress { 192.0.2.10 }\n}\n"

func TestRestoredIncludesWork(t *testing.T) {
	for main, restorable := range map[string]bool{
		"includem /etc/saved/conf.d/a.conf":                     true,
		`include "/etc/saved/conf.d/*.conf" # include /etc/old`: true,
		"include ../saved/conf.d/a.conf":                        true,
		"include /etc/../etc/saved/conf.d/{a,b}.conf":           true,
		"$DIR=/etc/saved\n@^lb2 include ${DIR}/conf.d/a.conf":   true,
		"$ALL=include /etc/saved/conf.d/a.conf\n$ALL":           false,
	} {
		etc := packagedDirectory(t)
		files := []string{"/etc/raftvip/migrated.conf", main + "\n",
			"/etc/saved/conf.d/a.conf", "vrrp_instance A {\ninterface lo\nvirtual_ipaddress { include /etc/saved/addresses }\n}\n",
			"/etc/saved/addresses", "192.0.2.10\n"}
		c, said := restoreTo(t, etc, files...)
		entries, _ := os.ReadDir(etc)
		if restored := len(c.Instances) == 1 && len(c.Instances[0].Addresses) == 1; restored != restorable || strings.Contains(said, "NOT in force") == restorable || len(entries) == 2 != restorable {
			t.Errorf("%q: got %d instances and the files %v, want restored: %v; it said:\n%s", main, len(c.Instances), entries, restorable, said)
		}
		if _, said := restoreTo(t, etc, files...); restorable && said != "" {
			t.Errorf("%q: a second restore said %q, want nothing", main, said)
		}
	}
}

func TestRestoreOverwritesNothing(t *testing.T) {
	etc, elsewhere := packagedDirectory(t), filepath.Join(t.TempDir(), "a.conf")
	earlier := filepath.Join(etc, "restored", "main.conf")
	testutil.Must(t, os.Mkdir(filepath.Dir(earlier), 0o700))
	testutil.WriteFile(t, earlier, "earlier", 0o600)
	testutil.WriteFile(t, elsewhere, "elsewhere", 0o600)
	c, said := restoreTo(t, etc, "/main.conf", "include "+elsewhere+"\n", elsewhere, savedInstance, "../../escaped.conf", "")
	if _, err := os.Stat(filepath.Join(etc, "../escaped.conf")); err == nil || len(c.Instances) != 1 {
		t.Errorf("got %d instances, and a file outside: %v; it said:\n%s", len(c.Instances), err == nil, said)
	}
	for path, want := range map[string]string{earlier: "earlier", elsewhere: "elsewhere", filepath.Join(etc, "raftvip.conf"): "# mine\nraft {\n}\n"} {
		if got, err := os.ReadFile(path); err != nil || !strings.HasPrefix(string(got), want) {
			t.Errorf("%s has %q, %v; want %q", path, got, err, want)
		}
	}
}

func TestRestoreNamesWhatIsMissing(t *testing.T) {
	for _, tt := range []struct {
		script, instance, names string
		staysDown               bool
	}{
		{"script /gone/check", "", "/gone/check", true},
		{"script /gone/check\nweight -5", "", "/gone/check", false},
		{`script "/bin/sh /gone/check.sh"`, "", "/gone/check.sh", true},
		{`script "timeout 2 /gone/check.sh"`, "", "/gone/check.sh", true},
		{`script "/bin/sh -c '/gone/check.sh web'"`, "", "/gone/check.sh does not", true},
		{`script "/bin/sh -c '/gone/check.sh; exit $?'"`, "", "/gone/check.sh does not", true},
		{`script "/bin/sh -c '/bin/true; exit $?'"`, "", "only while these checks pass: s", false},
		{`script "/bin/sh -c '/bin/true>/dev/null'"`, "", "only while these checks pass: s", false},
		{`script "/bin/sh -c '/bin/tru*'"`, "", "only while these checks pass: s", false},
		{`script "env A=b /bin/sh /gone/check.sh"`, "", "/gone/check.sh", true},
		{`script "/bin/sh -c 'test -e /gone/flag'"`, "", "only while these checks pass: s", false},
		{"script true", "virtual_ipaddress { 192.0.2.20 }\n}\nstatic_ipaddress {\n192.0.2.11/24 dev lo\n}\nvrrp_instance B {\ninterface lo", "192.0.2.11/24 belongs to one machine", false},
		{"script true", "notify_master /gone/hook", "/gone/hook", false},
		{"script true", `notify "sh /gone/hook.sh"`, "/gone/hook.sh", false},
		{"script true", "@lb1 priority 150", "@NAME", false},
	} {
		text := "vrrp_script s {\n" + tt.script + "\n}\n" + strings.Replace(savedInstance, "\n", "\ntrack_script { s }\n"+tt.instance+"\n", 1)
		for _, files := range [][]string{{"/a.conf", text}, {"/main.conf", "include a.conf\n", "/a.conf", text}} {
			c, said := restoreTo(t, packagedDirectory(t), files...)
			if len(c.Instances) == 0 || !strings.Contains(said, tt.names) || strings.Contains(said, "addresses of A STAY DOWN") != tt.staysDown {
				t.Errorf("%+v in %d files: got %d instances, and:\n%s", tt, len(files)/2, len(c.Instances), said)
			}
		}
	}
}

func TestRestoreNamesAMissingProcess(t *testing.T) {
	const absent = "process no-such-process\n"
	running := "process " + os.Args[0] + "\nfull_command\n"
	for block, want := range map[string]string{
		absent:                       "process p is not running",
		running + "quorum 1000":      "at least 1000 needed",
		running + "weight 0 reverse": "process p is running",
		running:                      "",
		absent + "weight -5":         "",
		absent + "weight 0 reverse":  "",
		absent + "quorum_max 0":      "",
	} {
		text := "vrrp_track_process p {\n" + block + "\n}\n" + strings.Replace(savedInstance, "\n", "\ntrack_process { p }\n", 1)
		c, said := restoreTo(t, packagedDirectory(t), "/a.conf", text)
		if staysDown := want != ""; len(c.Instances) == 0 || !strings.Contains(said, want) || strings.Contains(said, "addresses of A STAY DOWN") != staysDown {
			t.Errorf("%q: got %d instances; want %q and STAY DOWN: %t in:\n%s", block, len(c.Instances), want, staysDown, said)
		}
	}
}

func TestRestoredFileFindsTheScriptsOfItsOldDirectory(t *testing.T) {
	c, said := restoreTo(t, packagedDirectory(t), "/etc/saved/main.conf", "include ${_PWD}/a.conf\n",
		"/etc/saved/a.conf", "vrrp_script s {\nscript \"/bin/sh ${_PWD}/check.sh\"\n}\n"+savedInstance)
	if want := "/etc/saved/check.sh"; len(c.Scripts) != 1 || c.Scripts[0].Argv[1] != want {
		t.Errorf("the restored scripts are %+v, want one that runs %s; it said:\n%s", c.Scripts, want, said)
	}
}
