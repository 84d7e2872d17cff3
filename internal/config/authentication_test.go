package config_test

import (
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

// The passwords are those that keepalived 2.2.7 shows with --dump-conf.
func TestIncompleteAuthenticationIsNoAuthentication(t *testing.T) {
	for _, c := range []struct{ block, password, warning string }{
		{"auth_type PASS; auth_pass hunter2", "", "auth_type: unknown type"},
		{"auth_type PASS;auth_pass hunter2", "", "auth_type: unknown type"},
		{"auth_type pass\nauth_pass hunter2", "", "auth_type: unknown type"},
		{"auth_type PASS auth_pass hunter2", "", "no auth_pass"},
		{"auth_pass hunter2", "", "no auth_type"},
		{"auth_type PASS\nauth_pass hunter2\nauth_type x", "hunter2", "auth_type: unknown type"},
	} {
		text := "vrrp_instance V {\ninterface eth0\nvirtual_router_id 51\nvrrp only\nvirtual_ipaddress { 10.0.0.1 }\nauthentication { " + c.block + " }\n}"
		cfg, diags := config.LoadBytes("x", []byte(text), machine())
		said := list(diags)
		if cfg == nil || cfg.Instances[0].VRRP.Password != c.password || !strings.Contains(said, c.warning) || strings.Contains(said, "hunter2") {
			t.Errorf("LoadBytes(%q): usable %v, and says:\n%swant the password %q and the warning %q", c.block, cfg != nil, said, c.password, c.warning)
		}
	}
}
