package tiebreak_test

import (
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
)

// stayingPair has nopreempt, so that only the tie-breaker moves the address.
func stayingPair(t *testing.T, file func(int, ...string) string, test func(hostedPair), lines ...string) {
	t.Helper()
	text := file(100, append(lines, dt.MoveHook, "nopreempt")...)
	routedPair(t, text, text, test)
}

func (p hostedPair) withClients() hostedPair {
	p.Hosting.AddClients(hostedInstance, dt.VIP)
	time.Sleep(5 * time.Second)
	return p
}

func (p hostedPair) says(m *dt.Machine, want string) {
	p.t.Helper()
	if got := m.Status().Health.String(); !strings.HasPrefix(got, want) {
		p.t.Errorf("%v says %q, want %q", m, got, want)
	}
}

func TestNodeThatClientsReachedStaysAfterASplit(t *testing.T) {
	away := func(p hostedPair, m *dt.Machine, lasts time.Duration) {
		repair := p.cutUplink(m)
		time.Sleep(lasts)
		repair()
	}
	ownersUplink := func(p hostedPair) {
		away(p.withClients(), p.owner, 12*time.Second)
		p.deliversTo(p.standby, 3*time.Second)
		for range 3 { // it flaps
			time.Sleep(10 * time.Second)
			away(p, p.owner, 12*time.Second)
		}
		p.settlesOn(p.standby)
		for _, r := range p.Hosting.Requests() {
			if r.From != p.standby {
				p.t.Errorf("%v has asked for the address", r.From)
			}
		}
	}
	standbysUplink := func(p hostedPair) {
		away(p.withClients(), p.standby, time.Minute)
		p.settlesOn(p.owner)
		p.wasAsked(p.owner)
	}
	for name, tt := range map[string]struct {
		file func(int, ...string) string
		test func(hostedPair)
	}{
		"the owner's uplink fails":     {dt.File, ownersUplink},
		"the same, without an address": {addressless, ownersUplink},
		"the standby's uplink fails":   {dt.File, standbysUplink},
		"that too, without an address": {addressless, standbysUplink},
		"a long split": {dt.File, func(p hostedPair) {
			p.withClients().split(30 * time.Second)()
			p.settlesOn(p.standby)
			p.wasAsked(p.standby, p.standby)
		}},
		"a split ends just after the provider's move": {dt.File, func(p hostedPair) {
			p.Hosting.SetHabit(dt.HookHabit{Takes: 20 * time.Second})
			p.withClients().split(26 * time.Second)()
			p.settlesOn(p.owner)
			p.wasAsked(p.standby, p.owner)
		}},
		"without an address, the owner receives just before the heal": {addressless, func(p hostedPair) {
			repair := p.withClients().cutUplink(p.owner)
			time.Sleep(20 * time.Second)
			defer p.Hosting.AddNeighbour(p.owner)()
			time.Sleep(2 * time.Second)
			repair()
			p.settlesOn(p.standby)
		}},
		"the stand-in's firewall drops the clients": {dt.File, func(p hostedPair) {
			p.Hosting.Wall(p.standby)
			p.withClients().split(40 * time.Second)()
			p.settlesOn(p.owner)
		}},
		"without an address, only the stand-in's hook gets replies": {addressless, func(p hostedPair) {
			defer p.Hosting.AddNeighbour(p.standby)()
			p.split(20 * time.Second)()
			p.settlesOn(p.owner)
		}},
		"an idle site": {dt.File, func(p hostedPair) {
			away(p, p.owner, 12*time.Second)
			p.settlesOn(p.owner)
		}},
	} {
		t.Run(name, func(t *testing.T) { stayingPair(t, tt.file, tt.test) })
	}
}

func TestFlappingSplitDoesNotDelayTheMoveBack(t *testing.T) {
	stayingPair(t, dt.File, func(p hostedPair) {
		p.withClients()
		for range 10 {
			p.split(5 * time.Second)()
			p.deliversTo(p.owner, 6*time.Second)
			time.Sleep(12 * time.Second)
		}
	})
}

func TestPreemptionFollowsAHeal(t *testing.T) {
	routedPair(t, dt.File(150, dt.MoveHook), dt.File(100, dt.MoveHook), func(p hostedPair) {
		p.withClients().split(30 * time.Second)()
		p.deliversTo(p.standby, 3*time.Second)
		p.settlesOn(p.owner)
	})
}

func TestRoutedNodeListensBeforeItTakesOver(t *testing.T) {
	const tracks = "track_interface {\nuplink\n}"
	for name, lasts := range map[string]time.Duration{"after a long fault": 20 * time.Second, "after a short one": time.Second} {
		t.Run(name, func(t *testing.T) {
			stayingPair(t, dt.File, func(p hostedPair) {
				heal := p.split(5 * time.Second)
				p.owner.Tracked.Set("uplink", false)
				time.Sleep(lasts)
				p.owner.Tracked.Set("uplink", true)
				time.Sleep(2 * time.Second) // the port forwards later
				heal()
				p.settlesOn(p.standby)
				p.wasAsked(p.standby, p.standby)
			}, tracks)
		})
	}
	t.Run("and then takes over from a dead peer", func(t *testing.T) {
		stayingPair(t, dt.File, func(p hostedPair) {
			p.standby.Tracked.Set("uplink", false)
			p.owner.PowerOff()
			time.Sleep(time.Minute)
			p.standby.Tracked.Set("uplink", true)
			p.deliversTo(p.standby, 5500*time.Millisecond)
		}, tracks)
	})
	t.Run("after its tunnel has returned", func(t *testing.T) {
		stayingPair(t, dt.File, func(p hostedPair) {
			p.standby.Stop()
			p.standby.Tunnels = []string{peerLink}
			p.standby.Start()
			time.Sleep(time.Minute)
			moveToPeerLink(p.standby)
			heal := p.owner.CutFrom(p.standby)
			setCarrier(p.standby, false)
			time.Sleep(1500 * time.Millisecond)
			setCarrier(p.standby, true)
			time.Sleep(2500 * time.Millisecond) // its handshake
			heal()
			p.settlesOn(p.owner)
			p.wasAsked()
		})
	})
}

func TestStartupDelayLetsTheTunnelComeUp(t *testing.T) {
	file := "global_defs {\nvrrp_startup_delay 15\n}\n" + dt.File(100, dt.MoveHook)
	routedPair(t, file, file, func(p hostedPair) {
		powerOn, heal := p.standby.PowerOff(), p.owner.CutFrom(p.standby)
		powerOn()
		time.Sleep(12 * time.Second)
		heal()
		p.settlesOn(p.owner)
		p.wasAsked()

		p.standby.PowerOff()()
		time.Sleep(6 * time.Second)
		p.owner.PowerOff()
		p.deliversTo(p.standby, 4500*time.Millisecond) // it has heard its peer

		p.standby.PowerOff()()
		time.Sleep(10 * time.Second)
		p.deliversTo(p.standby, 10*time.Second)
	})
}

func TestOwnerRepairsAWrongDelivery(t *testing.T) {
	const outage = "outage: n1 has 192.0.2.100, but clients may reach the wrong machine: the network delivers to the standby"
	transfer := func(p hostedPair, habit dt.HookHabit) {
		p.Hosting.SetHabit(habit)
		dt.Must[api.TransferResult](p.owner, api.PathTransfer, api.TransferRequest{})
		time.Sleep(5 * time.Second)
	}
	for name, test := range map[string]func(hostedPair){
		"a late request": func(p hostedPair) {
			p.withClients().Hosting.SetHabit(dt.HookHabit{Takes: 20 * time.Second})
			p.Hosting.Assign(hostedInstance, p.standby)
			time.Sleep(25 * time.Second)
			p.says(p.owner, outage)
			p.says(p.standby, outage)
			p.deliversTo(p.owner, 10*time.Second)
			time.Sleep(3 * time.Second)
			p.says(p.standby, "healthy")
			p.settlesOn(p.owner)
			p.wasAsked(p.standby, p.owner)
		},
		"a hook that hides its failure": func(p hostedPair) {
			transfer(p.withClients(), dt.HookHabit{Lost: true})
			p.Hosting.SetHabit(dt.HookHabit{})
			p.deliversTo(p.standby, 2*time.Minute)
			p.settlesOn(p.standby)
			p.wasAsked(p.standby)
		},
		"a queued move is none": func(p hostedPair) {
			transfer(p.withClients(), dt.HookHabit{Queues: true, Takes: 110 * time.Second})
			time.Sleep(100 * time.Second)
			p.says(p.standby, "healthy")
			p.settlesOn(p.standby)
			p.wasAsked(p.standby)
		},
		"a running hook is none": func(p hostedPair) {
			transfer(p.withClients(), dt.HookHabit{Takes: 110 * time.Second})
			p.settlesOn(p.standby)
			p.wasAsked(p.standby)
		},
		"packets that the owner gets too are none": func(p hostedPair) {
			p.withClients().Hosting.AddNeighbour(p.standby)
			p.settlesOn(p.owner)
			p.wasAsked()
		},
		"stray packets on an idle site are none": func(p hostedPair) {
			for range 10 {
				remove := p.Hosting.AddNeighbour(p.standby)
				time.Sleep(2 * time.Second)
				remove()
				time.Sleep(30 * time.Second)
			}
			p.settlesOn(p.owner)
			p.wasAsked()
		},
	} {
		t.Run(name, func(t *testing.T) { stayingPair(t, dt.File, test) })
	}
	t.Run("a real server's packets are none", func(t *testing.T) {
		file := "raft {\ndirect_routing " + dt.VIP.String() + " 80\n}\n" + dt.File(100, dt.MoveHook)
		routedPair(t, file, file, func(p hostedPair) {
			p.Hosting.AddNeighbour(p.standby)
			p.settlesOn(p.owner)
			p.wasAsked()
		})
	})
}

func TestNodeWhoseRoutedPeerIsSilentCannotTell(t *testing.T) {
	for name, file := range map[string]func(int, ...string) string{"an address": dt.File, "no address": addressless} {
		for _, i := range []int{0, 1} {
			t.Run(name+[]string{", the owner", ", the standby"}[i], func(t *testing.T) {
				stayingPair(t, file, func(p hostedPair) {
					m := p.Machines[i]
					p.cutUplink(m)
					m.Tracked.Set(dt.Link, false)
					m.Host().ChangeLink(dt.Link, func(l *vip.Link) { l.Running = false })
					for range 5 {
						time.Sleep(4 * time.Second)
						p.says(m, "unknown: this node cannot tell")
					}
					p.ForgetOverlaps()
				})
			})
		}
	}
}

func TestStoppedRoutedPeerServesNothing(t *testing.T) {
	stayingPair(t, dt.File, func(p hostedPair) {
		p.standby.Stop()
		time.Sleep(10 * time.Second)
		p.owner.Tracked.Set("uplink", false)
		time.Sleep(10 * time.Second)
		p.says(p.owner, "outage")
	}, "track_interface {\nuplink\n}")
}

func TestMasterHookOfTheDefaultInstanceNeedsAnAddress(t *testing.T) {
	file := "vrrp_instance default {\n" + dt.MoveHook + "\n}\n"
	withoutLAN(t, file, file, func(p hostedPair) {
		warns := func() bool {
			return strings.Contains(strings.Join(p.owner.Status().Warnings, "\n"), "default never runs")
		}
		if !warns() {
			p.t.Errorf("status warns %q, want the hook that never runs", p.owner.Status().Warnings)
		}
		for _, m := range p.Machines {
			_, err := m.Reload(addressless(100, dt.MoveHook))
			testutil.Must(p.t, err)
		}
		time.Sleep(time.Minute)
		if warns() || p.Hosting.Holder(hostedInstance) == nil {
			p.t.Errorf("after the renaming, status warns %q, and the provider delivers to %v", p.owner.Status().Warnings, p.Hosting.Holder(hostedInstance))
		}
	})
}

func TestRoutedPairOutwaitsOnlyTheRestartOfAProxy(t *testing.T) {
	for service, stays := range map[string]bool{"haproxy": true, "redis": false} {
		t.Run(service, func(t *testing.T) {
			stayingPair(t, addressless, func(p hostedPair) {
				for _, m := range p.Machines {
					m.Units.Set(service, true)
				}
				dt.Must[api.Done](p.owner, api.PathTrack, api.TrackRequest{Service: service, Tracked: true})
				time.Sleep(15*time.Second + 300*time.Millisecond)
				p.owner.Units.Kill(service)
				for _, runs := range []bool{false, true} {
					time.Sleep(30 * time.Millisecond)
					p.owner.Units.Set(service, runs)
				}
				if stays {
					p.settlesOn(p.owner)
					p.wasAsked()
					p.owner.Units.Kill(service)
				}
				p.deliversTo(p.standby, 5*time.Second)
			})
		})
	}
}

func TestMasterHookThatFailedInASplitIsOutdatedAfterIt(t *testing.T) {
	stayingPair(t, addressless, func(p hostedPair) {
		has := func(line string) {
			p.t.Helper()
			if _, metrics := p.standby.Get("/metrics"); !strings.Contains(metrics, line) {
				p.t.Errorf("the standby's metrics lack %s", line)
			}
		}
		const succeeded = `raftvip_hook_last_success{hook="notify_master",kind="instance",name="WEB"} `
		p.Hosting.SetHabit(dt.HookHabit{Fails: true})
		heal := p.split(10 * time.Second)
		has(succeeded + "0")
		p.Hosting.SetHabit(dt.HookHabit{})
		heal()
		p.settlesOn(p.owner)
		has(succeeded + "1")
		has(`keepalived_vrrp_state{iname="WEB",intf="` + dt.Link + `",ip_address="",vrid="51"} 1`)
	})
}
