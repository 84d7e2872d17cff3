package migrate

import (
	"os/exec"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
)

// paste runs a printed command on the files of the host.
func (h *fakeHost) paste(command string) {
	h.t.Helper()
	command = strings.ReplaceAll(strings.TrimSuffix(command, " && systemctl daemon-reload"), unitDir, h.Path(unitDir))
	if out, err := exec.Command("sh", "-c", command).CombinedOutput(); err != nil {
		h.t.Fatalf("%s: %v: %s", command, err, out)
	}
}

func TestPlanCarriesWhatTheOperatorHasAddedToTheUnit(t *testing.T) {
	const (
		packagedUnit = "/lib/systemd/system/" + oldUnit
		override     = unitDir + "/" + oldUnit + ".d/override.conf"
		options      = "/etc/default/keepalived"
		ownDropIn    = unitDir + "/" + ownUnit + ".d/"
		packaged     = "[Unit]\nAfter=network-online.target local.service\nConditionFileNotEmpty=/x\n[Service]\nEnvironmentFile=-" + options + "\nExecStart=/sbin/keepalived\n"
		orders       = "[Unit]\nAfter=haproxy.service\n"
	)
	type files = map[string]string
	for name, c := range map[string]struct {
		files         files
		keepName      bool
		carried, left string
	}{
		"the package alone":        {},
		"a distribution's drop-in": {files: files{packagedUnit + ".d/a.conf": orders}},
		"one for all services":     {files: files{unitDir + "/service.d/a.conf": orders}},
		"a snap":                   {files: files{aliasFile: orders + "X-Snappy=yes\n"}},
		"with --keep-name":         {files: files{override: orders}, keepName: true},
		"raftvip has it":           {files: files{override: orders, ownDropIn + "override.conf": orders}},
		"keepalived's process": {files: files{override: "[Unit]\nWants=network-online.target\n[Service]\nRestart=always\nExecStart=\nExecStart=/sbin/keepalived -D\n" +
			"ExecStartPre=/sbin/keepalived -t\nEnvironment=\"DAEMON_ARGS=-D a=b\"\n[Install]\nWantedBy=a.target\n"}},
		"ordering": {
			files:   files{override: "[Unit]\n# After=x\nAfter = network.target \\\n haproxy.service\nWants=haproxy.service"},
			carried: orders + "Wants=haproxy.service\n",
		},
		"commands": {
			files:   files{override: "[Service]\nExecStartPre=/bin/false\nExecStartPre=\nExecStartPre=-/bin/sh -c 'echo $$A %%s'\nExecStartPre=!/bin/true\n"},
			carried: "[Service]\nExecStartPre=+-/bin/sh -c 'echo $$A %%s'\nExecStartPre=+/bin/true\n",
		},
		"variables": {
			files:   files{override: "[Service]\nEnvironmentFile=/etc/site/*\nEnvironment=A=1 \\\n \"KEY=top secret\""},
			carried: "[Service]\nEnvironmentFile=-/etc/site/*\nEnvironment=A=1 \\\n \"KEY=top secret\"\n",
		},
		"a variable beside the options": {files: files{options: "DAEMON_ARGS=\nKEY=secret\n"}, carried: "[Service]\nEnvironmentFile=-" + options + "\n"},
		"a replaced unit":               {files: files{aliasFile: strings.Replace(packaged, "local.service", "local.service haproxy.service", 1)}, carried: orders},
		"a later addition": {
			files:   files{override: orders + "Before=app.service\n", ownDropIn + "from-keepalived.conf": orders},
			carried: orders + "Before=app.service\n",
		},
		"a file that goes with the package": {
			files:   files{aliasFile: strings.Replace(packaged, "=-", "=", 1)},
			carried: "[Service]\nEnvironmentFile=-" + options + "\n",
		},
		"raftvip requires the file": {files: files{override: "[Service]\nEnvironmentFile=/a\n", ownDropIn + "override.conf": "[Service]\nEnvironmentFile=/a\n"}},
		"a command that the stop undoes": {
			files: files{override: "[Service]\nExecStartPre=/bin/ip link add sync0 type bridge\nExecStopPost=/bin/ip link del sync0\n"},
			left:  "ExecStartPre=, ExecStopPost=\n",
		},
		"a command that needs a directory": {
			files: files{override: "[Service]\nRuntimeDirectory=vrrp\nExecStartPre=/bin/touch /run/vrrp/state\n"},
			left:  "RuntimeDirectory=, ExecStartPre=\n",
		},
		"another user": {files: files{override: "[Service]\nUser=vrrp\nExecStartPre=/bin/true\nLimitCORE=0\n"}, left: "User=, ExecStartPre=, LimitCORE=\n"},
	} {
		onBackupInPlace(t, name, instance, func(t *testing.T, h *fakeHost) {
			h.write(configfile.DefaultConfigPath, "raft {\nheartbeat_timeout 3s\n}\n")
			h.write(packagedUnit, packaged)
			h.write(options, "# A=b\nDAEMON_ARGS=\"\"\n")
			h.properties["FragmentPath"] = packagedUnit
			for path, text := range c.files {
				switch h.write(path, text); {
				case path == aliasFile:
					h.properties["FragmentPath"] = path
				case strings.HasSuffix(path, ".conf") && !strings.HasPrefix(path, ownDropIn):
					h.properties["DropInPaths"] = path
				}
			}
			plan := func() string {
				testutil.Must(t, h.run(Options{DryRun: true, KeepName: c.keepName}))
				return h.talk.String()
			}
			said := plan()
			if _, command, printed := strings.Cut(said, "run: "); printed != (c.carried != "") || strings.Contains(said, "secret") {
				t.Fatalf("migrate says:\n%s", said)
			} else if printed {
				h.paste(strings.TrimSpace(command))
				said = plan()
			}
			if got := h.read(ownDropIn + "from-keepalived.conf"); got != c.carried {
				t.Errorf("the command has written:\n%s", got)
			}
			if wantText(t, said, c.left); c.left == "" && said != "" {
				t.Errorf("migrate says:\n%s", said)
			}
			testutil.Must(t, h.run(Options{KeepName: c.keepName}))
		})
	}
}

func TestMissingVariableIsNamedBeforeItsCheckIsRefused(t *testing.T) {
	const override = unitDir + "/" + oldUnit + ".d/override.conf"
	file := strings.Replace(instance, "lo\n", "lo\ntrack_script {\nalive\n}\n", 1) + "vrrp_script alive {\nscript /bin/true\n}\n"
	onBackup(t, "backup", file, func(t *testing.T, h *fakeHost) {
		h.write(override, "[Service]\nEnvironment=PORT=80\n")
		h.properties["DropInPaths"], h.failing = override, "alive"
		wantError(t, h.run(Options{}), "alive failed")
		wantText(t, h.talk.String(), "Environment=PORT")
	})
}
