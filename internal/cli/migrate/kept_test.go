package migrate

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/testutil"
)

func instanceWith(lines string) string {
	return strings.Replace(instance, "lo\n", "lo\n"+lines+"\n", 1)
}

// daemonsFile loads what migrate has written.
func (h *fakeHost) daemonsFile() *config.Config {
	c, diags := config.Load(h.Path(configfile.MigratedPath), config.Options{Stage: config.StageDone})
	if c == nil {
		h.t.Fatalf("the daemon cannot load the file: %v", diags)
	}
	return c
}

func TestMasterHookKeepsKeepalivedsTimeout(t *testing.T) {
	for lines, want := range map[string]string{
		"notify_master /bin/true":                "3s",
		"notify /bin/true\ndown_timer_adverts 5": "5s",
		"notify_master /bin/true\nadvert_int 4":  "10s",
		"notify_backup /bin/true":                "",
	} {
		onBackupInPlace(t, lines, instanceWith(lines), func(t *testing.T, h *fakeHost) {
			testutil.Must(t, h.run(Options{}))
			c, kept := h.daemonsFile(), want != ""
			if c.KeepsTimeout() != kept || kept && c.KeepalivedTimeout().String() != want {
				t.Errorf("KeepsTimeout = %v with %v, want %q", c.KeepsTimeout(), c.KeepalivedTimeout(), want)
			}
			if kept {
				wantText(t, h.out.String(), "keep keepalived's timeout of "+want, "raftvip set --timeout 300ms")
			}
			if warns := strings.Contains(h.talk.String(), "a pause of the owner"); warns == kept {
				t.Errorf("migrate says:\n%s\nwant a warning only if the timeout gets shorter", &h.talk)
			}
		})
	}
}

func TestUmaskOfTheCommandLineIsKept(t *testing.T) {
	onBackup(t, "--umask", "global_defs {\numask 002\n}\n"+instance, func(t *testing.T, h *fakeHost) {
		h.alter = func(p *keepalived.Process) { p.Umask = "027" }
		testutil.Must(t, h.run(Options{}))
		if got := h.daemonsFile().Global.Umask; !got.Set || got.Bits != 0o027 {
			t.Errorf("scripts get the mask %+v, want 027", got)
		}
	})
}

func TestStrictRuleInForceNeedsAWord(t *testing.T) {
	const strict = "global_defs {\nvrrp_strict\n}\n"
	for name, c := range map[string]struct {
		file                            string
		serves, drops, refused, hasRule bool
	}{
		"the master":                    {file: strict + instance, serves: true, drops: true, refused: true, hasRule: true},
		"strict_mode":                   {file: instanceWith("strict_mode"), serves: true, drops: true, refused: true, hasRule: true},
		"the backup":                    {file: strict + instance, drops: true},
		"a build without a firewall":    {file: strict + instance, serves: true},
		"no_accept":                     {file: strict + instanceWith("no_accept"), serves: true, drops: true, hasRule: true},
		"accept":                        {file: strict + instanceWith("accept"), serves: true},
		"accept, and no reload":         {file: strict + instanceWith("accept"), serves: true, drops: true, hasRule: true},
		"priority 255":                  {file: strict + instanceWith("priority 255"), serves: true},
		"the operator's firewall alone": {file: instance, serves: true, drops: true},
	} {
		onBackup(t, name, c.file, func(t *testing.T, h *fakeHost) {
			h.serves, h.drops = c.serves, c.drops
			o := joining
			o.Force, o.DryRun = true, !c.refused
			m := h.migration(o)
			if err := m.Run(t.Context()); c.refused {
				wantError(t, err, "keepalived.conf:", `"no_accept"`, `"accept"`, "nothing was changed")
				h.wantSteps()
				h.wantFiles()
			} else {
				testutil.Must(t, err)
			}
			if got, err := m.hasStrictRules(t.Context(), m.file.Instances[0]); got != c.hasRule || err != nil {
				t.Errorf("hasStrictRules = %v, %v; want %v", got, err, c.hasRule)
			}
		})
	}
}

func TestSingleWriterGetsRoutedOnlyByChoice(t *testing.T) {
	const role = "vrrp_script role {\nscript /bin/true\nselects_owner\n}\n"
	writer, noLAN := role+instanceWith("track_script {\nrole\n}"), LAN{RoutedPeer: netip.MustParseAddr("198.51.100.1")}
	for _, line := range []string{"tiebreak routed", "tiebreak ssh://USER@HOST/DIR"} {
		onBackup(t, line, writer, func(t *testing.T, h *fakeHost) {
			h.lan = noLAN
			for _, o := range []Options{{DryRun: true}, {Force: true}, joining} {
				wantError(t, h.run(o), "behind a router", "selects_owner", fmt.Sprintf("%q", line))
				h.wantSteps()
				h.wantFiles()
			}
			h.write(configfile.DefaultConfigPath, "raft {\n"+line+"\n}\n")
			testutil.Must(t, h.run(Options{}))
		})
	}
	onBackup(t, "three machines", role+instanceWith("track_script {\nrole\n}\nunicast_peer {\n198.51.100.1\n198.51.100.2\n}"), func(t *testing.T, h *fakeHost) {
		h.lan = noLAN
		testutil.Must(t, h.run(joining))
	})
	onBackup(t, "a LAN that fails only its test", writer, func(t *testing.T, h *fakeHost) {
		m := h.migration(Options{})
		testutil.Must(t, m.Run(t.Context()))
		if why := m.WantsRouted(api.Tiebreak{Mode: "owner", Unchosen: true, NoLAN: "the peer is behind a router"}); why != "" {
			t.Errorf("WantsRouted = %q, want no reason", why)
		}
	})
}

func TestHAProxyEnterpriseIsOfferedByItsUnit(t *testing.T) {
	pkill := filepath.Join(t.TempDir(), "pkill")
	testutil.Must(t, os.Symlink("/bin/true", pkill))
	file := "vrrp_script chk_lb {\nscript \"" + pkill + " -0 hapee-lb\"\n}\n" + instanceWith("track_script { chk_lb }")
	onBackup(t, "hapee", file, func(t *testing.T, h *fakeHost) {
		h.write("/proc/77/comm", "hapee-lb\n")
		h.write("/proc/77/cgroup", "0::/system.slice/hapee-3.0-lb.service\n")
		testutil.Must(t, h.run(joining))
		wantText(t, h.out.String(), "the process hapee-lb;", "downloads finish; if you want that, run: raftvip service track hapee-3.0-lb\n")
	})
}
