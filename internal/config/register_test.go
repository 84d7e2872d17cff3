package config_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/testutil"
)

func loadRegister(lines string) (*config.Config, []config.Diagnostic) {
	return config.LoadBytes("x", []byte("raft {\nregister {\n"+lines+"\n}\n}\nglobal_defs {\nenable_script_security\nscript_user root\n}\n"), machine())
}

func TestRegisterBlockIsParsedAndShown(t *testing.T) {
	const lines = "key /k\nknown_hosts /h\ncredentials /c\nca /a\nendpoint https://nas/\nmetadata http://meta\ndriver /opt/check\n"
	c, diags := loadRegister(lines + `command db "/opt/check hunter2" root`)
	if c == nil {
		t.Fatal(diags)
	}
	want := register.Local{
		Key: "/k", KnownHosts: "/h", Credentials: "/c", CA: "/a", Endpoint: "https://nas", Metadata: "http://meta", Driver: "/opt/check",
		Commands: map[string]script.Command{"db": {Argv: []string{"/opt/check", "hunter2"}, User: "root", Policy: script.Policy{User: "root", Secure: true}}},
	}
	if got := c.Raft.Register.Local; !got.Equal(want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
	var shown strings.Builder
	testutil.Must(t, config.Show(&shown, c))
	if s := shown.String(); !strings.Contains(s, "known_hosts /h") || !strings.Contains(s, `command db "/opt/check" root`) || strings.Contains(s, "hunter2") {
		t.Errorf("config show prints:\n%s", s)
	}
	after, _ := loadRegister(lines + `command db "/opt/check hunter3" root`)
	if got := config.Changes(c, after); !slices.Equal(got, []string{"raft register: the arguments of command db changed"}) {
		t.Errorf("changes: %q", got)
	}
}

func TestInvalidRegisterBlockIsRefused(t *testing.T) {
	for lines, want := range map[string]string{
		"key id_rsa":                                   "x:3: key",
		"endpoint https://a:hunter2@nas":               "x:3: endpoint: must be https://",
		`command "/opt/check hunter2"`:                 "x:3: command: missing name",
		"command db":                                   "x:3: command db: missing command",
		"command db /opt/check\ncommand db /opt/check": "x:4: command db: defined before",
		"command db /opt/writable":                     "refused by enable_script_security",
		"driver /opt/writable":                         "refused by enable_script_security",
	} {
		if _, diags := loadRegister(lines); !config.HasErrors(diags) || !strings.Contains(list(diags), want) || strings.Contains(list(diags), "hunter2") {
			t.Errorf("%s: %v; want %q", lines, diags, want)
		}
	}
}
