package config

import (
	"strings"
	"testing"
)

func TestParseTiebreak(t *testing.T) {
	for _, text := range []string{"off", "owner", "lan", "lan gateway none", "lan gateway 192.0.2.1", "lan gateway fe80::1", "ssh://vote@nas/srv/raftvip", "exec:db"} {
		if got, err := ParseTiebreak(" " + text + "\t"); err != nil || got.String() != text {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "auto", "register", "owner lan", "lan gateway", "lan gateway router", "lan gateway 127.0.0.1", "ssh://vote:hunter2@nas/srv", "exec:db hunter2"} {
		if _, err := ParseTiebreak(text); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v", text, err)
		}
	}
}
