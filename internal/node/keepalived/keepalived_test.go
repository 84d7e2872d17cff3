package keepalived

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

func TestParseCommandLine(t *testing.T) {
	const standard = "/etc/keepalived/keepalived.conf"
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
	if got := find(proc); len(got) != 1 || got[0].PID != 10 || got[0].Unit != "k.service" {
		t.Errorf("found %+v", got)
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
		rival, unbalanced := Rival(c.running, []netip.Addr{netip.MustParseAddr(c.addr)}), Unbalanced(c.running, loaded)
		if (rival != "") != c.rival || (unbalanced != "") != c.unbalanced {
			t.Errorf("%+v: %q, %q", c, rival, unbalanced)
		}
	}
}
