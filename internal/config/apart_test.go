package config_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/raftvip/raftvip/internal/config"
)

func TestInstancesWithOpposedChecksNeedSeparateOwners(t *testing.T) {
	const (
		trackers = "vrrp_script a {\nscript /bin/true\n}\nvrrp_script b {\nscript /bin/false\n}\ntrack_file f {\nfile /run/f\n}\n"
		instance = "vrrp_instance I%d {\ninterface eth0\nvirtual_router_id %[1]d\nvirtual_ipaddress { 192.0.2.%[1]d }\n%s\n}\n"
	)
	for _, tt := range []struct {
		first, second, rest string
		separate            bool
	}{
		{"track_script { a }", "track_script { b }", "", true},
		{"track_script { a weight 10 }", "track_script { b weight 10 }", "", true},
		{"track_script { a }", "track_script { a reverse }", "", true},
		{"track_file { f weight 10 }", "track_file { f weight -10 }", "", true},
		{"priority 150", "priority 100", "", true},
		{"track_script { a }", "track_script { a }", "", false},
		{"track_script { a }", "", "", false},
		{"track_interface { eth1 }", "track_interface { eth2 }", "", false},
		{"track_script { a }", "track_script { b }", "vrrp_sync_group G {\ngroup { I1 I2 }\n}\n", false},
	} {
		text := trackers + fmt.Sprintf(instance, 1, tt.first) + fmt.Sprintf(instance, 2, tt.second) + tt.rest
		c, diags := config.LoadBytes("x.conf", []byte(text), config.Options{})
		if c == nil {
			t.Fatal(diags)
		}
		imported, _ := config.Import([]config.NodeFile{{Name: "x.conf", Config: c}}, nil)
		warned, chosen := strings.Contains(fmt.Sprint(diags), "ownership separate"), strings.Contains(imported[0].Raft, "ownership separate")
		if warned != tt.separate || chosen != tt.separate {
			t.Errorf("%+v: check-config warns: %t, import chooses it: %t", tt, warned, chosen)
		}
	}
}
