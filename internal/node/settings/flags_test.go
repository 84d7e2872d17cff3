package settings

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

func flagOf(line string) (Flag, string) {
	name, value, _ := strings.Cut(line, "=")
	return Flags[slices.IndexFunc(Flags, func(f Flag) bool { return f.Name == name })], value
}

func TestEachValueIsShownAsTypedAndCanBeUnset(t *testing.T) {
	for _, line := range []string{
		"prefer=lb1", "drain=30s", "drain=off", "check=http://127.0.0.1/healthz", "require=tcp://[::1]:5432",
		"knock=off", "status-page=:7356", "status-page=node:7356", "status-page=[::1]:7356", "timeout=300ms", "timeout=1.5s",
	} {
		f, value := flagOf(line)
		var s state.Settings
		for _, text := range []string{value, ""} {
			var c state.SetCommand
			testutil.Must(t, f.Parse(&c, text))
			next, err := c.AppliedTo(s)
			testutil.Must(t, err)
			s = next
			if named := (View{State: &state.State{Settings: s}, File: config.Default("lb1")}).Named(c); f.text(s) != text || len(named) != 1 {
				t.Errorf("--%s=%s gives %+v", f.Name, text, named)
			}
		}
	}
}

func TestBadValuesAreRefused(t *testing.T) {
	for _, line := range []string{
		"prefer=a b", "drain=30", "drain=-1s", "drain=10ms", "drain=25h", "check=http://192.0.2.1/", "require=ftp://localhost/", "knock=maybe",
		"status-page=7356", "status-page=:0", "status-page=node:0", "status-page=[node]:7356", "status-page=:65536", "status-page=192.0.2.11:7356", "timeout=0", "timeout=19ms", "timeout=11s", "timeout=off",
	} {
		f, value := flagOf(line)
		if f.Parse(new(state.SetCommand), value) == nil {
			t.Errorf("--%s is accepted", line)
		}
	}
}
