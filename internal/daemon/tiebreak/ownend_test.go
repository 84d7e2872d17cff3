package tiebreak_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
)

// peerLink is a machine's second card, which leads to its peer. Clients and the API stay on daemontest.Link.
const peerLink = "private0"

func ownPrefix(m *daemontest.Machine) string { return m.OwnIP().String() + "/24" }

// moveToPeerLink puts the machine's own address on peerLink.
func moveToPeerLink(m *daemontest.Machine) {
	m.Host().AddLink(peerLink)
	m.Host().Configure(peerLink, ownPrefix(m))
	m.Host().Configure(daemontest.Link, "192.0.2.200/24")
	m.Host().Unconfigure(daemontest.Link, ownPrefix(m))
	time.Sleep(5 * time.Second)
}

func setCarrier(m *daemontest.Machine, running bool) {
	m.Host().ChangeLink(peerLink, func(l *vip.Link) { l.Running = running })
}

func (p cloudPair) putBehindNAT(m *daemontest.Machine) {
	m.Stop()
	m.BehindNAT = true
	m.Start()
	p.AwaitHealthy(p.a, p.b)
}

func TestCloudStandbyBehindNATFindsItsEndByTheRoute(t *testing.T) {
	testutil.Long(t)
	inCloud(t, daemontest.File(100), func(p cloudPair) {
		p.putBehindNAT(p.b)
		moveToPeerLink(p.b)
		p.a.CutFrom(p.b)
		setCarrier(p.b, false)
		p.ends(time.Minute, p.a, 0)
	})
}

func TestCloudStandbyWithoutItsEndHoldsBack(t *testing.T) {
	for name, set := range map[string]func(m *daemontest.Machine, works bool){
		"carrier": setCarrier,
		"address": func(m *daemontest.Machine, works bool) {
			if works {
				m.Host().Configure(peerLink, ownPrefix(m))
			} else {
				m.Host().Unconfigure(peerLink, ownPrefix(m))
			}
		},
	} {
		for _, checked := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, check %v", name, checked), func(t *testing.T) {
				if checked {
					testutil.Long(t)
				}
				inCloud(t, daemontest.File(100), func(p cloudPair) {
					if moveToPeerLink(p.b); checked {
						p.failCheck()
					}
					heal := p.a.CutFrom(p.b)
					set(p.b, false)
					p.b.Units.Respond(errBackend)
					p.ends(time.Minute, p.a, 0)
					p.says(p.b, api.Unknown, "its interface private0 towards n1 is down or has lost 192.0.2.2")
					set(p.b, true)
					p.ends(5*time.Second, p.a, 0) // the routes return later
					p.says(p.b, api.Unknown, "has only just returned")
					heal()
					p.b.Units.Respond(nil)
					p.ends(time.Minute, p.a, 0)
					p.AwaitHealthy(p.a, p.b)
					p.a.PowerOff()
					p.ends(8*time.Second, p.b, 1)
				})
			})
		}
	}
}

func TestCloudStandbyWithoutItsEndTakesOver(t *testing.T) {
	testutil.Long(t)
	holdBack := func(p cloudPair) {
		moveToPeerLink(p.b)
		p.a.CutFrom(p.b)
		setCarrier(p.b, false)
		p.ends(10*time.Second, p.a, 0)
	}
	failsWithTheOwner := func(p cloudPair) {
		moveToPeerLink(p.b)
		p.a.PowerOff()
		setCarrier(p.b, false)
		p.ends(8*time.Second, p.b, 1)
	}
	for name, test := range map[string]func(cloudPair){
		"after the restart that status names": func(p cloudPair) {
			holdBack(p)
			p.a.PowerOff()
			if problems := fmt.Sprint(p.b.Status().Problems); !strings.Contains(problems, "systemctl restart raftvip") {
				p.t.Errorf("the status does not name the restart: %s", problems)
			}
			p.b.Stop()
			p.b.Start()
			moveToPeerLink(p.b)
			setCarrier(p.b, false)
			p.ends(10*time.Second, p.b, 1)
		},
		"when the end returns, and the owner does not": func(p cloudPair) {
			holdBack(p)
			p.a.PowerOff()
			setCarrier(p.b, true)
			p.ends(22*time.Second, p.b, 1)
		},
		"if nobody has the address": func(p cloudPair) {
			holdBack(p)
			p.a.PowerOff()
			p.Cloud.Assign(daemontest.VIP, "")
			p.ends(recovery, p.b, 1)
		},
		"if it has heard the owner on another way": func(p cloudPair) {
			moveToPeerLink(p.b)
			setCarrier(p.b, false)
			time.Sleep(2 * time.Second)
			p.a.PowerOff()
			p.ends(8*time.Second, p.b, 1)
		},
		"if the end is a tunnel": func(p cloudPair) {
			p.b.Stop()
			p.b.Tunnels = []string{peerLink}
			p.b.Start()
			p.AwaitHealthy(p.a, p.b)
			failsWithTheOwner(p)
		},
		"at Hetzner Robot": func(p cloudPair) {
			p.set(state.SetCommand{Cloud: new("hetzner_robot")})
			time.Sleep(20 * time.Second)
			failsWithTheOwner(p)
		},
		"behind NAT": func(p cloudPair) {
			p.putBehindNAT(p.b)
			p.a.PowerOff()
			p.ends(8*time.Second, p.b, 1)
		},
	} {
		t.Run(name, func(t *testing.T) { inCloud(t, daemontest.File(100), test) })
	}
}

func TestCloudOwnerWithoutItsEndIsReplaced(t *testing.T) {
	testutil.Long(t)
	inCloud(t, daemontest.File(100), func(p cloudPair) {
		moveToPeerLink(p.a)
		p.a.CutFrom(p.b)
		setCarrier(p.a, false)
		p.ends(time.Minute, p.b, 1)
	})
}
