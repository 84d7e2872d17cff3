package twocards

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/testutil"
	dt "github.com/raftvip/raftvip/internal/testutil/daemontest"
	"github.com/raftvip/raftvip/vip"
)

// A card is named after its LAN. The clients and the gateway are on the front LAN.
type card string

const front, back card = "front", "back"

var bothCards = []card{front, back}

func (c card) link() string {
	if c == front {
		return dt.Link
	}
	return dt.SecondLink
}

func (c card) address(host byte) netip.Addr {
	if c == front {
		return netip.AddrFrom4([4]byte{192, 0, 2, host})
	}
	return netip.AddrFrom4([4]byte{198, 51, 100, host})
}

func (c card) of(m *dt.Machine) netip.Addr { return c.address(m.IP.As4()[3]) }

type thirdVote string

const defaultPair, witness, register, thirdNode thirdVote = "pair", "witness", "register", "node"

type layout struct {
	third thirdVote
	// via leads to the third vote. --check tests the backends.
	via, advertised, backends card
	// quickStart means that the address comes from init. No file then tracks its interface.
	quickStart bool
	// twoGroups adds a group that prefers the standby.
	twoGroups bool
	// noGateway means that the default route avoids the front card.
	noGateway bool
	// tracksService adds trackedService to the check.
	tracksService bool
}

const trackedService = "app"

func (l layout) String() string {
	return fmt.Sprintf("%s,via=%s,advertised=%s,backends=%s,quick=%v", l.third, l.via, l.advertised, l.backends, l.quickStart)
}

type site struct {
	*dt.World
	layout
	owner, standby, voter *dt.Machine
	vips                  []netip.Addr
	// frameFaults are those of all failed front cards.
	frameFaults map[*dt.Machine]bool
	// setWarnings are those of "tiebreak set".
	setWarnings     []api.TiebreakProblem
	failedHandOvers failedHandOvers // of the owner
}

var failedRelay = regexp.MustCompile(`cannot hand over.*the witness`)

// failedHandOvers counts the warnings about those to the witness in a daemon's log.
type failedHandOvers struct{ atomic.Int64 }

func (c *failedHandOvers) Write(lines []byte) (int, error) {
	c.Add(int64(len(failedRelay.FindAll(lines, -1))))
	if os.Getenv("RAFTVIP_TEST_LOG") != "" {
		return os.Stderr.Write(lines)
	}
	return len(lines), nil
}

// run builds a healthy site in virtual time.
func run(t *testing.T, l layout, test func(*testing.T, *site)) {
	dt.Run(t, func(t *testing.T, w *dt.World) {
		s := &site{World: w, layout: l, vips: []netip.Addr{dt.VIP}, frameFaults: map[*dt.Machine]bool{}}
		if l.twoGroups {
			s.vips = append(s.vips, dt.VIP.Next())
		}
		s.applyFrameFaults()
		s.owner, s.standby = s.addNode(t, l.advertised), s.addNode(t, l.advertised)
		switch l.third {
		case thirdNode:
			s.voter = s.addNode(t, l.via)
		case witness:
			s.voter = w.Add("raft {\n}\n")
			s.voter.Renumber(l.via.of(s.voter))
			s.admit(t, s.voter, dt.JoinOptions{Witness: true})
		case register:
			time.Sleep(3 * time.Second)
			at := api.TiebreakRequest{Setting: fmt.Sprintf("ssh://raftvip@%s/cells", l.via.address(9))}
			s.setWarnings = dt.Must[api.Tiebreak](s.owner, api.PathTiebreakSet, at).Problems
		}
		time.Sleep(7 * time.Second)
		w.AwaitOwner(dt.VIP, s.owner)
		w.AwaitHealthy(s.owner)
		w.LongestGap()
		test(t, s)
	})
}

func (s *site) file(m *dt.Machine, advertised card) string {
	number := int(m.IP.As4()[3])
	raft, instances := fmt.Sprintln(" advertise", advertised.of(m)), dt.File(170-20*number)
	if s.twoGroups {
		raft += " ownership separate\n"
		instances += strings.NewReplacer("WEB", "API", "51", "52", ".100", ".101").Replace(dt.File(120 - 20*(number%2)))
	}
	if s.quickStart {
		instances = ""
	}
	return "raft {\n" + raft + "}\n" + instances
}

func (s *site) addNode(t *testing.T, advertised card) *dt.Machine {
	m := s.Add("")
	m.AddSecondCard(back.of(m))
	m.WriteConfig(s.file(m, advertised))
	if s.tracksService {
		m.Units.Set(trackedService, true)
	}
	if len(s.Machines) > 1 {
		s.admit(t, m, dt.JoinOptions{Advertise: advertised.of(m)})
		return m
	}
	seed := store.InitialState{Settings: state.Settings{Check: "http://127.0.0.1/health"}}
	if s.tracksService {
		seed.Services = []string{trackedService}
	}
	if s.quickStart {
		seed.Instances = []state.Instance{placement.DefaultInstance([]state.Address{{Prefix: netip.PrefixFrom(dt.VIP, 24)}})}
	}
	m.Log = &s.failedHandOvers
	m.InitWith(seed)
	m.Start()
	s.AwaitVoters(m)
	return m
}

func (s *site) admit(t *testing.T, m *dt.Machine, o dt.JoinOptions) {
	testutil.Must(t, m.Join(s.Machines[0], o))
	m.Start()
	s.AwaitVoters(s.Machines...)
}

// tellOtherAddresses runs "raftvip node peers" on both balancers.
func (s *site) tellOtherAddresses(on card) {
	for m, other := range map[*dt.Machine]*dt.Machine{s.owner: s.standby, s.standby: s.owner} {
		dt.Must[api.Done](m, api.PathPeers, api.PeersRequest{Addresses: []string{netip.AddrPortFrom(on.of(other), dt.Port).String()}})
	}
}

type failure string

// A dead port keeps its carrier. A late carrier drops 0.5 s after the last frame.
const cable, lateCarrier, deadPort failure = "cable", "late", "port"

var errBackend = errors.New("status 503")

// fail takes a card of a balancer away.
func (s *site) fail(m *dt.Machine, c card, how failure) (repair func()) {
	setCarrier := func(up bool) {
		m.Host().ChangeLink(c.link(), func(l *vip.Link) { l.Running = up })
		m.Tracked.Set(c.link(), up)
	}
	setTraffic := func(check error) {
		if c == front {
			s.frameFaults[m] = check != nil
			s.applyFrameFaults()
		}
		if c == s.backends {
			m.Units.Respond(check)
		}
	}
	reconnect := s.Net.CutCalls(s.callsOver(m, c)...)
	setTraffic(errBackend)
	switch how {
	case cable:
		setCarrier(false)
	case lateCarrier:
		time.AfterFunc(500*time.Millisecond, func() { setCarrier(false) })
	}
	return func() { reconnect(); setTraffic(nil); setCarrier(true) }
}

// callsOver returns the connections that need a card. A witness has one card, and reaches the other LAN through a router.
func (s *site) callsOver(m *dt.Machine, c card) (calls []dt.Direction) {
	for _, other := range s.Machines {
		calls = append(calls, dt.Direction{From: m.IP, To: c.of(other)}, dt.Direction{From: other.IP, To: c.of(m)})
	}
	switch {
	case c != s.via:
	case s.third == witness: // all replies use that card
		calls = append(calls, dt.Direction{From: s.voter.IP, To: front.of(m)}, dt.Direction{From: s.voter.IP, To: back.of(m)})
	case s.third == register:
		calls = append(calls, dt.Direction{From: m.IP, To: dt.Router})
	}
	return calls
}

func (s *site) applyFrameFaults() {
	faults := dt.LANFaults{NoRoute: s.noGateway}
	for _, m := range s.Machines {
		if s.frameFaults[m] {
			out, in := m.Directions()
			faults.GatewayOff = faults.GatewayIgnores != nil
			faults.GatewayIgnores, faults.Lost = m, append(append(faults.Lost, out...), in...)
		}
	}
	s.LAN.Set(faults)
}

// unserved lets time pass, and returns for how long some address answered only on the useless machine, or nowhere.
func (s *site) unserved(d time.Duration, useless *dt.Machine) (lost time.Duration) {
	const step = 20 * time.Millisecond
	for range d / step {
		time.Sleep(step)
		if !s.serves(useless) {
			lost += step
		}
	}
	return lost
}

func (s *site) serves(useless *dt.Machine) bool {
	for _, addr := range s.vips {
		if owner := s.Owner(addr); owner == nil || owner == useless {
			return false
		}
	}
	return true
}

// named returns the interfaces of which doctor warns.
func (s *site) named() (links []string) {
	for _, f := range dt.Must[doctor.Report](s.owner, api.PathDoctor, struct{}{}).Findings {
		if f.Code == verdict.CardLayout.Code() {
			links = append(links, f.Interface)
		}
	}
	return links
}
