package config_test

import (
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/script"
)

// migratedBy110 is the head of a file that release 1.1.0 has written.
const migratedBy110 = "# Written by migrate.\n" + `# replaces: {"unit":"keepalived.service","enabled":true}` + "\n"

func loadAt(t *testing.T, stage config.Stage, text string) *config.Config {
	t.Helper()
	c, diags := config.LoadBytes("migrated.conf", []byte(text), config.Options{Stage: stage})
	if c == nil {
		t.Fatalf("%s does not load: %v", text, diags)
	}
	return c
}

// The masks are those that scripts had under keepalived 2.2.7.
func TestScriptsOfAMigratedSiteHaveKeepalivedsUmask(t *testing.T) {
	for line, want := range map[string]script.Umask{
		"":                    {Bits: 0o177, Set: true},
		"umask 002":           {Bits: 0o002, Set: true},
		"umask 22":            {Bits: 0o026, Set: true},
		"umask IWGRP | IROTH": {Bits: 0o024, Set: true},
		"umask IWGRP|IWOTH":   {Bits: 0o022, Set: true},
		"umask 022 x":         {Bits: 0o177, Set: true},
	} {
		text := "global_defs {\n" + line + "\n}\n"
		g := loadAt(t, config.StageDone, migratedBy110+text).Global
		if got := g.ScriptPolicy().Umask; got != want || g.DriverPolicy().Umask.Set {
			t.Errorf("%q: scripts get %+v and drivers %+v, want %+v and none", line, got, g.DriverPolicy().Umask, want)
		}
		if got := loadAt(t, "", text).Global.ScriptPolicy().Umask; got.Set {
			t.Errorf("%q without a migration: scripts get %+v, want none", line, got)
		}
	}
}

func TestKeepalivedTimeoutCountsDownTimerAdverts(t *testing.T) {
	for _, c := range []struct {
		global, instance string
		want             time.Duration
	}{
		{"", "", 3 * time.Second},
		{"vrrp_down_timer_adverts 6", "", 6 * time.Second},
		{"vrrp_down_timer_adverts 6", "down_timer_adverts 2\nadvert_int 2", 4 * time.Second},
		{"", "down_timer_adverts 100", 10 * time.Second},
	} {
		text := "vrrp_instance V {\ninterface lo\nvirtual_router_id 1\n" + c.instance + "\n}\nglobal_defs {\n" + c.global + "\n}\n"
		for _, stage := range []config.Stage{config.StageBeside, config.StageDone} {
			if got := loadAt(t, stage, text).KeepalivedTimeout(); got != c.want {
				t.Errorf("%+v at the stage %s: KeepalivedTimeout = %v", c, stage, got)
			}
		}
	}
}
