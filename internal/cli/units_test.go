package cli

import (
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func fileText(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

func TestEmbeddedUnitsAreCurrent(t *testing.T) {
	for _, name := range unitNames {
		want := regexp.MustCompile(`(?m)^#.*\n`).ReplaceAllString(fileText(t, "../../deploy/"+name), "")
		if fileText(t, "units/"+name) != want {
			t.Errorf("units/%s differs from deploy/%s: copy that file without its comments", name, name)
		}
	}
}

// fakeSystemctl puts a systemctl on the PATH that logs its arguments and then runs script. It
// returns the path of the log and of a program that needs to be copied before a unit can run it.
func fakeSystemctl(t *testing.T, script string) (log, program string) {
	dir := t.TempDir()
	log, program = filepath.Join(dir, "log"), filepath.Join(dir, "my raftvip")
	for path, content := range map[string]string{
		filepath.Join(dir, "systemctl"): "#!/bin/sh\necho \"$@\" >>'" + log + "'\n" + script + "\n",
		program:                         "binary",
	} {
		if err := os.WriteFile(path, []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir)
	return log, program
}

func TestInstallUnits(t *testing.T) {
	log, program := fakeSystemctl(t, "echo LoadState=not-found")
	prefix := t.TempDir()
	for range 2 { // the second run finds the files of the first
		if err := installUnits(t.Context(), program, prefix, io.Discard); err != nil {
			t.Fatal(err)
		}
	}
	installed := prefix + "/sbin/raftvip"
	if fileText(t, installed) != "binary" {
		t.Error("the program was not copied")
	}
	for _, name := range unitNames {
		unit := fileText(t, prefix+"/lib/systemd/system/"+name)
		if !regexp.MustCompile(`(?m)^Exec(Start=|Stop=-)`+regexp.QuoteMeta(installed)+" ").MatchString(unit) || strings.Contains(unit, packagedProgram) {
			t.Errorf("%s does not run %s:\n%s", name, installed, unit)
		}
	}
	if calls := fileText(t, log); !strings.HasSuffix(calls, "daemon-reload\n") {
		t.Errorf("systemd was not reloaded:\n%s", calls)
	}

	if err := os.WriteFile(program, []byte("another version"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := installUnits(t.Context(), program, prefix, io.Discard); err == nil || fileText(t, installed) != "binary" {
		t.Errorf("an existing program must be kept and reported; error: %v", err)
	}
}

func TestInstallUnitsChangesNothing(t *testing.T) {
	for script, wantError := range map[string]string{
		"echo LoadState=loaded":       "",
		"echo LoadState=masked":       "",
		"echo no systemd >&2; exit 1": "no systemd",
	} {
		_, program := fakeSystemctl(t, script)
		prefix := t.TempDir()
		err := installUnits(t.Context(), program, prefix, io.Discard)
		if (err == nil) != (wantError == "") || err != nil && !strings.Contains(err.Error(), wantError) {
			t.Errorf("%s: error %v, want %q", script, err, wantError)
		}
		if files, err := os.ReadDir(prefix); err != nil || len(files) > 0 {
			t.Errorf("%s: installed %v, %v", script, files, err)
		}
	}
}

func TestProgramThatOthersCanWriteIsUnfitForAUnit(t *testing.T) {
	writable := filepath.Join(t.TempDir(), "raftvip")
	if err := os.WriteFile(writable, nil, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.Chmod(filepath.Dir(writable), 0o777); err != nil {
		t.Fatal(err)
	}
	for program, want := range map[string]bool{"/bin/sh": true, writable: false, "/etc/passwd": false, "/no/such/file": false} {
		if got := fitForUnit(program); got != want {
			t.Errorf("%s: got %t, want %t", program, got, want)
		}
	}
}

func TestRegisterDriverIsInstalledWithTheProgram(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	for _, name := range []string{"raftvip", "raftvip-register"} {
		if err := os.WriteFile(filepath.Join(from, name), []byte(name), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := installProgram(from+"/raftvip", to+"/raftvip", t.Output()); err != nil {
		t.Fatal(err)
	}
	if got, err := os.ReadFile(to + "/raftvip-register"); string(got) != "raftvip-register" {
		t.Errorf("the installed driver is %q, %v", got, err)
	}
}
