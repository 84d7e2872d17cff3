package tiebreak_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
)

const register = "file:///register"

func set(m *daemontest.Machine, setting string) (api.Tiebreak, error) {
	return daemontest.Call[api.Tiebreak](m, api.PathTiebreakSet, api.TiebreakRequest{Setting: setting})
}

func TestEachSettingKeepsTheAddressUpAndItsPromise(t *testing.T) {
	for setting, survives := range testutil.SampleNamed(map[string]bool{"owner": false, "lan": true, register: true}) {
		t.Run(setting, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				all := w.Start(daemontest.File(150), daemontest.File(100))
				takeovers := w.Takeovers()
				for _, next := range []string{"owner", setting} {
					if got, err := set(all[1], next); err != nil || got.Setting != next || got.Pending {
						t.Fatalf("set %s: %+v, %v", next, got, err)
					}
				}
				time.Sleep(5 * time.Second)
				if shown := daemontest.Must[api.Tiebreak](all[0], api.PathTiebreak, struct{}{}); shown.Setting != setting || shown.Ready != survives || w.Takeovers() != takeovers {
					t.Errorf("the owner shows %+v after %d takeovers", shown, w.Takeovers()-takeovers)
				}
				all[0].PowerOff()
				time.Sleep(5 * time.Second)
				if got := w.Owner(daemontest.VIP); (got == all[1]) != survives {
					t.Errorf("%v owns after the loss of the owner", got)
				}
			})
		})
	}
}

// Two routers share one outside address. Only the owner has a route there, and that gateway ignores its questions.
func TestSilentGatewayDoesNotMatterIfThePeerHasNone(t *testing.T) {
	onLAN(t, daemontest.LANFaults{GatewayOff: true}, func(p lanPair) {
		p.LAN.Set(daemontest.LANFaults{GatewayOff: true, NoRouteOn: p.standby})
		for _, m := range p.Machines {
			if _, err := set(m, "lan"); !strings.Contains(api.HintOf(err), "raftvip tiebreak set lan gateway none") {
				p.t.Errorf("on %v, tiebreak set lan returns %v, and hints %q", m, err, api.HintOf(err))
			}
		}
		p.awaitSetting("lan gateway none")
		p.expect(p.standby, timeout*105/100, func() { p.owner.PowerOff() })
	})
}

func TestRefusedSettingChangesNothing(t *testing.T) {
	for name, tt := range testutil.SampleNamed(map[string]struct {
		peerFile, setting string
		fault             func(*daemontest.World)
		want              string
	}{
		"unknown word":       {setting: "coin", want: "must be off, owner, lan"},
		"absent register":    {setting: register, fault: func(w *daemontest.World) { w.Register.Break(daemontest.RegisterFault{Absent: true}) }, want: "connection refused"},
		"unmounted register": {setting: register, fault: func(w *daemontest.World) { w.Register.Break(daemontest.RegisterFault{Unmounted: true}) }, want: "cannot use"},
		"stopped peer":       {setting: register, fault: func(w *daemontest.World) { w.Machines[1].Stop() }, want: "n2 does not respond"},
		"the peer's file":    {setting: register, peerFile: "raft {\n tiebreak lan\n}\n", want: "raftvip.conf:2 on n2"},
	}) {
		t.Run(name, func(t *testing.T) {
			daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
				m := w.Start(daemontest.File(150), tt.peerFile+daemontest.File(100))[0]
				before := m.Node().State().Tiebreak
				if tt.fault != nil {
					tt.fault(w)
				}
				if _, err := set(m, tt.setting); err == nil || !strings.Contains(err.Error(), tt.want) {
					t.Errorf("the error is %v, want one with %q", err, tt.want)
				}
				time.Sleep(time.Second)
				if now := m.Node().State().Tiebreak; now != before || w.Owner(daemontest.VIP) != m {
					t.Errorf("the setting is %v after %v, and %v owns", now, before, w.Owner(daemontest.VIP))
				}
			})
		})
	}
}

func TestSettingInAFileAppliesAtAReload(t *testing.T) {
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		all := w.Start(daemontest.File(150), daemontest.File(100))
		if mode := all[0].Status().Tiebreak.Mode; mode != "lan" {
			t.Errorf("a new pair has the tie-breaker %q", mode)
		}
		if _, err := all[1].Reload("raft {\n tiebreak " + register + "\n}\n" + daemontest.File(100)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if got := all[0].Status().Tiebreak; got.Setting != register || !got.Ready {
			t.Errorf("the peer shows %+v", got)
		}
	})
}

// Each attempt starts a new driver, which knows nothing of the logins that were refused before.
func TestSSHSettingInAFileIsRetriedSlowly(t *testing.T) {
	testutil.Long(t)
	daemontest.Run(t, func(t *testing.T, w *daemontest.World) {
		const setting = "ssh://raftvip@nas.example.net/cells"
		const file = "raft {\n heartbeat_timeout 5s\n tiebreak " + setting + "\n}\n"
		heal := w.Register.Break(daemontest.RegisterFault{Absent: true})
		m := w.Start(file+daemontest.File(150), "raft {\n heartbeat_timeout 5s\n}\n"+daemontest.File(100))[0]
		time.Sleep(4 * time.Minute)
		if n := w.Register.TurnedAway(); n != 3 {
			t.Errorf("%d logins in four minutes, want 3", n)
		}
		heal()
		if _, err := m.Reload(file + daemontest.File(150)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Second)
		if got := m.Status().Tiebreak.Setting; got != setting {
			t.Errorf("after a reload the setting is %s", got)
		}
	})
}
