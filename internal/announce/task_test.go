package announce

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/announce/schedule"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/testutil"
)

// Two blocks of one provider fill the same interface. Another group or another announcer does not.
func TestPreflightNamesTheGroupsOtherAddresses(t *testing.T) {
	rows := []struct{ group, announcer, want string }{
		{"g", "cloud a private_ip", "[]"},
		{"h", "cloud a private_ip", "[]"},
		{"g", "exec /driver", "[]"},
		{"g", "cloud b private_ip", "[10.0.0.1]"},
		{"g", "cloud a private_ip", "[10.0.0.1 10.0.0.4]"},
	}
	text := "cloud a {\ndriver aws\n}\ncloud b {\ndriver aws\nfencing strict\n}\n"
	var instances []Instance
	for i, row := range rows {
		text += fmt.Sprintf("vrrp_instance V%d {\nvirtual_router_id %[1]d\nvirtual_ipaddress {\n10.0.0.%[1]d/24\n}\nannounce %s\n}\n", i+1, row.announcer)
		instances = append(instances, Instance{Name: fmt.Sprint("V", i+1), Group: row.group, Addresses: []Address{{Prefix: netip.MustParsePrefix(fmt.Sprintf("10.0.0.%d/24", i+1))}}})
	}
	file, diags := config.LoadBytes("x", []byte(text), config.Options{HostName: "lb1"})
	if file == nil {
		t.Fatal(diags)
	}
	units := unitsOf(file, instances)
	for i, row := range rows {
		var got []netip.Addr
		for _, a := range New(Config{}).request(&task{unit: units[i]}, message.Preflight).Beside {
			got = append(got, a.Address)
		}
		if fmt.Sprint(got) != row.want {
			t.Errorf("%s: %v, want %s", units[i].instance, got, row.want)
		}
	}
}

func TestOwnerKeepsPreflightWarning(t *testing.T) {
	var d diagnostics
	for i, step := range []struct {
		purpose       schedule.Purpose
		warning, want string
	}{
		{schedule.ForPreflight, "role", "role"}, {schedule.ForOwner, "", "role"},
		{schedule.ForOwner, "router", "router"}, {schedule.ForPreflight, "", "router"}, {schedule.ForOwner, "", ""},
	} {
		r := schedule.Reply{To: schedule.Request{Purpose: step.purpose}, Answer: message.Answer{OK: true, Warning: step.warning}}
		if d.record(testutil.Logger(t, "lb1"), api.Announcer{Wanted: true}, r); d.warning() != step.want {
			t.Errorf("step %d: %q, want %q", i, d.warning(), step.want)
		}
	}
}

func TestWhichAnnouncerAsksOnceInASplit(t *testing.T) {
	always := func(string) bool { return true }
	owned := func(by config.Announcement) *task {
		return &task{unit: unit{owned: true, by: config.Announcer{Kind: by}}}
	}
	for name, tt := range map[string]struct {
		config Config
		task   *task
		want   bool
	}{
		"a provider under cloud":  {Config{Apart: always}, &task{unit: unit{byProvider: true}}, true},
		"a command under routed":  {Config{ApartRouted: always}, owned(config.AnnounceExec), true},
		"BGP under routed":        {Config{ApartRouted: always}, owned(config.AnnounceBGP), false},
		"a command with its peer": {Config{}, owned(config.AnnounceExec), false},
	} {
		if got := (&Announcers{Config: tt.config}).mayHaveRival(tt.task); got != tt.want {
			t.Errorf("%s: got %v, want %v", name, got, tt.want)
		}
	}
}
