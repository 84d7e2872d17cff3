package config_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

// TestTrackProcessIsParsedAsInKeepalived: what keepalived 2.2.7 makes of the same lines, as its dump (-d) shows.
func TestTrackProcessIsParsedAsInKeepalived(t *testing.T) {
	tests := []struct {
		lines string
		want  config.Process
	}{
		{"process haproxy", config.Process{Command: "haproxy", Quorum: 1, QuorumMax: -1}},
		{"process nginx x \"y z\"\nparam_match initial\ndelay 2",
			config.Process{Command: "nginx", Params: []string{"x", "y z"}, ParamMatch: config.MatchInitial, FullCommand: true, Quorum: 1, QuorumMax: -1, ForkDelay: 2 * time.Second, TerminateDelay: 2 * time.Second}},
		{"process nginx x", config.Process{Command: "nginx", Params: []string{"x"}, ParamMatch: config.MatchExact, FullCommand: true, Quorum: 1, QuorumMax: -1}},
		{"process nginx\nparam_match partial", config.Process{Command: "nginx", ParamMatch: config.MatchExact, FullCommand: true, Quorum: 1, QuorumMax: -1}},
		{"process nginx\nquorum_max 0", config.Process{Command: "nginx"}},
		{"process nginx\nquorum 2\nquorum_max 3\nfull_command\nweight -254 reverse\nfork_delay 0.5",
			config.Process{Command: "nginx", FullCommand: true, Quorum: 2, QuorumMax: 3, Weight: -254, Reverse: true, ForkDelay: time.Second / 2}},
	}
	for _, tt := range tests {
		text := "vrrp_track_process p {\n" + tt.lines + "\n}\nvrrp_instance I {\nno_virtual_ipaddress\nvirtual_router_id 1\ntrack_process {\np\n}\n}"
		c, diags := config.LoadBytes("x", []byte(text), machine())
		if len(diags) > 0 {
			t.Errorf("%s: %s", tt.lines, list(diags))
			continue
		}
		got := *c.Processes[0]
		if got.Pos, got.Name = (config.Pos{}), ""; fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", tt.want) {
			t.Errorf("%s: got %+v, want %+v", tt.lines, got, tt.want)
		}
		if ref := c.Instances[0].TrackProcesses[0]; ref.Weight != tt.want.Weight || ref.Reverse != tt.want.Reverse {
			t.Errorf("%s: tracked as %+v", tt.lines, ref)
		}
	}
}
