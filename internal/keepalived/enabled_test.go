package keepalived

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

// fakeSystemctl puts a systemctl first in PATH that shows some properties for units, and none for the manager.
func fakeSystemctl(t *testing.T, properties string) {
	dir := t.TempDir()
	testutil.WriteFile(t, filepath.Join(dir, "systemctl"), "#!/bin/sh\n[ $# -eq 2 ] || cat <<'END'\n"+properties+"\nEND\n", 0o700)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func TestAtNextBootWarnsOnlyOfAnUnblockedRival(t *testing.T) {
	const (
		debian = "ExecStart={ path=/usr/sbin/keepalived ; argv[]=/usr/sbin/keepalived --dont-fork $DAEMON_ARGS ; ignore_errors=no }\nEnvironment=\n" +
			"EnvironmentFiles=/etc/default/keepalived (ignore_errors=yes)\nId=keepalived.service\nActiveState=inactive\nUnitFileState=enabled\n\n" +
			"Id=hapee-extras-vrrp.service\nActiveState=inactive\nUnitFileState="
		ours, theirs = "vrrp_instance A {\n virtual_ipaddress { 192.0.2.10/24 }\n}\n", "vrrp_instance B {\n virtual_ipaddress { 192.0.2.20/24 }\n}\n"
		balancer     = "virtual_server 192.0.2.10 80 {\n}\n"
		file         = "/etc/keepalived/keepalived.conf"
		options      = "/etc/default/keepalived"
		dropIn       = unitDir + "/keepalived.service.d/" + BlockingDropIn
		blocks       = "[Unit]\nAssertPathExists=!/etc/raftvip/migrated.conf\n"
		disable      = "run: systemctl disable keepalived.service"
	)
	refused := func(text string) string { return strings.Replace(text, "{\n", "{\n priorty 3\n", 1) }
	type files = map[string]string
	for name, c := range map[string]struct {
		files    files
		old, new string // a replacement in the output of systemctl
		fix      string
	}{
		"enabled":                {files: files{file: ours}, fix: disable},
		"failed":                 {files{file: ours}, "ActiveState=inactive", "ActiveState=failed", disable},
		"disabled":               {files{file: ours}, "=enabled", "=disabled", ""},
		"masked":                 {files{file: ours}, "=enabled", "=masked", ""},
		"an init script":         {files{file: ours}, "=enabled", "=generated\nWantedBy=multi-user.target", disable},
		"a disabled init script": {files{file: ours}, "=enabled", "=generated\nWantedBy=", ""},
		"wanted by another":      {files{file: ours}, "=enabled", "=disabled\nWantedBy=haproxy.service", "from the dependencies of haproxy.service"},
		"bound by another":       {files{file: ours}, "=enabled", "=disabled\nBoundBy=haproxy.service", "from the dependencies of haproxy.service"},
		"upheld by another":      {files{file: ours}, "=enabled", "=disabled\nUpheldBy=app.target", "from the dependencies of app.target"},
		"masked, but wanted":     {files{file: ours}, "=enabled", "=masked\nRequiredBy=haproxy.service", ""},
		"running":                {files{file: ours}, "ActiveState=inactive", "ActiveState=active", ""},
		"a name of raftvip":      {files{file: ours}, "Id=keepalived", "Id=raftvip", ""},
		"no file":                {},
		"other addresses":        {files: files{file: theirs}},
		"both addresses":         {files: files{file: ours + theirs}, fix: "give it a file without those of the cluster"},
		"also a balancer":        {files: files{file: ours + balancer}, fix: "add --check"},
		"only a balancer":        {files: files{file: ours + balancer, options: "DAEMON_ARGS=\"-D --check\"\n"}},
		"--check in a comment":   {files: files{file: ours, options: "#DAEMON_ARGS=--check\n"}, fix: disable},
		"--check in the unit":    {files{file: ours}, "Environment=\n", "Environment=A=b \"DAEMON_ARGS=-D --check\"\n", ""},
		"another file":           {files: files{file: theirs, "/k.conf": ours, options: "DAEMON_ARGS='-f /k.conf'\n"}, fix: disable},
		"blocked":                {files: files{file: ours, dropIn: blocks, "/etc/raftvip/migrated.conf": ""}},
		"a drop-in alone":        {files: files{file: ours, dropIn: blocks}, fix: disable},
		"a balancer by migrate":  {files: files{file: ours + balancer, dropIn: "[Service]\nExecStart=\nExecStart=\"keepalived\" \"--check\"\n"}},
		"a file that we refuse":  {files: files{file: refused(ours)}, fix: disable},
		"a missing brace":        {files: files{file: strings.TrimSuffix(ours, "}\n")}, fix: disable},
		"a refused include":      {files: files{file: "include conf.d/*.conf\n", "/etc/keepalived/conf.d/a.conf": refused(ours)}, fix: disable},

		"only a backup":                 {files: files{file + ".bak": ours}},
		"a backup beside a refused one": {files: files{file: refused(theirs), file + ".bak": ours}},
		"a backup beside a balancer":    {files: files{file: balancer, file + ".bak": ours}},
		"a balancer in a refused file":  {files: files{file: refused(theirs) + balancer}},
		"a comment in a refused file":   {files: files{file: refused(theirs) + "# 192.0.2.10\n"}},
		"refused, and also a balancer":  {files: files{file: refused(ours) + balancer}, fix: "add --check"},
		"refused, with both addresses":  {files: files{file: refused(ours) + theirs}, fix: "give it a file without those of the cluster"},
		"both addresses and a balancer": {files: files{file: ours + theirs + balancer}, fix: "otherwise add --check"},
		"--check by a wildcard":         {files{file: ours + balancer, options: "DAEMON_ARGS=--check\n"}, "default/keepalived", "default/keep*", ""},
		"--check on a second line":      {files: files{file: ours + balancer, options: "DAEMON_ARGS=\"-D \\\n --check\"\n"}},
	} {
		s := Services{Root: t.TempDir()}
		fakeSystemctl(t, strings.ReplaceAll(strings.Replace(debian, c.old, c.new, 1), "EnvironmentFiles=", "EnvironmentFiles="+s.Root))
		for path, text := range c.files {
			path = filepath.Join(s.Root, path)
			testutil.Must(t, errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, []byte(text), 0o600)))
		}
		got := s.AtNextBoot(t.Context(), []netip.Addr{netip.MustParseAddr("192.0.2.10")})
		warns := len(got) == 1 && strings.Contains(got[0].Text, "manages 192.0.2.10") && strings.Contains(got[0].Fix, c.fix)
		if c.fix == "" && len(got) > 0 || c.fix != "" && !warns {
			t.Errorf("%s: AtNextBoot = %+v; want the fix %q", name, got, c.fix)
		}
	}
}
