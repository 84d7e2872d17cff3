package verdict

import (
	"cmp"
	"fmt"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

var address = api.Address{Prefix: netip.MustParsePrefix("192.0.2.10/24"), Instance: "web", State: "present"}

// healthy is two load balancers and a witness, as the owner lb1 sees them.
func healthy() api.Status {
	node := func(name string) api.Node {
		term := check.Term{Kind: check.KindScript, Name: "chk", Weight: 2, Known: true, OK: true}
		return api.Node{Name: name, ID: "id-" + name, Role: "voter", Alive: true, Checks: []check.InstanceReport{{Name: "web", Terms: []check.Term{term}}}}
	}
	return api.Status{
		Node:    api.Self{Name: "lb1", ID: "id-lb1"},
		Cluster: api.Cluster{Leader: "lb1", Voters: 3, Reachable: 3, Tolerates: new(1)},
		Nodes:   []api.Node{node("lb1"), node("lb2"), {Name: "w", Role: "witness", Alive: true}},
		Groups: []api.Group{{
			Name: "default", Owner: "lb1", State: "owner", Why: "WHY", Addresses: []api.Address{address},
			Nodes: []api.GroupNode{{Name: "lb1", Eligible: true}, {Name: "lb2", Eligible: true}, {Name: "w"}},
		}},
	}
}

func codesOf(st api.Status) string {
	var all []string
	for _, p := range st.Problems {
		all = append(all, p.Code)
	}
	return strings.Join(all, " ")
}

// A statusCase changes the healthy status. first is how the worst cause then begins.
type statusCase struct {
	codes  string
	exit   int
	first  string
	change func(*api.Status)
}

func statusCases(now time.Time) []statusCase {
	type status = *api.Status
	const well = "healthy: lb1 serves 192.0.2.10"
	ip := address.Prefix.Addr()
	term := func(s status, node int) *check.Term { return &s.Nodes[node].Checks[0].Terms[0] }
	peer := &api.VRRPMaster{Address: netip.MustParseAddr("192.0.2.2"), Priority: 100}
	all := func(changes ...func(status)) func(status) {
		return func(s status) {
			for _, change := range changes {
				change(s)
			}
		}
	}
	claimed := func(ago time.Duration, member string) func(status) {
		return func(s status) {
			s.Nodes[0].Claims = []api.Claim{{Address: ip, Member: member, Seen: "SEEN", Last: now.Add(-ago)}}
		}
	}
	trouble := func(node, kind string, a netip.Addr) func(status) {
		return func(s status) {
			s.Groups[0].Troubles = append(s.Groups[0].Troubles, api.Trouble{Node: node, Kind: kind, Address: a, Why: "WHY"})
		}
	}
	down, stray := trouble("lb1", api.TroubleDown, netip.Addr{}), trouble("lb2", api.TroubleStray, ip)
	foreign := func(s status) { s.Nodes[1].Foreign = []api.ForeignCopy{{Prefix: address.Prefix, Why: "WHY"}} }
	missing := func(node int) func(status) {
		return func(s status) { s.Nodes[node].Missing, s.Nodes[node].MissingWhy = 1, "WHY" }
	}
	announcer := func(node int, a api.Announcer) func(status) {
		a.Instance, a.Announcer = "web", "cloud aws"
		return func(s status) { s.Nodes[node].Announcers = []api.Announcer{a} }
	}
	plain := func(v api.VirtualRouter, state string) func(status) {
		v.Instance, v.Mode, v.Addresses = "web", "only", []api.Address{address}
		v.Addresses[0].State = state
		return func(s status) {
			*s = api.Status{Node: s.Node, Standalone: true, VRRP: []api.VirtualRouter{v}, Guard: api.Guard{Kind: "off"}}
		}
	}
	pair := func(ready bool) func(status) {
		return func(s status) {
			s.Nodes, s.Groups[0].Nodes, s.Cluster.Voters, s.Cluster.Reachable = s.Nodes[:2], s.Groups[0].Nodes[:2], 2, 2
			s.Tiebreak = &api.Tiebreak{Ready: ready, Problems: []api.TiebreakProblem{{What: "WHAT"}}}
		}
	}
	masterHook := func(node int, phase api.HookPhase, result string) func(status) {
		return func(s status) {
			s.Nodes[node].MasterHooks = []api.MasterHook{{Name: "web", Group: "default", Hook: "notify", Phase: phase, Result: result}}
		}
	}
	tracks := func(service api.Service) func(status) {
		return func(s status) { s.Groups[0].Nodes[0].Services = []api.Service{service} }
	}
	up := tracks(api.Service{State: api.ServiceUp})
	dead := tracks(api.Service{Name: "haproxy", State: api.ServiceDown})
	addressWithoutVRRP := func(s status) {
		s.Groups[0].Addresses = append(s.Groups[0].Addresses, api.Address{Prefix: netip.MustParsePrefix("192.0.2.20/24"), Instance: "mail"})
	}
	migrating := func(v api.VirtualRouter) func(status) {
		v.Instance, v.Mode = "web", "hybrid"
		return func(s status) {
			s.Cluster, s.Config.Migrating, s.VRRP = api.Cluster{Leader: "lb1", Voters: 1}, true, []api.VirtualRouter{v}
		}
	}
	alone := func(v api.VirtualRouter) func(status) {
		return all(migrating(v), func(s status) { s.Config.Migrating, s.Nodes = false, s.Nodes[:1] })
	}
	selecting := func(s status) { term(s, 0).SelectsOwner, term(s, 1).SelectsOwner = true, true }
	nobody := func(s status) { s.Groups[0].Owner = "" }
	unknown := func(s status) { s.Groups[0].Owner, s.Groups[0].Unknown = "", true }
	leaderless := func(s status) { s.Cluster = api.Cluster{Voters: 3} }
	peerServes := func(s status) { s.VRRP = []api.VirtualRouter{{Instance: "web", Master: peer}} }
	failed := &check.InstanceReport{Terms: []check.Term{{Kind: check.KindScript, Name: "chk", Known: true}}}
	return []statusCase{
		{"", 0, well, func(status) {}},
		{"", 0, well, func(s status) { s.Cluster.Reachable, s.Cluster.Tolerates = 0, nil }},
		{"", 0, well, func(s status) { term(s, 0).OK, term(s, 0).Reverse = false, true }},
		{"", 0, well, func(s status) { term(s, 0).OK, s.Nodes[0].Checks[0].Name = false, "of another group" }},
		{"", 0, "healthy: there is no virtual address", func(s status) { s.Groups[0].Addresses, s.Groups[0].Owner = nil, "" }},
		{"", 0, well, all(selecting, func(s status) { term(s, 1).OK = false })},
		{"all-selected", 0, well, selecting},
		{"owner-unselected", 8, "outage: lb1 serves 192.0.2.10 without having the role: script chk fails there",
			all(selecting, func(s status) { term(s, 0).OK, term(s, 1).OK = false, false })},
		{"past-two-owners", 0, well, claimed(10*time.Second, "lb2")},
		{"two-owners", 7, "outage", claimed(10*time.Second, "a silent member")},
		{"past-two-owners", 0, well, claimed(time.Minute, "a silent member")},
		{"two-owners", 7, "outage", all(claimed(10*time.Second, "lb2"), func(s status) { s.Node.Name, s.Nodes[0].ClockOffset = "lb2", -9 })},
		{"owner-service-down past-two-owners", 0, "outage: service", all(claimed(time.Minute, "lb2"), tracks(api.Service{State: api.ServiceDown}))},
		{"notify-master-slow", 0, well, all(up, masterHook(0, api.HookRunning, ""))},
		{"notify-master-failed", 0, "degraded", all(up, masterHook(0, api.HookFailed, "timed out"))},
		{"notify-master-pending", 0, "degraded", all(tracks(api.Service{State: api.ServiceNew, Checking: true}), masterHook(0, api.HookRunning, ""))},
		{"tiebreak-not-ready no-service-failover", 0, "degraded", all(up, pair(false), func(s status) { s.Tiebreak.Mode, s.Tiebreak.Away = "lan", &api.AwayPeer{Runs: true} })},
		{"past-conflict", 0, well, claimed(time.Minute, "")},
		{"vrrp-only", 0, well, plain(api.VirtualRouter{Up: true}, "present")},
		{"vrrp-only", 0, "healthy: the VRRP router 192.0.2.2 serves 192.0.2.10", plain(api.VirtualRouter{Master: peer}, "absent")},
		{"vrrp-mismatch", 0, well, func(s status) { s.VRRP = []api.VirtualRouter{{Problems: []api.VRRPProblem{{Text: "new"}, {Age: 61}}}} }},
		{"foreign-copy", 0, well, foreign},
		{"address-problem", 0, well, func(s status) { s.Groups[0].Addresses[0].Problem = "WHY" }},
		{"announcer-warning", 0, well, announcer(0, api.Announcer{Wanted: true, Here: true, Warning: "WHY"})},
		{"tiebreak-warning", 0, well, pair(true)},
		{"member-silent", 0, well, func(s status) { s.Nodes = append(s.Nodes, api.Node{Name: "new", Role: "nonvoter", ReportAge: 9}) }},
		{"group-lacks-voters", 0, well, func(s status) { s.Groups[0].Voters = 2 }},
		{"weak-check", 0, well, func(s status) { s.Nodes[0].Checks[0].Base = 150 }},
		{"", 0, well, func(s status) { s.Nodes[1].Ports = []api.Port{{Number: 80, Unanswered: true}} }},
		{"port-unanswered", 0, well, func(s status) {
			s.Nodes[0].Ports, s.Nodes[1].Ports = []api.Port{{Number: 80, State: api.PortOpen}}, []api.Port{{Number: 80, Unanswered: true}}
		}},
		{"standby-drops", 0, well, func(s status) { s.Nodes[1].Dropping = true }},
		{"check-stale config-drift clock-offset", 0, well, func(s status) {
			term(s, 1).Stale, s.Nodes[1].Drift, s.Nodes[1].ClockOffset = "cannot run", []string{"a"}, -11
		}},
		{"hook-failed", 0, well, func(s status) {
			s.Hooks = []api.Hook{{Hook: "notify_backup"}, {Running: true, At: now}, {Exited: true}}
		}},
		{"hook-runs-long", 0, well, func(s status) { s.Hooks = []api.Hook{{Running: true, At: now.Add(-time.Minute)}} }},
		{"guard-warning", 0, well, func(s status) { s.Guard.Warnings = []string{"weak"} }},

		{"guard-off", 0, "degraded: lb1 runs with guard off", func(s status) { s.Guard = api.Guard{Kind: "off", Warnings: []string{"off"}} }},
		{"guard-off", 0, "degraded: lb2 runs with guard off", func(s status) { s.Nodes[1].Guard = "off" }},
		{"config-not-in-force", 0, "degraded: lb1: its configuration file is not in force: one", func(s status) { s.Config.Error, s.Nodes[0].ConfigError = "one\ntwo", "old" }},
		{"config-not-in-force", 0, "degraded: lb2: its configuration file is not in force: WHY", func(s status) { s.Nodes[1].ConfigError = "WHY" }},
		{"lvs-not-running keepalived-runs", 0, "degraded: LVS", func(s status) { s.Config = api.Config{Rival: "VRRP", Unbalanced: "LVS"} }},
		{"check-fails no-standby", 0, "degraded: script chk fails on the owner lb1", func(s status) { term(s, 0).OK, term(s, 1).OK = false, false }},
		{"owner-port-closed", 0, "outage: port 80 of HOST on the owner lb1 has stopped answering lb2: WHY", func(s status) {
			s.Groups[0].Nodes[0].Ports = []api.Port{{Number: 80, State: api.PortClosed, Host: "HOST", From: "lb2", Detail: "WHY"}}
		}},
		{"port-closed", 0, "degraded: port 80 of HOST on lb2 has stopped answering lb1: WHY", func(s status) {
			s.Groups[0].Nodes[1].Ports = []api.Port{{Number: 80, State: api.PortClosed, Host: "HOST", From: "lb1", Detail: "WHY"}}
		}},
		{"service-full", 0, "degraded: new clients wait for service haproxy on the owner lb1: it is busy, full or blocked", func(s status) {
			s.Groups[0].Nodes[0].Services = []api.Service{{Name: "haproxy", State: api.ServiceUp, Full: true}}
		}},
		{"service-reload-failed", 0, "healthy: ", func(s status) {
			s.Groups[0].Nodes[1].Services = []api.Service{{Name: "haproxy", State: api.ServiceUp, ReloadFailed: true}}
		}},
		{"service-down", 0, "degraded: service haproxy is down on lb2", func(s status) {
			s.Groups[0].Nodes[1].Services, s.Cluster.Tolerates = []api.Service{{Name: "haproxy", State: api.ServiceDown}}, new(0)
		}},
		{"owner-service-down", 0, "outage: service haproxy cannot be tracked on the owner lb1", func(s status) {
			s.Groups[0].Nodes[0].Services = []api.Service{{Name: "haproxy", State: api.ServiceDown, Error: "WHY"}}
		}},
		{"no-standby", 0, "degraded: no healthy node can take over from lb1: script chk fails on lb2", func(s status) { term(s, 1).OK = false }},
		{"no-standby", 0, "degraded: no healthy node can take over from lb1: lb2 is drained", func(s status) {
			s.Groups[0].Nodes[1], s.Cluster.Tolerates = api.GroupNode{Name: "lb2", Why: "is drained"}, new(0)
		}},
		{"no-standby", 0, "degraded: no healthy node can take over from lb1: lb2 is in fault: x", func(s status) { s.Groups[0].Nodes[1] = api.GroupNode{Name: "lb2", Fault: true, Why: "is in fault: x"} }},
		{"no-standby cannot-add", 0, "degraded: no healthy node can take over from lb1: lb2 WHY", missing(1)},
		{"no-standby announcer-not-ready", 0, "degraded: no healthy", all(missing(1), announcer(1, api.Announcer{Unready: "denied"}))},
		{"announcer-fails", 0, "degraded: announcer cloud aws fails for web on the owner lb1: WHY", announcer(0, api.Announcer{Wanted: true, Error: "WHY"})},
		{"last-majority", 0, "degraded: the cluster survives no further loss: 2 of 3 nodes answer", func(s status) { s.Cluster.Reachable, s.Cluster.Tolerates = 2, new(0) }},
		{"last-majority voter-silent", 0, "degraded: the cluster survives no further loss: w does not respond", func(s status) { s.Nodes[2].Alive, s.Cluster.Tolerates = false, nil }},
		{"voter-silent", 0, "degraded: w has not responded for 5s", func(s status) { s.Nodes[2].Alive, s.Nodes[2].ReportAge, s.Cluster.Voters = false, 5, 5 }},
		{"voters-missing", 0, "degraded: 4 of 5 nodes answer; further failures tolerated: 1", func(s status) { s.Cluster.Voters, s.Cluster.Reachable = 5, 4 }},
		{"disk-fault last-majority", 0, "degraded: w CANNOT WRITE", func(s status) { s.Nodes[2].DiskFault, s.Cluster.Tolerates = "full", new(0) }},
		{"one-voter", 0, "degraded: this cluster has one node", func(s status) { s.Cluster = api.Cluster{Leader: "lb1", Voters: 1} }},
		{"two-voters", 0, "degraded: this cluster has two nodes", func(s status) { s.Cluster = api.Cluster{Leader: "lb1", Voters: 2} }},
		{"no-reserve", 0, "degraded: the cluster of 3 nodes cannot survive the loss of one", func(s status) { s.Cluster.Tolerates = new(0) }},
		{"tiebreak-not-ready", 0, "degraded: WHAT", pair(false)},
		{"tiebreak-not-ready", 0, "degraded: WHAT", all(pair(false), leaderless, func(s status) { s.Groups[0].StandIn = true })},
		{"identity-conflict no-standby", 1, "degraded: IDENTITY PROBLEM: lb2 cannot vote or own addresses: TEXT", func(s status) { s.Findings = []identity.Finding{{Node: "id-lb2", Text: "TEXT"}} }},
		{"left-out no-standby", 1, "degraded: lb2 cannot vote", func(s status) { s.Findings = []identity.Finding{{Node: "id-lb2", Kind: identity.FindingSuperseded}} }},
		{"owner-unknown", 6, "unknown", all(unknown, func(s status) { s.Nodes[0].Dropping = true })},
		{"state-diverged", 1, "degraded: IDENTITY PROBLEM: lb2 has diverged", func(s status) { s.Findings = []identity.Finding{{Node: "id-lb2", Kind: identity.FindingDiverged}} }},
		{"notify-master-failed", 0, "degraded: notify_master of web timed out on the owner lb1", func(s status) { s.Hooks = []api.Hook{{Hook: "notify_master", Name: "web", Result: "timed out"}} }},
		{"notify-master-failed", 0, "degraded: notify of web timed out", func(s status) {
			s.Hooks = []api.Hook{{Hook: "notify", State: "MASTER", Name: "web", Result: "timed out"}}
		}},
		{"hook-failed", 0, well, func(s status) {
			s.Hooks = []api.Hook{{Hook: "notify", State: "BACKUP", Name: "web", Result: "timed out"}}
		}},
		{"notify-master-failed", 0, "degraded: notify_master of web timed out", func(s status) {
			s.Hooks = []api.Hook{{Hook: "notify_master", Name: "web", Result: "timed out", Running: true, Retry: true, At: now}}
		}},
		{"notify-master-failed", 0, "degraded: notify of web timed out on the owner lb1", masterHook(0, api.HookRetrying, "timed out")},
		{"notify-master-pending", 0, "degraded: notify of web waits on the owner lb1", masterHook(0, api.HookWaiting, "")},
		{"notify-master-pending", 0, "degraded: notify of web has not finished", masterHook(0, api.HookRunning, "")},
		{"", 0, well, all(masterHook(0, api.HookStarting, ""), masterHook(1, api.HookRunning, ""))},
		{"", 0, well, masterHook(0, api.HookEndless, "")},
		{"one-voter", 0, "degraded: the VRRP router 192.0.2.2 serves 192.0.2.10, and lb1 would take over", migrating(api.VirtualRouter{Master: peer, Entitled: true})},
		{"one-voter", 0, "degraded: lb1 serves 192.0.2.10, and VRRP does not show whether", migrating(api.VirtualRouter{Up: true, Priority: 150, LastMaster: peer})},
		{"one-voter", 0, "degraded: lb1 serves 192.0.2.10, and the preferred VRRP router 192.0.2.2 has fallen silent", migrating(api.VirtualRouter{Up: true, Priority: 50, LastMaster: peer})},
		{"", 0, "healthy: the VRRP router 192.0.2.2 serves 192.0.2.10", alone(api.VirtualRouter{Master: peer, Entitled: true})},
		{"vrrp-backup-unknown", 0, well, alone(api.VirtualRouter{Up: true, Priority: 150, LastMaster: peer})},
		{"owner-service-down vrrp-backup-unknown", 0, "outage", all(alone(api.VirtualRouter{Up: true, Priority: 99, Demoted: true, LastMaster: peer}), dead)},
		{"keepalived-beside", 0, "degraded: this node cannot tell who serves: keepalived has", func(s status) { s.Config.Passive, s.Nodes[0].Drained = true, true }},
		{"migration-unfinished", 0, well, func(s status) { s.Config.Migrating = true }},
		{"vrrp-stays-backup", 0, "healthy: the VRRP router 192.0.2.2 serves", alone(api.VirtualRouter{Master: peer, Entitled: true, StaysBackup: true})},
		{"vrrp-peer-unselected", 0, "degraded: the VRRP router 192.0.2.2 serves 192.0.2.10, but script chk selects lb1",
			all(alone(api.VirtualRouter{Master: peer}), func(s status) { term(s, 0).SelectsOwner = true })},
		{"one-voter", 0, "degraded", alone(api.VirtualRouter{Up: true, Priority: 150})},
		{"one-voter", 0, "degraded", all(alone(api.VirtualRouter{Master: peer}), addressWithoutVRRP)},
		{"one-voter", 0, "degraded: lb1 serves 192.0.2.10, and the VRRP router 192.0.2.2 has resigned",
			alone(api.VirtualRouter{Up: true, Priority: 150, LastMaster: peer, LastMasterLost: true})},
		{"service-down", 0, "degraded: service haproxy is down on lb1", all(peerServes, dead)},
		{"service-down", 0, "degraded: service haproxy is down on lb1", all(dead, func(s status) { s.Node.Name, s.Groups[0].Nodes[0].VRRPBackupOf = "w", []string{"web"} })},
		{"owner-service-down", 0, "outage", all(dead, func(s status) { s.Node.Name = "w" })},
		{"owner-service-down", 0, "outage", all(peerServes, dead, addressWithoutVRRP)},
		{"owner-service-down", 0, "outage", all(peerServes, dead, func(s status) { s.Node.Name, s.VRRP[0].Master = "lb2", &api.VRRPMaster{Node: "lb1"} })},
		{"", 0, well, func(s status) {
			s.Hooks = []api.Hook{{Hook: "notify_fifo_script", Running: true}, {Hook: "vrrp_notify_fifo_script", Running: true}}
		}},
		{"vrrp-only-fault vrrp-only", 8, "degraded: web is in fault on lb1: WHY", plain(api.VirtualRouter{State: "fault", Why: "WHY"}, "absent")},
		{"startup-delay", 0, "degraded: lb2 is in its start-up delay", func(s status) { s.Groups[0].Nodes[1].DelayedIn = []string{"web"} }},
		{"vrrp-fault", 0, "degraded: web is in fault on lb1", func(s status) { s.VRRP = []api.VirtualRouter{{Instance: "web", Mode: "hybrid", State: "fault"}} }},
		{"check-fails vrrp-only", 0, "degraded: script chk fails on the VRRP master lb1", plain(api.VirtualRouter{State: "master", Up: true, Check: failed}, "present")},
		{"vrrp-peer-no-owner", 5, "degraded: the VRRP router 192.0.2.2 serves 192.0.2.10, and no node could take over: WHY", all(nobody, peerServes)},
		{"vrrp-peer-no-owner vrrp-fault one-voter", 5, "degraded: only a VRRP peer can serve 192.0.2.10", all(migrating(api.VirtualRouter{State: "fault", Deaf: true}), nobody)},
		{"vrrp-peer-no-owner vrrp-fault one-voter", 5, "degraded: only a VRRP peer can serve 192.0.2.10", all(alone(api.VirtualRouter{State: "fault", Deaf: true}), nobody)},
		{"vrrp-peer-owner-unknown", 6, "degraded: the VRRP router", all(unknown, peerServes)},
		{"not-removed", 7, "degraded: lb2: WHY", trouble("lb2", api.TroubleStray, netip.Addr{})},
		{"duplicate-node-ip", 7, "degraded: SEEN", func(s status) {
			s.Nodes[0].AddressClaims = []api.Claim{{Seen: "SEEN", Last: now.Add(-9 * time.Minute)}}
		}},
		{"no-leader", 4, "degraded: this node knows no leader", leaderless},

		{"no-cluster", 4, "unknown: this node is not in a cluster: WHY", func(s status) { *s = api.Status{Phase: "WHY"} }},
		{"no-cluster", 4, "unknown: WHY", all(leaderless, nobody, func(s status) { s.Groups[0].Addresses = nil })},
		{"joining owner-unknown", 6, "unknown: this node is not in a cluster: WHY", all(unknown, func(s status) { s.Phase = "WHY" })},
		{"owner-unknown", 6, "unknown: this node cannot tell who serves 192.0.2.10: WHY", unknown},
		{"owner-unknown no-leader", 4, "unknown: this node cannot tell who serves 192.0.2.10: WHY", all(leaderless, unknown)},
		{"owner-unknown no-leader", 4, "unknown: this node cannot tell who serves 192.0.2.10 and 2 more addresses: WHY", all(leaderless, unknown, func(s status) {
			s.Groups = slices.Repeat(s.Groups, 3)
		})},
		{"no-vrrp-master vrrp-only", 0, "unknown: this node has not heard a VRRP master of 192.0.2.10", plain(api.VirtualRouter{}, "absent")},

		{"no-owner", 5, "outage: no node serves 192.0.2.10: WHY", nobody},
		{"owner-unreplaced", 6, "outage: WHAT", all(unknown, pair(false), func(s status) { s.Tiebreak.Away = &api.AwayPeer{Unreplaced: true} })},
		{"no-owner", 5, "outage: no node serves", all(nobody, func(s status) { s.Cluster.Tolerates = new(0) })},
		{"no-owner no-leader", 4, "outage: no node serves", all(leaderless, nobody)},
		{"no-owner stray-copy", 5, "outage: no node serves", all(nobody, stray)},
		{"none-eligible", 6, "outage: no node serves 192.0.2.10: no node is eligible", all(unknown, func(s status) { s.Groups[0].Nodes = nil })},
		{"address-down", 8, "outage: lb1 is the owner, but WHY", all(down, missing(0))},
		{"address-down no-standby cannot-add", 8, "outage: lb1 is the owner", all(down, missing(1))},
		{"stray-copy address-down", 7, "outage: lb2 ANSWERS FOR 192.0.2.10 even when it is not the owner: WHY", all(down, stray, foreign)},
		{"stray-copy foreign-copy", 7, "outage: lb2 ANSWERS FOR 192.0.2.11", all(trouble("lb2", api.TroubleStray, ip.Next()), foreign)},
		{"address-conflict", 7, "outage: SEEN; lb1 owns and defends the address", claimed(time.Second, "")},
		{"two-owners", 7, "outage: TWO NODES CLAIM 192.0.2.10: lb1 owns it", all(claimed(time.Second, "lb2"), trouble("lb1", api.TroubleStray, ip))},
		{"vrrp-address-down vrrp-only", 8, "outage: lb1 is the VRRP master, but does not serve 192.0.2.10", plain(api.VirtualRouter{Up: true}, "absent")},
		{"move-unfinished", 0, "outage: not verified", announcer(0, api.Announcer{Wanted: true, ByAPI: true, Confirmed: api.Confirmed{Node: "lb2"}})},
		{"move-unconfirmed", 0, "degraded: not verified", announcer(0, api.Announcer{Wanted: true, ByAPI: true, ByProvider: true, Confirmed: api.Confirmed{Node: "lb2"}})},
		{"move-unconfirmed", 0, "degraded: not verified", announcer(0, api.Announcer{Wanted: true, ByAPI: true, Here: true, Settling: true})},
		{"move-unconfirmed service-down", 0, "degraded: not verified", all(
			announcer(0, api.Announcer{Wanted: true, ByAPI: true, ByProvider: true, Confirmed: api.Confirmed{Node: "lb2"}}),
			func(s status) {
				s.Groups[0].Nodes[0].Services = []api.Service{{Name: "haproxy", State: api.ServiceDown}}
			})},
		{"no-owner", 5, "outage: no node serves 192.0.2.10: WHY; script chk fails on lb1", all(nobody, selecting, func(s status) { term(s, 0).OK = false })},
		{"delivered-elsewhere", 8, "outage: the network delivers the addresses of web to i-2, not to the owner lb1", announcer(0, api.Announcer{Wanted: true, Holder: "i-2"})},
	}
}

func TestProblemsGiveVerdictAndExitCode(t *testing.T) {
	now, seen := time.Now(), make(map[string]bool)
	for _, tt := range statusCases(now) {
		st := healthy()
		tt.change(&st)
		Judge(&st, now, nil)
		if exit := ExitCode(st.Problems); codesOf(st) != tt.codes || exit != tt.exit || !strings.HasPrefix(worstCause(st), tt.first) || len(st.Warnings) != len(st.Problems) {
			t.Errorf("got  [%s] %d %s\nwant [%s] %d %s", codesOf(st), exit, worstCause(st), tt.codes, tt.exit, tt.first)
		}
		if !saysWhoServes.MatchString(st.Health.String()) {
			t.Errorf("[%s] the first line does not say who serves: %s", tt.codes, st.Health)
		}
		for _, p := range st.Problems {
			seen[p.Code] = true
		}
	}
	for _, c := range factsCases(time.Now()) {
		if c.want != nil {
			seen[c.want.code] = true
		}
	}
	seen[oppositeOwners.code] = true  // in files_test.go, because it needs both a status and facts
	seen[ServiceMisbound.code] = true // only doctor uses this code, for a finding
	for _, code := range codes {
		if !seen[code] {
			t.Errorf("no case has the problem %s", code)
		}
	}
}

func TestNarrowKeepsTheProblemsOfOneGroup(t *testing.T) {
	for group, want := range map[string]string{"default": "check-fails guard-warning", "mail": "address-down check-fails guard-warning", "db": "guard-warning"} {
		st := healthy()
		st.Guard.Warnings = []string{"weak"}
		st.Nodes[0].Checks[0].Terms[0].OK = false
		st.Groups = append(st.Groups, st.Groups[0], api.Group{Name: "mail", Owner: "lb2"}, api.Group{Name: "db", Owner: "w"})
		st.Groups[1].Name = "mail" // a second group with the failing check
		st.Groups[0].Troubles = []api.Trouble{{Node: "lb2", Kind: api.TroubleDown}}
		Judge(&st, time.Now(), nil)
		Narrow(&st, group)
		if codesOf(st) != want || len(st.Warnings) != len(st.Problems) || (st.Health.State == api.Healthy) != (group == "db") {
			t.Errorf("group %s: [%s] %s, want [%s]", group, codesOf(st), st.Health, want)
		}
	}
}

func TestKindsAreSortedAndExplainedByWorseOnes(t *testing.T) {
	rank := func(k *Kind) int { return slices.Index([]api.Severity{outage, unknown, degraded, warning}, k.severity) }
	if len(codes) != len(kinds) || !slices.IsSortedFunc(codes, func(a, b string) int { return rank(kinds[a]) - rank(kinds[b]) }) {
		t.Errorf("the kinds are not unique, or not sorted by severity: %v", codes)
	}
	for _, k := range kinds {
		if k.severity == warning && k.exit != 0 {
			t.Errorf("%s is healthy, but has an exit code", k.code)
		}
		for _, cause := range k.causes {
			if k.exit != 0 && cause.exit != k.exit {
				t.Errorf("%s would hide the exit code of %s", cause.code, k.code)
			}
		}
	}
}

func TestDocsListEveryKind(t *testing.T) {
	var want, got []string
	for _, code := range codes {
		k, inDoctor := kinds[code], ""
		if k.Fails || k.severity == outage {
			inDoctor = fmt.Sprintf(" `%s` fails", cmp.Or(k.Check, "health"))
		} else if k.Check != "" || k.severity != warning {
			inDoctor = fmt.Sprintf(" `%s` warns", cmp.Or(k.Check, "health"))
		}
		want = append(want, fmt.Sprintf("| `%s` | %s |%s |%s |", code, k.severity, strings.TrimSuffix(fmt.Sprint(" ", k.exit), " 0"), inDoctor))
	}
	_, table, _ := strings.Cut(read(t, "../../../docs/problems.md"), "## Codes")
	got = regexp.MustCompile("(?m)^\\| `([^|]*\\|){4}").FindAllString(table, -1)
	if !slices.Equal(got, want) {
		t.Errorf("the rows of docs/problems.md must begin with:\n%s", strings.Join(want, "\n"))
	}
}

func read(t *testing.T, path string) string {
	t.Helper()
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}
