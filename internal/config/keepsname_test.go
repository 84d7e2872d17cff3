package config_test

import (
	"io/fs"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
)

func TestScriptMayStopAServiceWhoseNameRaftvipHas(t *testing.T) {
	const file = "vrrp_instance V {\ninterface eth0\nvirtual_ipaddress { 192.0.2.10/24 }\nnotify_fault /opt/stops\n}\n"
	for target, warns := range map[string]bool{"/usr/lib/systemd/system/raftvip.service": false, "/dev/null": true} {
		here := machine()
		here.Lstat = func(path string) (script.FileStat, error) {
			if path == "/etc/systemd/system/keepalived.service" {
				return script.FileStat{Mode: fs.ModeSymlink, Target: target}, nil
			}
			return machine().Lstat(path)
		}
		if _, diags := config.LoadBytes("a.conf", []byte(file), here); strings.Contains(list(diags), "acts on keepalived") != warns {
			t.Errorf("with a link to %s:\n%s", target, list(diags))
		}
	}
}
