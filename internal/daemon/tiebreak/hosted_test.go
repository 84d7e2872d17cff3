package tiebreak_test

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
)

// A hostedPair is two machines in different subnets, whose hook asks a provider for the address.
type hostedPair struct {
	*dt.World
	t              *testing.T
	owner, standby *dt.Machine
}

const hostedInstance = "WEB"

func addressless(priority int, lines ...string) string {
	return fmt.Sprintf("vrrp_instance WEB {\ninterface %s\nvirtual_router_id 51\npriority %d\n%s\n}\n", dt.Link, priority, strings.Join(lines, "\n"))
}

// withoutLAN builds a pair that has found no tie-breaker.
func withoutLAN(t *testing.T, first, second string, test func(hostedPair)) {
	t.Helper()
	dt.Run(t, func(t *testing.T, w *dt.World) {
		w.Hosting = new(dt.Hosting)
		w.Hosting.SetHabit(dt.HookHabit{Takes: time.Second})
		p := hostedPair{w, t, w.Add(first), w.Add(second)}
		p.standby.Renumber(netip.MustParseAddr("198.51.100.2"))
		w.LAN.Set(dt.LANFaults{Split: true})
		p.owner.Init()
		p.owner.Start()
		w.AwaitVoters(p.owner)
		testutil.Must(t, p.standby.Join(p.owner, dt.JoinOptions{}))
		p.standby.Start()
		time.Sleep(20 * time.Second)
		test(p)
	})
}

func routedPair(t *testing.T, first, second string, test func(hostedPair)) {
	t.Helper()
	withoutLAN(t, first, second, func(p hostedPair) {
		_, err := set(p.owner, "routed")
		testutil.Must(p.t, err)
		time.Sleep(20 * time.Second)
		p.settlesOn(p.owner)
		p.Hosting.Requests()
		test(p)
	})
}

func owns(m *dt.Machine) bool { return m.Running() && m.Status().Groups[0].State == "owner" }

// deliversTo waits until a machine is the only owner, and gets the clients.
func (p hostedPair) deliversTo(m *dt.Machine, within time.Duration) {
	p.t.Helper()
	for end := time.Now().Add(within); ; time.Sleep(100 * time.Millisecond) {
		rival := p.Machines[1-slices.Index(p.Machines, m)]
		holder := p.Hosting.Holder(hostedInstance)
		if holder == m && owns(m) && !owns(rival) {
			p.ForgetOverlaps()
			return
		}
		if time.Now().After(end) {
			p.t.Fatalf("after %v the provider delivers to %v; %v owns: %v, %v owns: %v", within, holder, m, owns(m), rival, owns(rival))
		}
	}
}

// settlesOn demands that a machine has the clients after some minutes, and that both nodes are content.
func (p hostedPair) settlesOn(m *dt.Machine) {
	p.t.Helper()
	time.Sleep(2 * time.Minute)
	p.deliversTo(m, 0)
	for _, asked := range p.Machines {
		if st := asked.Status(); len(st.Problems) > 0 {
			p.t.Fatalf("%v says %v, with %q", asked, st.Health, st.Warnings)
		}
	}
}

// wasAsked compares the requests since the last call.
func (p hostedPair) wasAsked(want ...*dt.Machine) {
	p.t.Helper()
	var got []*dt.Machine
	for _, r := range p.Hosting.Requests() {
		got = append(got, r.From)
	}
	if !slices.Equal(got, want) {
		p.t.Fatalf("the provider was asked by %v, want %v", got, want)
	}
}

// cutUplink takes a machine from its peer and from the provider.
func (p hostedPair) cutUplink(m *dt.Machine) (repair func()) {
	heal, reconnect := m.Isolate(), p.Hosting.Disconnect(m)
	return func() { reconnect(); heal() }
}

func (p hostedPair) split(lasts time.Duration) (heal func()) {
	heal = p.owner.CutFrom(p.standby)
	time.Sleep(lasts)
	return heal
}

func (p hostedPair) history() []api.Move {
	return dt.Must[[]api.Move](p.owner, api.PathHistory, struct{}{})
}

// routedEvents hold whatever the priorities are. A machine that boots again may preempt.
var routedEvents = map[string]func(hostedPair){
	"the owner loses power": func(p hostedPair) {
		time.Sleep(400 * time.Millisecond)
		powerOn := p.owner.PowerOff()
		p.deliversTo(p.standby, 4500*time.Millisecond)
		time.Sleep(time.Minute)
		powerOn()
		time.Sleep(3 * time.Second)
		p.wasAsked(p.standby)
	},
	"the standby reboots": func(p hostedPair) {
		for _, off := range []time.Duration{time.Second, 20 * time.Second, 10 * time.Minute} {
			powerOn := p.standby.PowerOff()
			time.Sleep(off)
			powerOn()
			p.settlesOn(p.owner)
		}
		p.wasAsked()
	},
	"a split heals": func(p hostedPair) {
		p.split(30 * time.Second)()
		p.wasAsked(p.standby)
		p.deliversTo(p.owner, 5*time.Second)
		p.settlesOn(p.owner)
		p.wasAsked(p.owner)
		moves := p.history()
		if last := moves[len(moves)-1]; !last.Overlap || !strings.Contains(last.Reason, "n2 also owned for 2") {
			p.t.Errorf("the last entry of the history is %+v, want the time for which n2 has owned", last)
		}
		p.owner.PowerOff()
		p.deliversTo(p.standby, 5*time.Second)
		if gap := p.standby.Status().Groups[0].Takeover.Gap; gap > 4 {
			p.t.Errorf("the next takeover states a gap of %v s", gap)
		}
	},
	"the standby is cut off, and returns": func(p hostedPair) {
		for _, lasts := range []time.Duration{4 * time.Second, 4300 * time.Millisecond, 7700 * time.Millisecond, time.Minute} {
			repair := p.cutUplink(p.standby)
			time.Sleep(lasts + time.Second)
			repair()
			p.settlesOn(p.owner)
			p.wasAsked(p.owner)
			if gap := p.LongestGap(); gap > 0 {
				p.t.Errorf("the address was silent for %v", gap)
			}
		}
	},
	"the loser's request arrives late": func(p hostedPair) {
		p.Hosting.SetHabit(dt.HookHabit{Takes: 40 * time.Second})
		heal := p.split(10 * time.Second)
		p.Hosting.SetHabit(dt.HookHabit{})
		heal()
		p.settlesOn(p.owner)
		p.wasAsked(p.standby, p.owner)
	},
	"the loser's hook retries until its uplink is back": func(p hostedPair) {
		p.Hosting.SetHabit(dt.HookHabit{Retries: 10})
		repair := p.cutUplink(p.standby)
		time.Sleep(10 * time.Second)
		repair()
		p.settlesOn(p.owner)
		p.wasAsked(p.standby, p.owner)
	},
	"the loser is off while the split heals": func(p hostedPair) {
		heal := p.split(20 * time.Second)
		powerOn := p.standby.PowerOff()
		heal()
		time.Sleep(10 * time.Second)
		powerOn()
		p.settlesOn(p.owner)
		p.wasAsked(p.standby, p.owner)
	},
	"the owner restarts in the split, and loses": func(p hostedPair) {
		heal := p.split(20 * time.Second)
		p.owner.Kill()
		p.owner.Start()
		time.Sleep(20 * time.Second)
		p.wasAsked(p.standby, p.owner)
		powerOn := p.owner.PowerOff()
		heal()
		powerOn()
		time.Sleep(time.Minute)
		p.ForgetOverlaps()
		if got := p.Hosting.Requests(); len(got) == 0 || got[0].From != p.standby {
			p.t.Errorf("the provider has got %v, want a request of %v first", got, p.standby)
		}
	},
	"a hand-over overtakes a slow request": func(p hostedPair) {
		p.Hosting.SetHabit(dt.HookHabit{Takes: 30 * time.Second})
		dt.Must[api.TransferResult](p.owner, api.PathTransfer, api.TransferRequest{})
		time.Sleep(5 * time.Second)
		p.Hosting.SetHabit(dt.HookHabit{})
		dt.Must[api.TransferResult](p.standby, api.PathTransfer, api.TransferRequest{})
		p.settlesOn(p.owner)
		p.wasAsked(p.owner, p.standby, p.owner)
	},
	"only heartbeats pass after a split": func(p hostedPair) {
		out, in := p.owner.Directions()
		heal := p.split(20 * time.Second)
		reconnect := p.Net.CutStreams(slices.Concat(out, in)...)
		heal()
		time.Sleep(10 * time.Second)
		p.ForgetOverlaps()
		if owns(p.owner) == owns(p.standby) {
			p.t.Errorf("both nodes own: %v, want one owner", owns(p.owner))
		}
		reconnect()
	},
}

func TestRoutedPair(t *testing.T) {
	const hook, stays = dt.MoveHook, "nopreempt"
	sites := []struct{ name, first, second string }{
		{"equal priorities", dt.File(100, hook), dt.File(100, hook)},
		{"no address", addressless(150, hook), addressless(100, hook)},
		{"a preferred owner", dt.File(150, hook), dt.File(100, hook)},
		{"a preferred standby", dt.File(100, hook, stays), dt.File(150, hook, stays)},
	}
	for _, site := range sites[:testutil.Size(len(sites), 2)] {
		for name, event := range routedEvents {
			t.Run(site.name+"/"+name, func(t *testing.T) { routedPair(t, site.first, site.second, event) })
		}
	}
}

func TestRoutedGroupsStayWhereTheyWere(t *testing.T) {
	file := func(web, db int) string {
		second := strings.NewReplacer("WEB", "DB", "51", "52", ".100/", ".101/").Replace(dt.File(db, dt.MoveHook))
		return "raft {\nownership separate\n}\n" + dt.File(web, dt.MoveHook) + second
	}
	withoutLAN(t, file(150, 100), file(100, 150), func(p hostedPair) {
		_, err := set(p.owner, "routed")
		testutil.Must(p.t, err)
		for _, cutOff := range p.Machines {
			time.Sleep(time.Minute)
			repair := p.cutUplink(cutOff)
			time.Sleep(30 * time.Second)
			repair()
			p.Hosting.Requests()
			time.Sleep(time.Minute)
			p.ForgetOverlaps()
			want := map[string]*dt.Machine{"WEB": p.owner, "DB": p.standby}
			for _, r := range p.Hosting.Requests() {
				if r.From != want[r.Instance] {
					p.t.Errorf("after %v has returned, %v has asked for %s", cutOff, r.From, r.Instance)
				}
			}
			for instance, m := range want {
				if got := p.Hosting.Holder(instance); got != m {
					p.t.Errorf("after %v has returned, %s goes to %v, want %v", cutOff, instance, got, m)
				}
			}
		}
	})
}

func TestRoutedOwnerThatFailsInASplitLeavesTheAddressToItsPeer(t *testing.T) {
	const tracks = "track_interface {\nuplink weight -60\n}"
	routedPair(t, dt.File(150, dt.MoveHook, tracks), dt.File(100, dt.MoveHook, tracks), func(p hostedPair) {
		heal := p.split(10 * time.Second)
		p.owner.Tracked.Set("uplink", false)
		time.Sleep(10 * time.Second)
		heal()
		time.Sleep(time.Minute)
		p.deliversTo(p.standby, 0)
		p.wasAsked(p.standby, p.standby)
	})
}

func TestSlowOrEndlessHookIsNoAlarm(t *testing.T) {
	for name, habit := range map[string]dt.HookHabit{"a minute": {Takes: 55 * time.Second}, "endless": {Endless: true}} {
		t.Run(name, func(t *testing.T) {
			routedPair(t, dt.File(100, dt.MoveHook), dt.File(100, dt.MoveHook), func(p hostedPair) {
				p.Hosting.SetHabit(habit)
				dt.Must[api.TransferResult](p.owner, api.PathTransfer, api.TransferRequest{})
				time.Sleep(5 * time.Second)
				if got, want := p.owner.Status().Health.String(), "healthy: n2 owns 192.0.2.100; notify_master is still running on n2"; got != want {
					p.t.Errorf("status says %q, want %q", got, want)
				}
				for range 30 {
					time.Sleep(5 * time.Second)
					if st := p.standby.Status(); len(st.Problems) > 0 {
						p.t.Fatalf("status warns %q", st.Warnings)
					}
				}
				powerOn := p.standby.PowerOff()
				time.Sleep(10 * time.Second)
				powerOn()
				p.settlesOn(p.owner)
				p.wasAsked(p.standby, p.owner)
			})
		})
	}
}

func TestNoDaemonChoosesRouted(t *testing.T) {
	const writer = "vrrp_script role {\nscript /bin/true\nselects_owner\n}\n"
	for name, tt := range map[string]struct {
		file  string
		suits bool
		fix   string
	}{
		"a master hook":   {dt.File(100, dt.MoveHook), true, "tiebreak set routed"},
		"no address":      {addressless(100, dt.MoveHook), true, "tiebreak set routed"},
		"an announcer":    {dt.File(100, "announce none"), true, "tiebreak set routed"},
		"only ARP":        {dt.File(100), false, "tiebreak set routed"},
		"a single writer": {writer + dt.File(100, dt.MoveHook, "track_script {\nrole\n}"), false, "name a register"},
	} {
		t.Run(name, func(t *testing.T) {
			withoutLAN(t, tt.file, tt.file, func(p hostedPair) {
				time.Sleep(3 * time.Minute)
				for _, m := range p.Machines {
					got := m.Status().Tiebreak
					if got.Mode != "owner" || got.NoLAN == "" || got.SuitsRouted != tt.suits || !strings.Contains(got.Problems[0].Fix.String(), tt.fix) {
						p.t.Errorf("%v has %+v; want tiebreak owner, SuitsRouted %v and the hint %q", m, got, tt.suits, tt.fix)
					}
				}
			})
		})
	}
}

func TestRoutedTimeoutIsKeepalivedsUnlessChosen(t *testing.T) {
	for name, tt := range map[string]struct {
		file string
		want time.Duration
	}{
		"the default":   {dt.File(100, dt.MoveHook), 3 * time.Second},
		"advert_int":    {dt.File(100, dt.MoveHook, "advert_int 0.5"), 1500 * time.Millisecond},
		"a chosen time": {"raft {\nheartbeat_timeout 300ms\n}\n" + dt.File(100, dt.MoveHook), dt.Heartbeat},
	} {
		t.Run(name, func(t *testing.T) {
			routedPair(t, tt.file, tt.file, func(p hostedPair) {
				timeout := func() time.Duration { return p.owner.Node().State().Heartbeat.Current }
				if got := timeout(); got != tt.want {
					p.t.Errorf("the timeout is %v, want %v", got, tt.want)
				}
				_, err := set(p.owner, "ssh://raftvip@nas.example.net/cells")
				testutil.Must(p.t, err)
				time.Sleep(time.Minute)
				if got := timeout(); got != dt.Heartbeat {
					p.t.Errorf("under a register the timeout is %v, want %v", got, dt.Heartbeat)
				}
			})
		})
	}
}

func TestRoutedIsRefusedBesideACloudDriver(t *testing.T) {
	inCloud(t, dt.File(100), func(p cloudPair) {
		if _, err := set(p.a, "routed"); err == nil || !strings.Contains(api.HintOf(err), "tiebreak set cloud") {
			p.t.Errorf("tiebreak set routed = %v with the hint %q, want a refusal that names cloud", err, api.HintOf(err))
		}
	})
}

func TestCloudDriverEndsRouted(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		w.Loopbacks = true
		m := w.Start(dt.File(100), dt.File(100))
		_, err := set(m[0], "routed")
		testutil.Must(t, err)
		dt.Must[api.SetResult](m[0], api.PathSet, api.SetRequest{Set: state.SetCommand{Cloud: new("aws")}, Force: true})
		time.Sleep(time.Minute)
		if got := m[0].Status().Tiebreak.Mode; got != "cloud" {
			t.Errorf("the tie-breaker is %s, want cloud", got)
		}
	})
}

func TestInstanceWithoutAnAddressHasAMaster(t *testing.T) {
	routedPair(t, addressless(150, dt.MoveHook), addressless(100, dt.MoveHook), func(p hostedPair) {
		says := func(m *dt.Machine, want string) {
			p.t.Helper()
			time.Sleep(5 * time.Second)
			if got := m.Status().Health.String(); !strings.HasPrefix(got, want) {
				p.t.Errorf("%v says %q, want %q", m, got, want)
			}
		}
		drain := func(m *dt.Machine, force bool) (api.Done, error) {
			return dt.Call[api.Done](m, api.PathDrain, api.DrainRequest{Node: m.Name, Drained: true, Force: force})
		}
		says(p.standby, "healthy: n1 is the master of WEB")
		if _, metrics := p.owner.Get("/metrics"); !strings.Contains(metrics, `raftvip_group_owner{group="default"} 1`) {
			p.t.Errorf("the metrics of the master do not name it:\n%s", metrics)
		}
		if done, err := drain(p.owner, false); err != nil || !strings.Contains(done.Message, "n2 is the master of WEB") {
			p.t.Errorf("drain = %+v, %v; want the new master", done, err)
		}
		if _, err := drain(p.standby, false); err == nil || !strings.Contains(err.Error(), "would leave WEB without a master") {
			p.t.Errorf("the drain of the last node = %v, want a refusal", err)
		}
		_, err := drain(p.standby, true)
		testutil.Must(p.t, err)
		says(p.owner, "outage: no node is the master of WEB")
	})
}

func TestRemovalOfASilentRoutedPeerNeedsForce(t *testing.T) {
	routedPair(t, addressless(150, dt.MoveHook), addressless(100, dt.MoveHook), func(p hostedPair) {
		p.owner.PowerOff()
		p.deliversTo(p.standby, 5*time.Second)
		if _, err := dt.Call[api.Done](p.standby, api.PathRemove, api.NodeRequest{Node: p.owner.Name}); err == nil {
			p.t.Error("node remove has removed a peer that may own")
		}
		dt.Must[api.Done](p.standby, api.PathRemove, api.NodeRequest{Node: p.owner.Name, Force: true})
		time.Sleep(time.Minute)
		p.deliversTo(p.standby, 0)
		p.wasAsked(p.standby)
	})
}

func TestHelperWithoutAnAddressLeavesTheLANToTheOthers(t *testing.T) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		w.Hosting = new(dt.Hosting)
		helper := strings.NewReplacer("WEB", "CRON", "51", "52").Replace(addressless(100, dt.MoveHook))
		file := "raft {\nownership separate\n}\n" + dt.File(100) + helper
		first, second := w.Add(file), w.Add(file)
		first.Init()
		first.Start()
		w.AwaitVoters(first)
		testutil.Must(t, second.Join(first, dt.JoinOptions{}))
		second.Start()
		for range 200 {
			time.Sleep(100 * time.Millisecond)
			if got := second.Status().Tiebreak; got != nil && got.SuitsRouted {
				t.Fatalf("join would set routed: %+v", got)
			}
		}
		if got := second.Status().Tiebreak; got.Mode != "lan" || !strings.Contains(got.Problems[0].Fix.String(), "tiebreak set routed") {
			t.Errorf("the pair has %+v, want lan with a hint about routed", got)
		}
	})
}
