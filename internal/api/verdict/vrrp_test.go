package verdict

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
)

func TestAdviceBesideAVRRPPeer(t *testing.T) {
	peer := &api.VRRPMaster{Address: netip.MustParseAddr("192.0.2.2"), Priority: 40}
	stopped := []api.Service{{Name: "haproxy", State: api.ServiceDown, Cause: api.ServiceStopped}}
	for name, tt := range map[string]struct {
		router        api.VirtualRouter
		services      []api.Service
		want, without string
	}{
		"a stopped service":     {api.VirtualRouter{Master: peer}, stopped, "on lb1, run: systemctl enable --now haproxy", "hook"},
		"a hook may start it":   {api.VirtualRouter{Master: peer, HasMasterHook: true}, stopped, "if a hook starts haproxy, leave it stopped on lb1", "newer data"},
		"the node stays backup": {api.VirtualRouter{Master: peer, StaysBackup: true}, nil, "run there: systemctl restart raftvip", "haproxy"},
		"a steady peer":         {api.VirtualRouter{Up: true, Priority: 150, LastMaster: peer, LastMasterBest: 40}, nil, "VRRP does not show", "lowered"},
		"a failing peer":        {api.VirtualRouter{Up: true, Priority: 150, LastMaster: peer, LastMasterBest: 100}, nil, "from 100 to 40, so its check may be failing", "one node"},
	} {
		st := healthy()
		tt.router.Instance, tt.router.Mode, tt.router.Entitled = "web", "hybrid", true
		st.Cluster, st.Nodes, st.VRRP = api.Cluster{Leader: "lb1", Voters: 1}, st.Nodes[:1], []api.VirtualRouter{tt.router}
		st.Groups[0].Nodes[0].Services = tt.services
		Judge(&st, time.Now(), nil)
		if got := strings.Join(st.Warnings, "\n"); !strings.Contains(got, tt.want) || strings.Contains(got, tt.without) {
			t.Errorf("%s: status warns %q, want %q and not %q", name, got, tt.want, tt.without)
		}
	}
}

func TestAddressWithoutAVRRPMasterIsNotHealthy(t *testing.T) {
	peer := &api.VRRPMaster{Address: netip.MustParseAddr("192.0.2.2"), Priority: 100}
	for name, tt := range map[string]struct {
		asked   string
		routers []api.VirtualRouter
		want    api.HealthState
	}{
		"the owner":                   {"lb1", []api.VirtualRouter{{Instance: "web", Mode: "hybrid"}}, api.Unknown},
		"a standby":                   {"lb2", []api.VirtualRouter{{Instance: "web", Mode: "hybrid"}}, api.Unknown},
		"a witness":                   {"w", nil, api.Unknown},
		"a standby that hears one":    {"lb2", []api.VirtualRouter{{Instance: "web", Mode: "hybrid", Master: peer}}, api.Healthy},
		"an owner that is now master": {"lb1", []api.VirtualRouter{{Instance: "web", Mode: "hybrid", Up: true}}, api.Healthy},
	} {
		st := healthy()
		st.Node.Name, st.VRRP = tt.asked, tt.routers
		owner := &st.Groups[0].Nodes[0]
		owner.VRRPBackupOf, owner.NoVRRPMasterOf = []string{"web"}, []string{"web"}
		Judge(&st, time.Now(), nil)
		if st.Health.State != tt.want {
			t.Errorf("%s: status says %+v, want %s", name, st.Health, tt.want)
		}
	}
}

func TestPeerThatServesWithoutTheRoleIsNotHealthy(t *testing.T) {
	peer := &api.VRRPMaster{Address: netip.MustParseAddr("192.0.2.2"), Priority: 40}
	for _, tt := range []struct {
		selects, passes bool
		want            string
	}{{true, true, "vrrp-peer-unselected"}, {true, false, ""}, {false, true, ""}} {
		st := healthy()
		st.VRRP = []api.VirtualRouter{{Instance: "web", Mode: "hybrid", Master: peer}}
		term := &st.Nodes[0].Checks[0].Terms[0]
		term.SelectsOwner, term.OK = tt.selects, tt.passes
		Judge(&st, time.Now(), nil)
		if got := codesOf(st); got != tt.want {
			t.Errorf("selects_owner %v, passes %v: the problems are %q, want %q", tt.selects, tt.passes, got, tt.want)
		}
	}
}

func TestStatusAsksToWaitForAStartupDelay(t *testing.T) {
	for name, tt := range map[string]struct {
		delayedIn string
		drained   bool
		want      string
	}{
		"a standby in its delay":  {"web", false, "startup-delay"},
		"another group's delay":   {"db", false, ""},
		"a drained node's reboot": {"web", true, "startup-delay"},
	} {
		st := healthy()
		st.Groups[0].Nodes[1].DelayedIn, st.Nodes[1].Drained = []string{tt.delayedIn}, tt.drained
		Judge(&st, time.Now(), nil)
		if got, planned := codesOf(st), st.Health.Maintenance != nil; got != tt.want || planned != tt.drained {
			t.Errorf("%s: the problems are %q, planned: %v; want %q", name, got, planned, tt.want)
		}
	}
}

func TestWitnessBelievesAnyNodeThatHearsAVRRPMaster(t *testing.T) {
	for name, tt := range map[string]struct {
		hears, alive bool
		want         api.HealthState
	}{
		"a drained node hears one": {true, true, api.Degraded},
		"no node hears one":        {false, true, api.Outage},
		"that node has died":       {true, false, api.Outage},
	} {
		st := healthy()
		g := &st.Groups[0]
		st.Node.Name, st.Nodes[1].Alive, g.Owner, g.State = "w", tt.alive, "", "standby"
		g.Nodes[0].Eligible, g.Nodes[1].Eligible, g.Nodes[1].VRRPBackupOf = false, false, []string{"web"}
		if !tt.hears {
			g.Nodes[1].NoVRRPMasterOf = []string{"web"}
		}
		Judge(&st, time.Now(), nil)
		if st.Health.State != tt.want || strings.Contains(st.Health.Summary, "a VRRP router serves") != (tt.want != api.Outage) {
			t.Errorf("%s: status says %+v, want %s", name, st.Health, tt.want)
		}
	}
}
