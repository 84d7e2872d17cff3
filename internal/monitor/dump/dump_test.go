package dump

import (
	"encoding/json"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/hook"
	"github.com/raftvip/raftvip/internal/iproute"
)

// keepalived227 is what keepalived 2.2.7 wrote for a master with these settings.
const keepalived227 = `[{"data":{"iname":"VI_1","dont_track_primary":0,"skip_check_adv_addr":0,"strict_mode":0,"vmac_ifname":"","ifp_ifname":"eth0","master_priority":0,"last_transition":1797628863.349111,"garp_delay":5,"garp_refresh":0,"garp_rep":5,"garp_refresh_rep":1,"garp_lower_prio_delay":5,"garp_lower_prio_rep":5,"lower_prio_no_advert":0,"higher_prio_send_advert":0,"vrid":9,"base_priority":100,"effective_priority":100,"vipset":true,"promote_secondaries":false,"adver_int":1,"master_adver_int":1,"accept":1,"nopreempt":false,"preempt_delay":0,"state":2,"wantstate":2,"version":2,"smtp_alert":false,"notify_deleted":false,"vips":["10.0.0.9\/24 dev eth0 scope global set"],"evips":["10.0.0.10\/24 dev eth0 scope global set"],"auth_type":0},"stats":{"advert_rcvd":0,"advert_sent":2,"become_master":1,"release_master":0,"packet_len_err":0,"advert_interval_err":0,"ip_ttl_err":0,"invalid_type_rcvd":0,"addr_list_err":0,"invalid_authtype":0,"authtype_mismatch":0,"auth_failure":0,"pri_zero_rcvd":0,"pri_zero_sent":0}}]`

func master() Instance {
	c, _ := config.LoadBytes("x", []byte("vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 9\ngarp_master_refresh 0\nvirtual_ipaddress {\n10.0.0.9/24\n}\nvirtual_ipaddress_excluded {\n10.0.0.10/24\n}\n}"), config.Options{HostName: "lb1"})
	return Instance{File: c.Instances[0], VRRP: &api.VirtualRouter{Sent: 2, Interface: "eth0"}, Transition: hook.Transition{
		Present: hook.Present{State: hook.Master, Priority: 100, Addresses: []netip.Prefix{netip.MustParsePrefix("10.0.0.9/24")}}, Since: time.UnixMicro(1797628863349111), Became: 1,
	}}
}

func TestJSONHasKeepalivedsFormat(t *testing.T) {
	got, err := JSON([]Instance{master()}, 1)
	if err != nil {
		t.Fatal(err)
	}
	var have, want any
	if err := json.Unmarshal(got, &have); err != nil {
		t.Fatal(err)
	}
	if err := json.Unmarshal([]byte(keepalived227), &want); err != nil {
		t.Fatal(err)
	}
	for _, part := range []string{"data", "stats"} {
		h, w := have.([]any)[0].(map[string]any)[part].(map[string]any), want.([]any)[0].(map[string]any)[part].(map[string]any)
		for k, v := range w {
			if a, _ := json.Marshal(h[k]); string(a) != string(must(json.Marshal(v))) {
				t.Errorf("%s is %s, in keepalived %v", k, a, v)
			}
		}
		if len(h) != len(w) {
			t.Errorf("%s has %d keys, in keepalived %d", part, len(h), len(w))
		}
	}
	if two, _ := JSON(nil, 2); string(two) != `{"vrrp":[]}` {
		t.Errorf("%s", two)
	}
}

func must(b []byte, err error) []byte {
	if err != nil {
		panic(err)
	}
	return b
}

func TestDataAndStatsFilesMatchKeepalived(t *testing.T) {
	data := string(Data("lb1", []Instance{master()}))
	for _, line := range []string{" VRRP Instance = VI_1", "   State = MASTER", "   Effective priority = 100", "     10.0.0.9/24 dev eth0 scope global set"} {
		if !strings.Contains(data, line+"\n") {
			t.Errorf("no %q in\n%s", line, data)
		}
	}
	more := master()
	more.File.Addresses[0].Options.NoTrack = true
	more.File.NoAccept, more.File.VMAC, more.VRRP, more.Transition.Link = true, &config.VMAC{}, nil, "vrrp.9"
	if d := more.data(); d.VMAC != "vrrp.9" || d.Interface != "eth0" {
		t.Errorf("virtual MAC on %q of %q", d.VMAC, d.Interface)
	}
	more.File.Routes = []config.Route{{Route: iproute.Route{Text: "blackhole 10.3.0.0/16"}}}
	more.File.Rules = []config.Rule{{Rule: iproute.Rule{Text: "table 7 priority 5"}}}
	data = string(Data("lb1", []Instance{more}))
	for _, line := range []string{"     10.0.0.9/24 dev eth0 scope global no_track set", "   Accept = disabled", "   Virtual Routes :\n     blackhole 10.3.0.0/16", "   Virtual Rules :\n     table 7 priority 5"} {
		if !strings.Contains(data, line+"\n") {
			t.Errorf("no %q in\n%s", line, data)
		}
	}
	if s := string(Stats([]Instance{master()})); !strings.Contains(s, "VRRP Instance: VI_1\n  Advertisements:\n    Received: 0\n    Sent: 2\n  Became master: 1\n") {
		t.Error(s)
	}
}

// A link in the place of the file is replaced, and what it leads to stays.
func TestWriteFollowsNoLink(t *testing.T) {
	dir := t.TempDir()
	other, path := filepath.Join(dir, "other"), filepath.Join(dir, "dump")
	if err := os.WriteFile(other, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(other, path); err != nil {
		t.Fatal(err)
	}
	if err := Write(path, []byte("new")); err != nil {
		t.Fatal(err)
	}
	if b, _ := os.ReadFile(other); string(b) != "precious" {
		t.Errorf("the file behind the link is %q", b)
	}
	if b, _ := os.ReadFile(path); string(b) != "new" {
		t.Errorf("%q", b)
	}
}

func TestEachDropIsCountedByItsName(t *testing.T) {
	s := Instance{VRRP: &api.VirtualRouter{Dropped: map[string]uint64{"auth_type": 1, "type": 2, "address_owner": 4, "address_list": 8}}}.stats()
	if s.AuthFailures != 1 || s.TypeErrors != 2 || s.ListErrors != 8 {
		t.Errorf("the counters are %+v", s)
	}
}
