package stopbudget

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
	"time"
)

func TestShippedFilesAllowTheLongestStop(t *testing.T) {
	if Allowed < Total {
		t.Fatalf("a stop can take %v, and %v are allowed", Total, Allowed)
	}
	for _, c := range []struct {
		files, setting string
		needs          time.Duration
	}{
		{"deploy/raftvip.service", "TimeoutStopSec=", Allowed},
		{"deploy/raftvip-track@.service", "TimeoutStopSec=", Service},
		{"deploy/raftvip-witness.service", "TimeoutStopSec=", handOver + Flush},
		{"deploy/compose/*.yaml", "stop_grace_period: ", Allowed},
		{"deploy/kubernetes/*.yaml", "terminationGracePeriodSeconds: ", Allowed},
		{"docs/container.md", "podman create .*--stop-timeout ", Allowed},
		{"docs/stopping.md", "stop timeout of ", Allowed},
	} {
		files, err := filepath.Glob("../../../" + c.files)
		if len(files) == 0 {
			t.Errorf("%s: no such file (%v)", c.files, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			found := regexp.MustCompile(c.setting + `(\d+)`).FindSubmatch(text)
			if found == nil {
				t.Errorf("%s lacks %q (%v)", file, c.setting, err)
			} else if limit, err := time.ParseDuration(string(found[1]) + "s"); err != nil || limit < c.needs {
				t.Errorf("%s has %s, and needs %v", file, found[0], c.needs)
			}
		}
	}
}
