//go:build nightly

package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// A cardSite is two web servers with two cards each. The clients and the gateway are behind eth0, and
// the backend is behind eth1, on the third machine.
type cardSite struct {
	*testPair
	third *Node
	// joinTalk is what join has told the operator of the second node.
	joinTalk string
	// backendIsLocal lets the web servers answer without the second card.
	backendIsLocal atomic.Bool
}

// newCardSite follows the quick start, on the given LAN.
func newCardSite(t *testing.T, advertised netlab.Network, lan pairSetup, initArgs ...string) *cardSite {
	lan.cable, lan.spare = true, 1
	p := newPair(t, lan)
	s := &cardSite{testPair: p, third: p.spare[0]}
	s.serveHTTP(s.third.Host, func() error { return nil })
	for _, n := range []*Node{s.a, s.b, s.third} {
		get[string](t)(n.WriteFile("raftvip.conf", "raft {\n}\n"))
	}
	for _, n := range s.Nodes {
		s.serveHTTP(n.Host, func() error {
			if s.backendIsLocal.Load() {
				return nil
			}
			return getOnce(s.third.Host.Addr4(netlab.Peer))
		})
	}
	run(t, s.a, append([]string{"init", "--name", s.a.Name, "--vip", vip4.String() + "/24", "--advertise", s.a.Host.Addr4(advertised).String()}, initArgs...)...)
	must(t, s.a.Start())
	must(t, s.a.WaitServing(bounded(t, time.Minute)))
	s.joinTalk = s.join(s.b, advertised)
	s.settled("lan", s.a)
	return s
}

func (s *cardSite) serveHTTP(h *netlab.Host, backend func() error) {
	server := &httptest.Server{Config: &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		if h.Do(backend) != nil {
			panic(http.ErrAbortHandler)
		}
	})}}
	must(s.t, h.Do(func() (err error) { server.Listener, err = net.Listen("tcp4", ":80"); return err }))
	server.Start()
	s.t.Cleanup(server.Close)
}

func (s *cardSite) join(n *Node, on netlab.Network, args ...string) (talk string) {
	ticket := get[Ticket](s.t)(TicketFrom(run(s.t, s.a, "token", "create")))
	args = append([]string{"join", s.a.Host.Addr4(on).String(), "--token", ticket.Token, "--name", n.Name, "--advertise", n.Host.Addr4(on).String()}, args...)
	talk = get[Result](s.t)(n.Must(s.t.Context(), args...)).Stderr
	must(s.t, n.Start())
	return talk
}

func (s *cardSite) addWitness(on netlab.Network) (talk string) {
	talk = s.join(s.third, on, "--witness")
	s.await(s.a, "three voters", func(st api.Status) bool { return st.Cluster.Reachable == 3 && st.Health.State == api.Healthy })
	return talk
}

func (s *cardSite) addRegisterBehindEth1() (out string) {
	needRegisterDriver(s.t)
	sshd := get[*netlab.SSHD](s.t)(s.Lab.StartSSHD(s.t.Context(), s.third.Host))
	for _, n := range s.Nodes {
		exec1(s.t, n.Host, "ip", "route", "add", s.third.Host.Addr4(netlab.Front).String(), "via", s.third.Host.Addr4(netlab.Peer).String())
		s.addToRaft(n, fmt.Sprintf("register {\n key %s\n known_hosts %s\n}", sshd.Key, sshd.KnownHosts))
		run(s.t, n, "reload")
	}
	out = run(s.t, s.a, "tiebreak", "set", sshd.Location)
	s.settled("register", s.a)
	return out
}

func (s *cardSite) saysOnce(out, text string) {
	s.t.Helper()
	s.t.Log(out)
	if strings.Count(out, text) != 1 {
		s.t.Errorf("want %q once", text)
	}
}

func (s *cardSite) awaitOutput(command, text string, wanted bool) (out string) {
	s.t.Helper()
	return s.awaitOutputOn(s.a, command, text, wanted)
}

// awaitOutputOn repeats a command, whatever its exit code. It returns the output without line breaks.
func (s *cardSite) awaitOutputOn(n *Node, command, text string, wanted bool) (out string) {
	s.t.Helper()
	netlab.MustWait(s.t, time.Minute, fmt.Sprintf("%q in %s to be %v", text, command, wanted), func() error {
		r, err := n.Run(s.t.Context(), command)
		out = strings.Join(strings.Fields(r.Stdout+r.Stderr), " ")
		if err == nil && strings.Contains(out, text) != wanted {
			return fmt.Errorf("it prints:\n%s", r)
		}
		return err
	})
	return out
}

// followAdvertiseHint makes the change that a command advises, and restarts both daemons. The first node then owns.
func (s *cardSite) followAdvertiseHint(command string) {
	hint := s.awaitOutput(command, `" on `+s.a.Name+`, "advertise`, true)
	s.t.Log(hint)
	s.costs("the hint", 2*time.Second, func() {
		for _, m := range regexp.MustCompile(`"(advertise \S+)" on (\w+)`).FindAllStringSubmatch(hint, 2) {
			s.addToRaft(s.Node(m[2]), m[1])
			run(s.t, s.Node(m[2]), "reload")
		}
		s.awaitOutput("doctor", "docs/cards.md", false)
	})
	for _, n := range s.Nodes {
		s.costs("a restart", 2*time.Second, func() {
			s.stop(n)
			must(s.t, n.Start())
			s.await(n, "health", func(st api.Status) bool { return st.Health.State == api.Healthy })
		})
	}
}

// costs judges what a client sees during an event, and for a while after it.
func (s *cardSite) costs(what string, limit time.Duration, event func()) {
	s.t.Helper()
	r := get[Requests](s.t)(RequestDuring(s.Lab.Client(0), vip4, 50*time.Millisecond, func() error {
		time.Sleep(200 * time.Millisecond) // requests that wait for the client's first ARP reply would hide a gap
		event()
		time.Sleep(limit + 2*time.Second)
		return nil
	}))
	within(s.t, what, r.Gap, limit, 0)
}

func (s *cardSite) survives(fault func(*netlab.Host, ...netlab.Network) error, on netlab.Network) {
	s.t.Helper()
	owner := get[*netlab.Host](s.t)(s.Lab.Owner(vip4))
	s.costs("the fault", 10*time.Second, func() { must(s.t, fault(owner, on)) })
}

const splitVotes = "a fault of the cabling or switch behind eth0"

func TestCardsWitnessRelays(t *testing.T) {
	s := newCardSite(t, netlab.Front, pairSetup{gateway: true})
	s.addWitness(netlab.Peer)
	s.survives(s.Lab.LinkDown, netlab.Front)
}

// survivesTheSecondSwitch takes the second card away from all machines, as a restart of its switch does.
func (s *cardSite) survivesTheSecondSwitch() {
	s.t.Helper()
	s.backendIsLocal.Store(true)
	s.costs("the second switch", time.Second, func() {
		for _, n := range []*Node{s.a, s.b, s.third} {
			must(s.t, s.Lab.LinkDown(n.Host, netlab.Peer))
		}
		time.Sleep(3 * time.Second)
		for _, n := range []*Node{s.a, s.b, s.third} {
			must(s.t, s.Lab.LinkUp(n.Host, netlab.Peer))
		}
	})
}

func TestCardsHintBesideAWitness(t *testing.T) {
	s := newCardSite(t, netlab.Front, pairSetup{gateway: true})
	talk := s.joinTalk + s.addWitness(netlab.Peer)
	s.saysOnce(talk, splitVotes)
	s.saysOnce(talk, "hint:")
	s.awaitOutput("status", "give "+s.third.Name+" an address that the nodes reach over eth0", true)
	s.survivesTheSecondSwitch()
	s.addToRaft(s.third, "advertise "+s.third.Host.Addr4(netlab.Front).String())
	run(t, s.third, "reload")
	s.awaitOutput("status", splitVotes, false)
	s.survivesTheSecondSwitch()
	s.survives(s.Lab.Isolate, netlab.Front)
}

func TestCardsHintBesideARegister(t *testing.T) {
	s := newCardSite(t, netlab.Front, pairSetup{gateway: true})
	out := s.addRegisterBehindEth1()
	s.saysOnce(out, splitVotes)
	s.saysOnce(out, "route to the register over eth0")
	for _, n := range s.Nodes {
		exec1(t, n.Host, "ip", "route", "del", s.third.Host.Addr4(netlab.Front).String())
	}
	s.awaitOutput("status", splitVotes, false)
	s.survivesTheSecondSwitch()
	s.settled("register", s.a)
	s.survives(s.Lab.Isolate, netlab.Front)
}

// The nodes route between their cards, and their default route leads outside, to the witness.
func TestCardsRouterGetsNoWarning(t *testing.T) {
	s := newCardSite(t, netlab.Front, pairSetup{unjudged: true})
	s.addWitness(netlab.Peer)
	for _, n := range s.Nodes {
		exec1(t, n.Host, "ip", "route", "replace", "default", "via", s.third.Host.Addr4(netlab.Peer).String())
		exec1(t, n.Host, "sysctl", "-w", "net.ipv4.ip_forward=0")
	}
	s.awaitOutput("status", splitVotes, true)
	for _, n := range s.Nodes {
		exec1(t, n.Host, "sysctl", "-w", "net.ipv4.ip_forward=1")
	}
	s.awaitOutput("status", splitVotes, false)
	exec1(t, s.a.Host, "ip", "link", "add", "docker0", "type", "bridge") // a host of containers forwards too
	s.awaitOutput("status", splitVotes, true)
}

func TestCardsHintAboutTheBackends(t *testing.T) {
	s := newCardSite(t, netlab.Peer, pairSetup{gateway: true}, "--check", "http://127.0.0.1/")
	s.saysOnce(s.joinTalk, "if the backends are behind eth1")
	s.followAdvertiseHint("doctor")
	s.survives(s.Lab.LinkDown, netlab.Peer)
}

func TestCardsHintAboutAnUnwatchedPort(t *testing.T) {
	s := newCardSite(t, netlab.Peer, pairSetup{unjudged: true}) // without a gateway, a node that is cut off keeps the address
	s.saysOnce(s.joinTalk, "a dead switch port of eth0")
	s.followAdvertiseHint("doctor")
	s.survives(s.Lab.Isolate, netlab.Front)
}

func TestCardsRemedyBesideAWitness(t *testing.T) {
	s := newCardSite(t, netlab.Front, pairSetup{gateway: true})
	s.addWitness(netlab.Peer)
	must(t, s.Lab.Isolate(s.a.Host, netlab.Front))
	s.stopOwnerAsAdvised(s.a)
}

// Nodes that forward IP get no warning about their cards. Only the witness sees that the standby runs.
func TestCardsRemedyOnRouters(t *testing.T) {
	s := newCardSite(t, netlab.Front, pairSetup{gateway: true})
	s.addWitness(netlab.Peer)
	for _, n := range s.Nodes {
		exec1(t, n.Host, "ip", "route", "replace", "default", "via", s.third.Host.Addr4(netlab.Peer).String())
		exec1(t, n.Host, "sysctl", "-w", "net.ipv4.ip_forward=1")
	}
	s.awaitOutput("status", splitVotes, false)
	must(t, s.Lab.Isolate(s.a.Host, netlab.Front))
	s.stopOwnerAsAdvised(s.third)
}

func TestCardsRemedyForAFirewallThatDropsAll(t *testing.T) {
	s := newCardSite(t, netlab.Front, pairSetup{gateway: true})
	exec1(t, s.a.Host, "iptables", "-A", "INPUT", "-j", "DROP")
	s.stopOwnerAsAdvised(s.a)
}

func (s *cardSite) stopOwnerAsAdvised(by *Node) {
	s.t.Log(s.awaitOutputOn(by, "status", "clients get no answer, run on "+s.a.Name+": systemctl stop raftvip", true))
	s.costs("the remedy", 10*time.Second, func() { s.stop(s.a) })
}

func (s *cardSite) tellAddressesOnEth1() {
	run(s.t, s.a, "node", "peers", s.b.Host.Addr4(netlab.Peer).String())
	run(s.t, s.b, "node", "peers", s.a.Host.Addr4(netlab.Peer).String())
}

func TestCardsRemedyBesideARegister(t *testing.T) {
	s := newCardSite(t, netlab.Front, pairSetup{gateway: true})
	s.addRegisterBehindEth1()
	must(t, s.Lab.Isolate(s.a.Host, netlab.Front))
	t.Log(s.awaitOutput("status", "raftvip node peers", true))
	s.costs("the remedy", 20*time.Second, s.tellAddressesOnEth1)
}

func TestCardsPreferredNodeWithADeadPort(t *testing.T) {
	s := newCardSite(t, netlab.Front, pairSetup{gateway: true}, "--prefer", "n1")
	s.addWitness(netlab.Front)
	s.tellAddressesOnEth1()
	s.serves(s.a)
	s.costs("the dead port", 10*time.Second, func() {
		must(t, s.Lab.Isolate(s.a.Host, netlab.Front))
		time.Sleep(20 * time.Second)
	})
}

// NetworkManager removes the addresses of both nodes while their switch restarts.
func TestCardsConnectionsLeaveASubstitute(t *testing.T) {
	// Both nodes may own while no port forwards, because both know that the gateway is silent (docs/safety.md).
	s := newCardSite(t, netlab.Front, pairSetup{gateway: true, unjudged: true})
	for _, n := range s.Nodes {
		must(t, s.Lab.LinkDown(n.Host, netlab.Front))
		exec1(t, n.Host, "ip", "address", "flush", "dev", "eth0", "scope", "global")
	}
	s.tellAddressesOnEth1()
	time.Sleep(10 * time.Second)
	for _, n := range s.Nodes {
		must(t, s.Lab.Isolate(n.Host, netlab.Front)) // a port forwards later than it gets a carrier
		must(t, s.Lab.LinkUp(n.Host, netlab.Front))
		exec1(t, n.Host, "ip", "address", "add", n.Host.Addr4(netlab.Front).String()+"/24", "dev", "eth0")
		s.routeVia(n, s.Lab.Client(0))
	}
	time.Sleep(15 * time.Second)
	must(t, s.Lab.Heal())
	// The heartbeats have a UDP socket beside their connection.
	netlab.MustWait(t, 15*time.Second, "heartbeats on the clients' LAN", func() error {
		for _, n := range s.Nodes {
			if sockets := exec1(t, n.Host, "ss", "-Hun", "src", n.Host.Addr4(netlab.Peer).String()); sockets != "" {
				return fmt.Errorf("%s has %s", n.Name, sockets)
			}
		}
		return nil
	})
	s.await(s.a, "health", func(st api.Status) bool { return st.Health.State == api.Healthy })
	s.costs("the cable", 2*time.Second, func() { must(t, s.Lab.LinkDown(get[*netlab.Host](t)(s.Lab.Owner(vip4)), netlab.Front)) })
}
