package buildinfo

import (
	"runtime/debug"
	"testing"
)

func TestVersionComesFromLinkerOrBuildInfo(t *testing.T) {
	module := func(version string) *debug.BuildInfo { return &debug.BuildInfo{Main: debug.Module{Version: version}} }
	for _, c := range []struct {
		name, linked string
		info         *debug.BuildInfo
		want         string
	}{
		{"go install", Unknown, module("v1.2.0"), "v1.2.0"},
		{"the linker wins", "1.2.0+3.gabc", module("v1.2.0"), "1.2.0+3.gabc"},
		{"go build outside a repository", Unknown, module("(devel)"), Unknown},
		{"no module version", Unknown, module(""), Unknown},
		{"no build information", Unknown, nil, Unknown},
	} {
		if got := choose(c.linked, c.info); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
