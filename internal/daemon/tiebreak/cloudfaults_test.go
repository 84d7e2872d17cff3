package tiebreak_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
)

// recovery is the time after the end of a provider's fault by which a node that can serve has the address.
const recovery = 30*time.Second + daemontest.CloudDelay

// stranger is a machine outside the cluster.
const stranger = "i-other"

// removesFirst is a file whose way leaves the address unassigned during each move.
var removesFirst = "cloud eu {\n driver gcp\n fencing provider\n timeout 15s\n}\n" + daemontest.File(100, "announce cloud eu alias_ip")

var apiFaults = map[string]daemontest.CloudFault{
	"hangs": daemontest.CloudHangs, "denies": daemontest.CloudDenies, "throttles": daemontest.CloudThrottles, "aborts": daemontest.CloudAborts,
}

func (p cloudPair) track(service string) {
	for _, m := range p.Machines {
		m.Units.Set(service, true)
	}
	daemontest.Must[api.Done](p.a, api.PathTrack, api.TrackRequest{Service: service, Tracked: true})
	time.Sleep(15 * time.Second)
}

var errBackend = errors.New("status 503")

// failCheck gives the cluster a check, and returns when it has failed for a while on some machines.
func (p cloudPair) failCheck(on ...*daemontest.Machine) {
	p.set(state.SetCommand{Check: new("http://127.0.0.1/health")})
	time.Sleep(15 * time.Second)
	for _, m := range on {
		m.Units.Respond(errBackend)
	}
	time.Sleep(6 * time.Second)
}

// These warnings tell an operator to restart the daemon if the peer is off.
const (
	movedAway   = "moved the addresses away"
	stillListed = "the provider still lists"
)

func warns(m *daemontest.Machine, text string) bool {
	return strings.Contains(fmt.Sprint(m.Status().Warnings), text)
}

func (p cloudPair) hadOutage(on *daemontest.Machine, text string) bool {
	history := daemontest.Must[[]api.Move](on, api.PathHistory, struct{}{})
	return slices.ContainsFunc(history, func(m api.Move) bool { return m.Outage && strings.Contains(m.Reason, text) })
}

func TestFailoverFollowsTheProvidersRecovery(t *testing.T) {
	testutil.Long(t)
	loseService := func(p cloudPair) { p.a.Units.Set("haproxy", false) }
	for name, fault := range apiFaults {
		for _, loss := range []struct {
			name, file string
			do         func(cloudPair)
		}{
			{"power", daemontest.File(100), func(p cloudPair) { p.a.PowerOff() }},
			{"service", daemontest.File(100), loseService},
			{"guarded service", guardedCloud + daemontest.File(100, "announce cloud eu private_ip"), loseService},
		} {
			t.Run(name+"/"+loss.name, func(t *testing.T) {
				inCloud(t, loss.file, func(p cloudPair) {
					p.track("haproxy")
					p.Cloud.Counts()
					p.Cloud.Set(fault)
					loss.do(p)
					time.Sleep(170 * time.Second)
					if _, requests := p.Cloud.Counts(); requests > 50 {
						p.t.Errorf("%d requests during the fault", requests)
					}
					p.Cloud.Set(daemontest.CloudWorks)
					p.ends(recovery, p.b, 1)
				})
			})
		}
	}
}

func TestCloudPairOnABadDay(t *testing.T) {
	testutil.Long(t)
	takesBackAlone := func(from string) func(cloudPair) {
		return func(p cloudPair) {
			p.b.PowerOff()
			for range 2 {
				time.Sleep(40 * time.Second)
				p.Cloud.Assign(daemontest.VIP, from)
				p.ends(recovery, p.a, 1)
			}
		}
	}
	splitsUnder := func(fault daemontest.CloudFault) func(cloudPair) {
		return func(p cloudPair) {
			p.Cloud.Set(fault)
			p.a.CutFrom(p.b)
			p.ends(time.Minute, p.b, 1)
		}
	}
	for name, test := range map[string]func(cloudPair){
		"a list without a holder does not undo a failover": splitsUnder(daemontest.CloudNamesNobody),
		"an updating interface does not undo a failover":   splitsUnder(daemontest.CloudNamesPrevious),
		"a survivor takes an unassigned address":           takesBackAlone(""),
		"a survivor takes the address from a stranger":     takesBackAlone(stranger),
		"stale reads do not demote a survivor": func(p cloudPair) {
			p.Cloud.Set(daemontest.CloudLags)
			p.a.PowerOff()
			p.ends(8*time.Second, p.b, 1)
			for range 30 {
				p.ends(time.Second, p.b, 0)
			}
		},
		"stale reads are no outage": func(p cloudPair) {
			p.Cloud.Set(daemontest.CloudLags)
			daemontest.Must[api.TransferResult](p.a, api.PathTransfer, api.TransferRequest{})
			for range 15 {
				if time.Sleep(time.Second); p.b.Status().Health.State == api.Outage {
					p.t.Fatal(p.b.Status().Warnings)
				}
			}
		},
		"a node whose move has failed is not avoided when it is needed": func(p cloudPair) {
			p.track("haproxy")
			p.Cloud.Set(daemontest.CloudDenies)
			p.beginTransfer(p.a)
			p.ends(20*time.Second, p.a, 0)
			p.Cloud.Set(daemontest.CloudWorks)
			p.a.Units.Set("haproxy", false)
			p.ends(recovery, p.b, 1)
		},
		"a split moves the address once": func(p cloudPair) {
			p.a.CutFrom(p.b)
			p.ends(2*time.Minute, p.b, 1)
			if p.hadOutage(p.a, "not to the owner") {
				p.t.Error("the history takes the peer's move for an outage")
			}
		},
		"the retries of a split do not undo each other": func(p cloudPair) {
			p.Cloud.SlowDown(25 * time.Second)
			p.a.CutFrom(p.b)
			time.Sleep(time.Minute)
			p.Cloud.Counts()
			p.ends(time.Minute, p.b, 0)
		},
		"a survivor retries until it has an unassigned address": func(p cloudPair) {
			p.b.PowerOff()
			p.Cloud.Set(daemontest.CloudAborts)
			p.Cloud.Assign(daemontest.VIP, "")
			time.Sleep(100 * time.Second)
			p.Cloud.Set(daemontest.CloudWorks)
			p.ends(recovery, p.a, 1)
		},
		"a split comes to rest although moves outlast the timeout": func(p cloudPair) {
			p.Cloud.SlowDown(40 * time.Second)
			p.a.CutFrom(p.b)
			time.Sleep(3 * time.Minute)
			p.Cloud.Counts()
			p.ends(2*time.Minute, p.Cloud.Holder(daemontest.VIP), 0)
		},
	} {
		t.Run(name, func(t *testing.T) { inCloud(t, daemontest.File(100), test) })
		t.Run(name+", removing first", func(t *testing.T) { inCloud(t, removesFirst, test) })
	}
}

func TestStandbyWithAFailingCheckInTheCloud(t *testing.T) {
	testutil.Long(t)
	for name, test := range map[string]func(cloudPair){
		"leaves a healthy owner alone until it passes": func(p cloudPair) {
			p.failCheck(p.b)
			p.a.CutFrom(p.b)
			p.ends(30*time.Second, p.a, 0)
			p.says(p.b, api.Outage, "its check http://127.0.0.1/health fails")
			p.a.PowerOff()
			p.b.Units.Respond(nil)
			p.ends(10*time.Second, p.b, 1)
		},
		"replaces an owner that ran its backend": func(p cloudPair) {
			p.failCheck()
			p.a.PowerOff()
			p.b.Units.Respond(errBackend)
			p.ends(8*time.Second, p.b, 1)
		},
		"replaces an owner whose backend has ended just before it": func(p cloudPair) {
			p.failCheck()
			p.b.Units.Respond(errBackend)
			time.Sleep(2 * time.Second)
			p.a.PowerOff()
			p.ends(8*time.Second, p.b, 1)
		},
		"replaces an owner that reboots": func(p cloudPair) {
			p.failCheck(p.b)
			p.a.Stop()
			p.ends(8*time.Second, p.b, 1)
		},
		"takes over in a split that also cuts its backend": func(p cloudPair) {
			p.failCheck()
			heal := p.a.CutFrom(p.b)
			p.b.Units.Respond(errBackend)
			p.ends(time.Minute, p.b, 1)
			heal()
			p.ends(time.Minute, p.a, 1)
		},
		"replaces an owner whose check has failed too": func(p cloudPair) {
			p.failCheck(p.a, p.b)
			p.a.PowerOff()
			p.ends(10*time.Second, p.b, 1)
		},
		"leaves the address with the machine that an operator has chosen instead": func(p cloudPair) {
			p.failCheck(p.b)
			p.a.PowerOff()
			time.Sleep(30 * time.Second)
			p.Cloud.Assign(daemontest.VIP, stranger)
			time.Sleep(recovery)
			if moves, _ := p.Cloud.Counts(); moves > 0 {
				p.t.Errorf("%v has taken the address", p.Cloud.Holder(daemontest.VIP))
			}
		},
		"takes over after a restart, which forgets the owner's check": func(p cloudPair) {
			p.failCheck(p.b)
			p.a.PowerOff()
			time.Sleep(10 * time.Second)
			namesRestart := func(found api.Problem) bool { return strings.Contains(found.Fix.String(), "systemctl restart raftvip") }
			if problems := p.b.Status().Problems; !slices.ContainsFunc(problems, namesRestart) {
				p.t.Errorf("the status does not name the restart: %+v", problems)
			}
			p.b.Stop()
			p.b.Start()
			p.ends(recovery, p.b, 1)
		},
		"takes an address that nobody has": func(p cloudPair) {
			p.failCheck(p.b)
			p.a.PowerOff()
			p.Cloud.Assign(daemontest.VIP, "")
			p.ends(recovery, p.b, 1)
		},
	} {
		t.Run(name, func(t *testing.T) { inCloud(t, daemontest.File(100), test) })
	}
}

func TestNodeWithoutItsServiceLeavesTheAddressWithAStranger(t *testing.T) {
	testutil.Long(t)
	plain, nothing := daemontest.File(100), func(cloudPair) {}
	for name, tt := range map[string]struct {
		files         []string
		before, later func(cloudPair)
	}{
		"a pair":         {[]string{plain, plain}, nothing, nothing},
		"a guarded pair": {slices.Repeat([]string{guardedCloud + daemontest.File(100, "announce cloud eu private_ip")}, 2), nothing, nothing},
		"a lagging list": {[]string{plain, plain}, func(p cloudPair) { p.Cloud.Set(daemontest.CloudNamesNobody) }, nothing},
		"a survivor":     {[]string{plain, plain}, func(p cloudPair) { p.b.PowerOff() }, nothing},
		"three nodes":    {[]string{plain, plain, plain}, nothing, func(p cloudPair) { p.a.Stop(); p.a.Start() }},
		"both restart":   {[]string{plain, plain}, nothing, func(p cloudPair) { p.b.Stop(); p.a.Stop(); p.a.Start(); p.b.Start() }},
	} {
		t.Run(name, func(t *testing.T) {
			clusterInCloud(t, tt.files, func(p cloudPair) {
				p.track("haproxy")
				tt.before(p)
				for _, m := range slices.Backward(p.Machines) {
					m.Units.Set("haproxy", false)
					time.Sleep(3 * time.Second)
				}
				p.Cloud.Assign(daemontest.VIP, stranger)
				time.Sleep(recovery)
				tt.later(p)
				time.Sleep(recovery)
				if moves, requests := p.Cloud.Counts(); moves > 0 || requests > 30 {
					p.t.Fatalf("%d moves and %d requests", moves, requests)
				}
				p.says(p.a, api.Outage, stranger)
				p.a.Units.Set("haproxy", true)
				p.ends(15*time.Second, p.a, 1)
			})
		})
	}
}

func TestUnassignedAddressIsTakenBackOnlyOnceAServiceRuns(t *testing.T) {
	testutil.Long(t)
	inCloud(t, daemontest.File(100), func(p cloudPair) {
		p.track("haproxy")
		for _, m := range slices.Backward(p.Machines) {
			m.Units.Set("haproxy", false)
			time.Sleep(3 * time.Second)
		}
		p.Cloud.Assign(daemontest.VIP, "")
		time.Sleep(recovery)
		if moves, _ := p.Cloud.Counts(); moves > 0 {
			p.t.Fatalf("%d moves", moves)
		}
		p.b.Units.Set("haproxy", true)
		p.ends(15*time.Second, p.b, 1)
	})
}

func TestRestartedNodeAsksOnlyWithASignOfItsService(t *testing.T) {
	testutil.Long(t)
	restartSlowly := func(m *daemontest.Machine) {
		m.Units.AnswerAfter(20 * time.Second)
		m.Stop()
		m.Start()
	}
	for name, test := range map[string]func(cloudPair){
		"a dead service leaves the address with its replacement": func(p cloudPair) {
			p.a.Units.Set("haproxy", false)
			time.Sleep(3 * time.Second)
			p.Cloud.Assign(daemontest.VIP, stranger)
			restartSlowly(p.a)
			time.Sleep(time.Minute)
			if moves, _ := p.Cloud.Counts(); moves > 0 {
				p.t.Errorf("%v has taken the address", p.Cloud.Holder(daemontest.VIP))
			}
		},
		"a running service does not wait for systemd": func(p cloudPair) {
			p.Cloud.Assign(daemontest.VIP, p.b.Name)
			restartSlowly(p.a)
			p.ends(10*time.Second, p.a, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCloud(t, daemontest.File(100), func(p cloudPair) {
				p.track("haproxy")
				p.b.PowerOff()
				time.Sleep(5 * time.Second)
				test(p)
			})
		})
	}
}

func TestRepeatedDrainWaitsForTheProvider(t *testing.T) {
	testutil.Long(t)
	drain := func(p cloudPair) error {
		_, err := daemontest.Call[api.Done](p.a, api.PathDrain, api.DrainRequest{Node: "n1", Drained: true})
		return err
	}
	for name, fault := range map[string]func(cloudPair){
		"a slow move": func(p cloudPair) { p.Cloud.SlowDown(50 * time.Second) },
		"an API that fails for a while": func(p cloudPair) {
			p.Cloud.Set(daemontest.CloudAborts)
			time.AfterFunc(30*time.Second, func() { p.Cloud.Set(daemontest.CloudWorks) })
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCloud(t, daemontest.File(100), func(p cloudPair) {
				fault(p)
				for range 3 {
					if err := drain(p); err != nil && !strings.Contains(api.HintOf(err), "to wait longer") {
						p.t.Fatalf("drain returns %v, and hints %q", err, api.HintOf(err))
					}
				}
				if err := drain(p); err != nil {
					p.t.Fatalf("the fourth drain returns %v", err)
				}
				p.ends(0, p.b, 1)
			})
		})
	}
	t.Run("a refusal, which no wait ends", func(t *testing.T) {
		inCloud(t, daemontest.File(100), func(p cloudPair) {
			p.Cloud.Set(daemontest.CloudDenies)
			for range 2 {
				if err := drain(p); !strings.Contains(fmt.Sprint(err), "not authorized") || strings.Contains(api.HintOf(err), "to wait longer") {
					p.t.Fatalf("drain returns %v, and hints %q", err, api.HintOf(err))
				}
				time.Sleep(10 * time.Second)
			}
			p.Cloud.Set(daemontest.CloudWorks)
			time.Sleep(recovery)
			if err := drain(p); err != nil {
				p.t.Fatalf("after the repair, drain returns %v", err)
			}
			p.ends(0, p.b, 1)
		})
	})
}

func TestSurvivorNamesAnAddressThatWasDeletedWithItsPeer(t *testing.T) {
	testutil.Long(t)
	inCloud(t, daemontest.File(100), func(p cloudPair) {
		p.a.PowerOff()
		p.Cloud.Set(daemontest.CloudDeletes)
		p.Cloud.Assign(daemontest.VIP, "")
		for _, after := range []time.Duration{5 * time.Second, 10 * time.Minute} { // before and after a preflight
			time.Sleep(after)
			p.says(p.b, api.Outage, "no such address")
			if first := p.b.Status().Problems[0]; warns(p.b, "must reach the provider") || !strings.Contains(first.Fix.String(), "create the address again") {
				p.t.Errorf("after %v, the status has %+v", after, p.b.Status().Problems)
			}
		}
		p.Cloud.Assign(daemontest.VIP, p.b.Name)
		p.ends(recovery, p.b, 0)
	})
}

func TestUnassignedAddressIsAnOutageInStatusAndHistory(t *testing.T) {
	inCloud(t, daemontest.File(100), func(p cloudPair) {
		p.Cloud.Set(daemontest.CloudAborts)
		p.Cloud.Assign(daemontest.VIP, "")
		time.Sleep(11 * time.Second)
		p.says(p.b, api.Outage, "to no machine")
		p.Cloud.Set(daemontest.CloudWorks)
		p.ends(recovery, p.a, 1)
		p.Cloud.Assign(daemontest.VIP, stranger)
		p.ends(recovery, p.a, 1)
		if !p.hadOutage(p.b, "to no machine") || !p.hadOutage(p.b, stranger) {
			p.t.Error("the history lacks an outage")
		}
	})
}

func TestCloudOwnerWithoutItsLinkClaimsAnOutageOnlyIfItKnows(t *testing.T) {
	testutil.Long(t)
	for want, losePeer := range map[api.HealthState]func(cloudPair){
		api.Unknown: func(p cloudPair) { p.a.Isolate() },
		api.Outage:  func(p cloudPair) { p.b.PowerOff() }, // the API answers on another link
	} {
		inCloud(t, daemontest.File(100), func(p cloudPair) {
			p.failCheck()
			losePeer(p)
			p.a.Host().ChangeLink(daemontest.Link, func(l *vip.Link) { l.Up, l.Running = false, false })
			p.a.Units.Respond(errBackend)
			time.Sleep(10 * time.Second)
			p.says(p.a, want, "status 503")
		})
	}
}

func TestRefusedTokenDoesNotHideASurvivorsOutage(t *testing.T) {
	testutil.Long(t)
	inCloud(t, daemontest.File(100), func(p cloudPair) {
		p.failCheck()
		p.Cloud.Set(daemontest.CloudDenies)
		p.b.PowerOff()
		p.a.Units.Respond(errBackend)
		time.Sleep(10 * time.Second)
		p.says(p.a, api.Outage, "status 503")
	})
}

func TestStandInReportsAMoveThatNoReadShows(t *testing.T) {
	testutil.Long(t)
	for name, then := range map[string]func(cloudPair){
		"it yields after a minute": func(p cloudPair) { time.Sleep(45 * time.Second); p.says(p.b, api.Unknown, movedAway) },
		"a restart serves":         func(p cloudPair) { p.b.Stop(); p.b.Start(); p.ends(recovery, p.b, 2) },
		"the API fails": func(p cloudPair) {
			p.Cloud.Set(daemontest.CloudFails)
			if time.Sleep(20 * time.Second); warns(p.b, stillListed) {
				p.t.Error("the status advises a restart, after which the node would need the API")
			}
			p.says(p.b, api.Degraded, "n1 has not responded for")
		},
		"the list catches up": func(p cloudPair) {
			p.Cloud.Assign(daemontest.VIP, p.b.Name)
			if p.ends(11*time.Second, p.b, 1); warns(p.b, stillListed) {
				p.t.Error("the warning stays")
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCloud(t, daemontest.File(100), func(p cloudPair) {
				p.a.PowerOff()
				p.Await(recovery, p.agrees)
				p.Cloud.Assign(daemontest.VIP, p.a.Name) // a late request of the dead owner
				if time.Sleep(14 * time.Second); warns(p.b, stillListed) {
					p.t.Error("the status reports reads that may be stale")
				}
				time.Sleep(4 * time.Second)
				p.says(p.b, api.Degraded, stillListed)
				then(p)
			})
		})
	}
}

func TestDeletedAddressIsAnOutage(t *testing.T) {
	testutil.Long(t)
	for name, before := range map[string]func(cloudPair){
		"a pair":     func(cloudPair) {},
		"a survivor": func(p cloudPair) { p.b.PowerOff() },
	} {
		t.Run(name, func(t *testing.T) {
			inCloud(t, daemontest.File(100), func(p cloudPair) {
				before(p)
				p.Cloud.Set(daemontest.CloudDeletes)
				p.Cloud.Assign(daemontest.VIP, "")
				for range 3 {
					time.Sleep(11 * time.Second)
					p.says(p.a, api.Outage, "to no machine")
				}
				p.Cloud.Assign(daemontest.VIP, p.a.Name)
				if p.ends(recovery, p.a, 0); p.a.Status().Health.State == api.Outage {
					p.t.Error(p.a.Status().Warnings)
				}
			})
		})
	}
}

// As in keepalived, only a script without a weight keeps the last node from serving.
func TestCloudStandbyWhoseScriptFailsWithTheOwner(t *testing.T) {
	testutil.Long(t)
	for weight, then := range map[int]func(cloudPair){
		-20: func(p cloudPair) { p.ends(10*time.Second, p.b, 1) },
		0:   func(p cloudPair) { time.Sleep(10 * time.Second); p.says(p.b, api.Outage, "backend") },
	} {
		down := filepath.Join(t.TempDir(), "down")
		script := fmt.Sprintf("vrrp_script backend {\n script \"/usr/bin/test ! -e %s\"\n weight %d\n}\n", down, weight)
		inCloud(t, script+daemontest.File(100, "track_script {\n backend\n }"), func(p cloudPair) {
			p.a.PowerOff()
			if err := os.WriteFile(down, nil, 0o600); err != nil {
				p.t.Fatal(err)
			}
			then(p)
		})
	}
}

func TestFormerMemberLosesItsCopyOnLoopback(t *testing.T) {
	testutil.Long(t)
	has := func(p cloudPair, m *daemontest.Machine, want int) {
		p.t.Helper()
		if got := m.Host().Has("lo"); len(got) != want {
			p.t.Errorf("%v has %v on lo", m, got)
		}
	}
	for name, test := range map[string]func(cloudPair){
		"the owner leaves": func(p cloudPair) {
			daemontest.Must[api.Done](p.a, api.PathLeave, api.LeaveRequest{})
			for p.Cloud.Holder(daemontest.VIP) == p.a {
				has(p, p.a, 1)
				time.Sleep(time.Second)
			}
			time.Sleep(5 * time.Second)
			has(p, p.a, 0)
			has(p, p.b, 1)
		},
		"the owner leaves while moves fail": func(p cloudPair) {
			p.Cloud.Set(daemontest.CloudAborts)
			done := daemontest.Must[api.Done](p.a, api.PathLeave, api.LeaveRequest{})
			time.Sleep(30 * time.Second)
			if has(p, p.a, 1); !strings.Contains(done.Message, "cleanup --all") {
				p.t.Errorf("leave says %+v", done)
			}
		},
		"the standby is removed": func(p cloudPair) {
			daemontest.Must[api.Done](p.a, api.PathRemove, api.NodeRequest{Node: "n2"})
			time.Sleep(20 * time.Second)
			has(p, p.a, 1)
			has(p, p.b, 0)
			p.b.Stop()
			p.b.Start()
			time.Sleep(20 * time.Second)
			has(p, p.b, 0)
		},
		"a standby that is cut off is removed": func(p cloudPair) {
			p.b.Isolate()
			time.Sleep(10 * time.Second)
			p.says(p.b, api.Unknown, "must reach the provider")
			done := daemontest.Must[api.Done](p.a, api.PathRemove, api.NodeRequest{Node: "n2", Force: true})
			if has(p, p.b, 1); !strings.Contains(done.Message, "cleanup --all") {
				p.t.Errorf("node remove says %+v", done)
			}
		},
		"the owner is removed while moves fail": func(p cloudPair) {
			p.Cloud.Set(daemontest.CloudAborts)
			p.beginTransfer(p.a)
			daemontest.Must[api.Done](p.b, api.PathRemove, api.NodeRequest{Node: "n1"})
			time.Sleep(30 * time.Second)
			has(p, p.a, 1)
			p.Cloud.Set(daemontest.CloudWorks)
			time.Sleep(recovery + 10*time.Second)
			has(p, p.a, 0)
		},
	} {
		t.Run(name, func(t *testing.T) { inCloud(t, daemontest.File(100), test) })
	}
}
