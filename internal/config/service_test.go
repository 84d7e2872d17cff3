package config

import (
	"slices"
	"strings"
	"testing"
)

func TestTrackServiceNamesUnits(t *testing.T) {
	const address = " virtual_router_id 1\n virtual_ipaddress {\n 192.0.2.10/24\n }\n"
	for name, tt := range map[string]struct {
		lines, after string
		noSystemd    bool
		want         []string
		says         string
	}{
		"on one line":     {lines: "track_service { haproxy }", want: []string{"haproxy"}},
		"suffix, repeat":  {lines: "track_service {\n postgresql@15-main.service\n nginx\n nginx.service\n}", want: []string{"postgresql@15-main", "nginx"}},
		"of a sync group": {after: "vrrp_sync_group G {\n group {\n V\n }\n track_service { haproxy }\n}\n", want: []string{"haproxy"}},
		"a weight":        {lines: "track_service { haproxy weight 2 }", says: "there is no weight"},
		"an option":       {lines: "track_service { --now }", says: "must be the name of a systemd service"},
		"a path":          {lines: "track_service { ../x }", says: "must be the name of a systemd service"},
		"a template":      {lines: "track_service { getty@ }", says: "must be the name of a systemd service"},
		"a socket":        {lines: "track_service { ssh.socket }", says: "must be a service"},
		"a bad port":      {lines: "knock_ports 80 65536", says: "knock_ports 65536"},
		"asks the owner":  {lines: "track_script { p }", after: "vrrp_script p {\n script \"/bin/curl 192.0.2.10\"\n}\n", says: "names the virtual address"},
		"no systemd":      {lines: "track_service { haproxy }", noSystemd: true, says: "use vrrp_track_process"},
		"started by hook": {lines: "track_service { haproxy }\n notify_master \"/bin/systemctl start haproxy.service\"", want: []string{"haproxy"}, says: "always down on the standby"},
		"a pgrep script":  {lines: "track_script { p }", after: "vrrp_script p {\n script \"/usr/bin/pgrep haproxy\"\n}\n", says: "track_service notices a crash"},
	} {
		c, diags := LoadBytes("f", []byte("vrrp_instance V {\n"+address+tt.lines+"\n}\n"+tt.after), Options{HasSystemd: func() bool { return !tt.noSystemd }})
		var got []string
		if c != nil {
			for _, ref := range c.Instances[0].TrackServices {
				got = append(got, ref.Name)
			}
		}
		said := slices.ContainsFunc(diags, func(d Diagnostic) bool { return strings.Contains(d.Message, tt.says) })
		if !slices.Equal(got, tt.want) || tt.says != "" && !said {
			t.Errorf("%s: tracks %q and says %v", name, got, diags)
		}
	}
}
