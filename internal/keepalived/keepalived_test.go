package keepalived

import (
	"cmp"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

func TestParseCommandLine(t *testing.T) {
	const standard = "" // it depends on the program
	for _, c := range []struct {
		args, file        string
		vrrp, lvs, daemon bool
	}{
		{"--dont-fork", standard, true, true, true},
		{"-D -f /a -p /run/f.pid", "/a", true, true, true},
		{"-nDf/a -p/run/fC.pid -g/tmp/f", "/a", true, true, true},
		{"--dont-fork --use-file=/a --check", "/a", false, true, true},
		{"-nP", standard, true, false, true},
		{"-t", standard, true, true, false},
	} {
		p, ok := parse("keepalived", strings.Fields("keepalived "+c.args))
		if p.File != c.file || p.VRRP != c.vrrp || p.LVS != c.lvs || ok != c.daemon {
			t.Errorf("%s: %+v, daemon %v", c.args, p, ok)
		}
	}
}

// TestFindSkipsChildrenAndOtherUsersAndNamespaces: children, other users' processes and other network namespaces do not count.
func TestFindSkipsChildrenAndOtherUsersAndNamespaces(t *testing.T) {
	proc := t.TempDir()
	for _, p := range []struct{ pid, uid, net, arg string }{
		{"self", "0", "here", ""}, {"10", "0", "here", "-n"}, {"11", "0", "here", "-n"}, {"12", "1000", "here", "-D"}, {"13", "0", "there", "-l"},
	} {
		dir := filepath.Join(proc, p.pid)
		err := errors.Join(os.Mkdir(dir, 0o700), os.MkdirAll(filepath.Join(proc, p.net, "dev"), 0o700), os.Symlink("../"+p.net, dir+"/net"))
		for name, text := range map[string]string{
			"comm": "keepalived\n", "status": "Name:\tk\nUid:\t" + p.uid + "\t0\n", "cmdline": "keepalived\x00" + p.arg + "\x00", "cgroup": "0::/system.slice/k.service\n",
		} {
			err = errors.Join(err, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if got := find(proc, true); len(got) != 1 || !slices.Equal(got[0].PIDs, []int{10, 11}) || got[0].Unit != "k.service" {
		t.Errorf("found %+v", got)
	}
	if got := find(proc, false); len(got) != 1 || !slices.Equal(got[0].PIDs, []int{12}) {
		t.Errorf("find for other users = %+v; want process 12", got)
	}
}

func TestConflictsWithARunningKeepalivedAreReported(t *testing.T) {
	file := filepath.Join(t.TempDir(), "keepalived.conf")
	if err := os.WriteFile(file, []byte("vrrp_instance A {\n virtual_ipaddress { 192.0.2.10 }\n}\nvirtual_server 192.0.2.10 80 {\n}\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded, _ := config.Load(file, config.Options{})
	for _, c := range []struct {
		running           []Process
		addr              string
		rival, unbalanced bool
	}{
		{nil, "192.0.2.10", false, true},
		{[]Process{{File: file, LVS: true}}, "192.0.2.10", false, false},
		{[]Process{{File: file, VRRP: true}}, "192.0.2.10", true, true},
		{[]Process{{File: file, VRRP: true, LVS: true}}, "192.0.2.11", false, false},
	} {
		rival, unbalanced := cmp.Or(Rival(c.running, []netip.Addr{netip.MustParseAddr(c.addr)})), Unbalanced(c.running, loaded)
		if (rival != "") != c.rival || (unbalanced != "") != c.unbalanced {
			t.Errorf("with %+v and %s: Rival = %q and Unbalanced = %q; want a text from Rival: %t, from Unbalanced: %t",
				c.running, c.addr, rival, unbalanced, c.rival, c.unbalanced)
		}
	}
}

// procWith returns a /proc with one process of root, whose files are in the directory that it also returns.
func procWith(t *testing.T, comm string, contained bool) (proc, root string) {
	proc, root = t.TempDir(), t.TempDir()
	for pid, files := range map[string]map[string]string{
		"self": {"mountinfo": "1 0 8:1 / / rw\n"},
		"10": {
			"comm": comm + "\n", "status": "\nUid:\t0\t0\n",
			"mountinfo": map[bool]string{false: "7 0 8:1 / / rw\n8 7 0:9 / /tmp rw\n", true: "7 0 0:55 / / rw\n"}[contained],
		},
	} {
		dir := filepath.Join(proc, pid)
		testutil.Must(t, errors.Join(os.MkdirAll(filepath.Join(proc, "ns/dev"), 0o700), os.Mkdir(dir, 0o700), os.Symlink("../ns", dir+"/net"), os.Symlink(root, dir+"/root")))
		for name, text := range files {
			testutil.Must(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
		}
	}
	return proc, root
}

func TestRivalIsFoundInEachKindOfInstallation(t *testing.T) {
	const good, refused = "vrrp_instance A {\n virtual_ipaddress { 192.0.2.10/24 }\n}\n", "vrrp_instance A {\n priorty 3\n virtual_ipaddress { 192.0.2.10/24 }\n}\n"
	for name, c := range map[string]struct {
		comm, commandLine, path, text string // ROOT is the directory of the files
		contained                     bool
		want                          string
	}{
		"the snap":              {"keepalived-519", "/snap/keepalived/9/usr/sbin/keepalived-519 -f ROOT/k.conf", "k.conf", good, false, "rival"},
		"process_name":          {"ka_main", "/usr/sbin/keepalived -f ROOT/k.conf", "k.conf", good, false, "rival"},
		"a build from source":   {"keepalived", "ROOT/sbin/keepalived", "etc/keepalived/keepalived.conf", good, false, "rival"},
		"a container":           {"keepalived", "/usr/sbin/keepalived", "etc/keepalived/keepalived.conf", good, true, "rival"},
		"a container's include": {"keepalived", "/usr/sbin/keepalived", "etc/keepalived/conf.d/a.conf", good, true, "rival"},
		"a refused file":        {"keepalived", "keepalived -f ROOT/k.conf", "k.conf", refused, false, "rival"},
		"a longer address":      {"keepalived", "keepalived -f ROOT/k.conf", "k.conf", strings.Replace(refused, ".10/", ".100/", 1), false, ""},
		"a virtual_server":      {"keepalived", "keepalived -f ROOT/k.conf", "k.conf", strings.Replace(refused, ".10/", ".20/", 1) + "virtual_server 192.0.2.10 80 {\n}\n", false, ""},
		"a file that is gone":   {"keepalived", "keepalived -f ROOT/gone.conf", "k.conf", good, false, "doubt"},
		"the exporter":          {"keepalived-expo", "/usr/bin/keepalived-exporter -f ROOT/k.conf", "k.conf", good, false, ""},
		"an editor of the file": {"vi", "vi ROOT/keepalived", "keepalived", good, false, ""},
	} {
		proc, root := procWith(t, c.comm, c.contained)
		path := filepath.Join(root, c.path)
		commandLine := strings.NewReplacer("ROOT", root, " ", "\x00").Replace(c.commandLine)
		testutil.Must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(c.text), 0o600), os.WriteFile(proc+"/10/cmdline", []byte(commandLine), 0o600)))
		rival, doubt := Rival(find(proc, true), []netip.Addr{netip.MustParseAddr("192.0.2.10")})
		if (rival != "") != (c.want == "rival") || (doubt != "") != (c.want == "doubt") {
			t.Errorf("%s: rival %q, doubt %q", name, rival, doubt)
		}
	}
}
