package verdict

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/sysctl"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// healthyFacts are those of lb1, which owns, and of lb2.
func healthyFacts() *Facts {
	s := state.New()
	f := &Facts{State: s, File: &config.Config{}, Groups: []Group{{ID: state.DefaultGroup, Name: "default", Leader: "lb1", Members: map[string]GroupMember{}}}}
	for _, name := range []string{"lb1", "lb2"} {
		n := state.NodeRecord{ID: "id-" + name, Name: name, Address: name + ":7359"}
		s.Nodes[n.ID] = n
		f.Members = append(f.Members, Member{NodeRecord: n, Alive: true, Owning: name == "lb1", Path: Path{Routes: []DefaultRoute{{}}}})
		f.Voting = append(f.Voting, Voting{NodeID: n.ID, Recent: true, Level: state.FeatureLevel})
		f.Groups[0].Members[n.ID] = GroupMember{Alive: true, Owning: name == "lb1"}
	}
	return f
}

// A factsCase changes healthyFacts. want is nil if that causes no problem.
type factsCase struct {
	name       string
	change     func(*Facts)
	want       *Kind
	node, says string
}

func factsCases(now time.Time) []factsCase {
	type facts = *Facts
	ip := netip.MustParseAddr("192.0.2.10")
	ips, onVIP := []netip.Addr{ip}, Port{Service: "haproxy", Addr: ip, Number: 80}
	knock, removal := &Knock{From: "lb2", Owner: "lb1", Port: 80}, &api.PendingRemoval{What: "WHAT", Fix: "FIX", Instances: []string{"web"}}
	lack := Lack{Instance: "web", Text: "the checks", Node: "lb1", File: "/a.conf", OnlyChecks: true}
	in := func(f facts, node string, m GroupMember) { f.Groups[0].Members["id-"+node] = m }
	failed := func(name string) GroupMember {
		return GroupMember{FailedServers: []FailedServer{{name, netip.AddrPortFrom(ip, 80)}}}
	}
	translated := func(node string, m GroupMember) func(facts) {
		return func(f facts) { f.Groups[0].Translated = ips; in(f, node, m) }
	}
	onLoopback := func(node string, off ...string) func(facts) {
		return func(f facts) {
			f.Groups[0].OnLoopback, f.SysctlsOff = ips, off
			in(f, node, GroupMember{Ports: []Port{onVIP}})
		}
	}
	detour := func(at string) map[string]Detour { return map[string]Detour{"id-lb2": {At: at}} }
	return []factsCase{
		{name: "healthy", change: func(facts) {}},
		{"no identity", func(f facts) { *f = Facts{NoIdentity: true, MigrateHint: "MIGRATE"} }, NoIdentity, "lb1", "MIGRATE"},
		{"lost log", func(f facts) { f.LogOutputLost = true }, logOutputLost, "lb1", "last log line"},
		{"route without a cluster", func(f facts) { *f = Facts{RouteFaults: []string{"TEXT"}} }, routeFailed, "lb1", "TEXT"},
		{"cache", func(f facts) { f.LogFaults = []string{"", "TEXT"} }, logFault, "lb1", "TEXT"},
		{"own address", func(f facts) { f.LostAddresses = []string{"TEXT"} }, ownAddressLost, "lb1", "TEXT"},
		{"placement", func(f facts) { f.PlacementWarnings = []string{"TEXT"} }, placement, "lb1", "TEXT"},
		{"quorum", func(f facts) { f.QuorumLost = true }, noQuorum, "", "start the missing nodes"},
		{"clock", func(f facts) { f.Members[1].ClockFault = "TEXT" }, clockRefused, "lb2", "to lb2: TEXT"},
		{"older", func(f facts) { f.Voting[1].Level-- }, olderVersion, "lb2", "runs an older"},
		{"returned", func(f facts) { f.Returned = []state.LostNode{{Name: "lb3", Address: "x:1"}} }, lostNodeBack, "lb3", "at x:1 is back"},
		{"strangers", func(f facts) { f.Strangers = map[string]string{"y:1": "b", "x:1": "a"} }, secondCluster, "", "a at x:1, b at y:1, and this one lists lb1, lb2"},

		{"unreachable", func(f facts) { f.Voting[0].Unheard = []Unheard{{Node: "id-lb2"}} }, peerUnreachable, "lb1", "cannot reach lb2"},
		{"absent", func(f facts) {
			f.State.Groups, f.Voting[0].Unheard = map[string]state.GroupRecord{"g": {Name: "web"}}, []Unheard{{"id-lb2", "g"}}
		}, absentFromGroup, "lb2", "group web"},
		{"full disk", func(f facts) { f.Voting[1].DiskFull = true }, diskFull, "lb2", "is full"},
		{name: "full disk in an old report", change: func(f facts) { f.Voting[1].DiskFull, f.Voting[1].Recent = true, false }},
		{"slow disk", func(f facts) { f.Voting[1].SlowWrite = 501 * time.Millisecond }, slowDisk, "lb2", "takes 500ms"},
		{name: "slow disk that fails", change: func(f facts) { f.Voting[1].SlowWrite, f.Voting[1].DiskFails = time.Second, true }},

		{"rotation", func(f facts) { f.RotationWaits = "lb2" }, rotationPending, "", "waits for lb2"},
		{"secret file", func(f facts) { f.SecretFileStale, f.File.Raft.SecretFile = true, "/s" }, secretFileStale, "lb1", "secret show > /s"},
		{"own certificate", func(f facts) { f.CertificateFault = "TEXT" }, certInvalid, "lb1", "(TEXT)"},
		{"refused certificate", func(f facts) { f.CertificateFault, f.Certificate = "TEXT", pki.Expiry{At: now, Refused: true} }, certInvalid, "lb1", "not valid after"},
		{"expiring", func(f facts) { f.Members[1].Certificate.At = now.Add(time.Hour) }, certExpiring, "lb2", "certificate of lb2 expires"},
		{"expired", func(f facts) { f.Members[1].Certificate = pki.Expiry{At: now.Add(-time.Hour), Authority: true} }, certExpiring, "lb2", "authority of lb2 expired"},

		{"loop", func(f facts) { f.Groups[0].Loop = "TEXT" }, MoveLoop, "lb1", "in a loop: TEXT"},
		{"failback", func(f facts) {
			f.Groups[0].AwaitingHooks = []policy.Node{{Name: "lb2", Hooks: policy.Hooks{Preparing: "HOOK"}}}
		}, failbackWaits, "lb2", "its HOOK"},
		{"group move", func(f facts) {
			f.State.Instances = []state.Instance{{Group: "web", Addresses: []state.Address{{Prefix: netip.PrefixFrom(ip, 24)}}}}
			f.State.Holders = map[netip.Addr]state.Holder{ip: {Group: state.DefaultGroup, Leaving: 1}}
		}, groupMovePending, "", "moving to group web"},

		{"lack", func(f facts) { in(f, "lb2", GroupMember{Lack: lack}) }, FileLacks, "lb2", "copy /a.conf of lb1 to /etc/raftvip/raftvip.conf on lb2"},
		{name: "lack of a drained node", change: func(f facts) { f.Members[1].Drained = true; in(f, "lb2", GroupMember{Lack: lack}) }},
		{"lack in a rolling removal", func(f facts) { f.Members[1].Removal = removal; in(f, "lb2", GroupMember{Lack: lack}) }, removalPending, "lb2", "waits: WHAT"},
		{"master hook without an address", func(f facts) {
			f.File.Instances = []*config.Instance{{Name: config.DefaultInstance, Hooks: config.Hooks{Master: &config.Hook{}}}}
		}, hookNeverRuns, "lb1", "never runs"},
		{"only in the owner's file", func(f facts) { f.Members[0].OnlyInFile = ips }, onlyInFile, "lb1", "no node serves 192.0.2.10"},
		{name: "only in a standby's file", change: func(f facts) { f.Members[1].OnlyInFile = ips }},

		{"failed server", func(f facts) { in(f, "lb2", failed("haproxy")) }, serviceDown, "lb2", "need it on 192.0.2.10:80"},
		{name: "failed server with a command in its name", change: func(f facts) { in(f, "lb2", failed("a; reboot")) }},
		{"wrapper", func(f facts) { f.Wrappers = []Wrapper{{"pg", "WHY", "FIX"}} }, serviceWrapper, "lb1", "pg is a wrapper: WHY"},
		{name: "wrapper beside a check", change: func(f facts) { f.Wrappers, f.State.Settings.Check = []Wrapper{{}}, "http://localhost/" }},

		{"ARP in a cloud", func(f facts) { f.Platform, f.ByARP = machine.AWS, []ARPAddress{{Addr: ip}} }, arpIgnored, "lb1", "raftvip set --cloud aws"},
		{"ARP beside a hook", func(f facts) { f.Platform, f.ByARP, f.HasMasterHook = machine.AWS, []ARPAddress{{Addr: ip}}, true }, addressUnverified, "lb1", "only by ARP"},
		{name: "ARP that works in a cloud", change: func(f facts) {
			f.Platform, f.ByARP = machine.AWS, []ARPAddress{{Addr: ip, Answers: true, Unanswered: knock}}
		}},
		{"unanswered neighbour", func(f facts) { f.ByARP = []ARPAddress{{Addr: ip, Unanswered: knock, IsNeighbour: true}} }, addressUnanswered, "lb1", "answers lb2 at its own"},
		{"unanswered behind a router", func(f facts) { f.ByARP = []ARPAddress{{Addr: ip, Unanswered: knock}} }, addressUnverified, "lb1", "(port 80)"},
		{"unanswered on a filtered LAN", func(f facts) { f.ByARP, f.FiltersARP = []ARPAddress{{Addr: ip, Unanswered: knock}}, true }, addressUnanswered, "lb1", "(port 80)"},
		{"misdelivered", func(f facts) { f.Members[0].Path.Misdelivered = []string{"default"} }, deliveredElsewhere, "lb1", "repeats its master hook"},
		{name: "misdelivered, says the standby", change: func(f facts) { f.Members[1].Path.Misdelivered = []string{"default"} }},
		{"translated on the owner", translated("lb1", GroupMember{Alive: true, Owning: true, Ports: []Port{onVIP}}), ownerPortTranslated, "lb1", "haproxy on lb1 listens only on 192.0.2.10:80"},
		{"translated on a standby", translated("lb2", GroupMember{Alive: true, Ports: []Port{onVIP}}), portTranslated, "lb2", "bind :80"},
		{name: "translated beside a wildcard", change: translated("lb2", GroupMember{Alive: true, Ports: []Port{onVIP, {Addr: netip.IPv4Unspecified(), Number: 80}}})},
		{"bound to the copy on lo", onLoopback("lb1", sysctl.NonlocalBind(false)), bindAtBoot, "lb1", "ip_nonlocal_bind"},
		{name: "bound with non-local binds", change: onLoopback("lb1", sysctl.NonlocalBind(true))},
		{name: "bound on another node", change: onLoopback("lb2", sysctl.NonlocalBind(false))},

		{"two LANs", func(f facts) {
			f.Members[0].Path.OtherLANs = map[string]OtherLAN{"id-lb2": {Own: netip.MustParseAddr("10.0.0.1")}}
			f.Members[1].Path.OtherLANs = map[string]OtherLAN{"id-lb1": {Own: netip.MustParseAddr("192.0.2.2"), Clients: true}}
		}, differentLANs, "lb2", "use the clients' LAN"},
		{"detour", func(f facts) { f.Members[0].Path.Detours = detour("x:1") }, NotAtAdvertised, "lb2", "behind NAT"},
		{"detour for a dead link", func(f facts) { f.Members[0].Path.Detours, f.Members[1].Path.DownLink = detour("x:1"), "eth1" }, NotAtAdvertised, "lb2", "eth1 is down on lb2"},
		{name: "detour that is advertised now", change: func(f facts) { f.Members[0].Path.Detours = detour("lb2:7359") }},
		{"split votes", func(f facts) { f.SplitVotes = []Layout{{"eth0", "TEXT", "FIX"}} }, CardLayout, "", "FIX"},
		{"loss", func(f facts) { f.Members[0].Path.Losses = []Loss{{"id-lb2", 7}} }, packetLoss, "lb1", "lb1 and lb2 loses about 7%"},
		{"default route", func(f facts) { f.Members[1].Path.Routes[0].Missing = true }, noDefaultRoute, "lb2", "no IPv4 default route, although lb1"},
		{name: "default route that a hook adds", change: func(f facts) { f.Members[1].Path.Routes[0].Missing, f.Members[1].AwaitsMasterHook = true, true }},
	}
}

func TestFactsGiveProblems(t *testing.T) {
	now := time.Now()
	for _, c := range factsCases(now) {
		st := healthy()
		st.Cluster.Leader = ""
		j := judge{Status: &st, facts: healthyFacts(), now: now}
		c.change(j.facts)
		j.examineFacts()
		switch {
		case c.want == nil && len(j.list) == 0:
		case c.want == nil || len(j.list) != 1:
			t.Errorf("%s: the problems are %v", c.name, j.list)
		case j.list[0].Code != c.want.code || j.list[0].Node != c.node || !strings.Contains(j.list[0].String(), c.says):
			t.Errorf("%s: %s of %q: %s; want %s of %q with %q", c.name, j.list[0].Code, j.list[0].Node, j.list[0], c.want.code, c.node, c.says)
		}
	}
}

func TestLostQuorumIsNoProblemWithALeaderOrAThirdVote(t *testing.T) {
	for name, st := range map[string]api.Status{
		"a leader":     {Cluster: api.Cluster{Leader: "lb1"}},
		"a third vote": {Tiebreak: &api.Tiebreak{Nodes: []api.TiebreakNode{{}}}},
	} {
		j := judge{Status: &st, facts: &Facts{QuorumLost: true}}
		if quorum(&j); len(j.list) > 0 {
			t.Errorf("%s: the problems are %v", name, j.list)
		}
	}
}
