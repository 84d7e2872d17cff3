package keepalived

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/testutil"
)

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
	type files = map[string]string
	for name, c := range map[string]struct {
		files    files
		old, new string // a replacement in the output of systemctl
		fix      string
	}{
		"enabled":               {files: files{file: ours}, fix: disable},
		"failed":                {files{file: ours}, "ActiveState=inactive", "ActiveState=failed", disable},
		"disabled":              {files{file: ours}, "=enabled", "=disabled", ""},
		"masked":                {files{file: ours}, "=enabled", "=masked", ""},
		"running":               {files{file: ours}, "ActiveState=inactive", "ActiveState=active", ""},
		"a name of raftvip":     {files{file: ours}, "Id=keepalived", "Id=raftvip", ""},
		"no file":               {},
		"other addresses":       {files: files{file: theirs}},
		"both addresses":        {files: files{file: ours + theirs}, fix: "give it a file without those of the cluster"},
		"also a balancer":       {files: files{file: ours + balancer}, fix: "add --check"},
		"only a balancer":       {files: files{file: ours + balancer, options: "DAEMON_ARGS=\"-D --check\"\n"}},
		"--check in a comment":  {files: files{file: ours, options: "#DAEMON_ARGS=--check\n"}, fix: disable},
		"--check in the unit":   {files{file: ours}, "Environment=\n", "Environment=A=b \"DAEMON_ARGS=-D --check\"\n", ""},
		"another file":          {files: files{file: theirs, "/k.conf": ours, options: "DAEMON_ARGS='-f /k.conf'\n"}, fix: disable},
		"blocked":               {files: files{file: ours, dropIn: blocks, "/etc/raftvip/migrated.conf": ""}},
		"a drop-in alone":       {files: files{file: ours, dropIn: blocks}, fix: disable},
		"a balancer by migrate": {files: files{file: ours + balancer, dropIn: "[Service]\nExecStart=\nExecStart=\"keepalived\" \"--check\"\n"}},
		"a file that we refuse": {files: files{file: strings.Replace(ours, "{\n", "{\n priorty 3\n", 1)}, fix: disable},
	} {
		s := Services{Root: t.TempDir(), Systemctl: func(context.Context, ...string) (string, error) { return strings.Replace(debian, c.old, c.new, 1), nil }}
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
