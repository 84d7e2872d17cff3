// Package metrics exports a node's state to Prometheus. A scrape reads the latest published state
// and sends no requests, so it never wakes the code that owns addresses or votes.
package metrics

import (
	"cmp"
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/monitor/logqueue"
)

// A Source supplies the data for the metrics.
type Source struct {
	// Status returns the node's local status, without asking other nodes.
	Status func() api.Status
	// History returns the ownership history of all groups.
	History func() []api.Move
	// Instances returns the instances in the node's file as keepalived would show them.
	Instances func(api.Status) []Instance
	Timings   *Timings
}

// Handler answers scrapes.
func Handler(s Source) http.Handler {
	r := prometheus.NewRegistry()
	c := &collector{source: s, moves: newMoves()}
	r.MustRegister(c, collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	// One series that is wrong must not blind the operator to all others; it is counted instead.
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError, Registry: r, MaxRequestsInFlight: 4})
}

// A family is one metric.
type family struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
}

var families []*prometheus.Desc

func metric(kind prometheus.ValueType, name, help string, labels ...string) family {
	f := family{prometheus.NewDesc(name, help, labels, nil), kind}
	families = append(families, f.desc)
	return f
}

func gauge(name, help string, labels ...string) family {
	return metric(prometheus.GaugeValue, "raftvip_"+name, help, labels...)
}

func counter(name, help string, labels ...string) family {
	return metric(prometheus.CounterValue, "raftvip_"+name, help, labels...)
}

// Names are in base units, and no label has values without bound: groups, instances, checks
// and addresses are those of the configuration. No label is called "instance", which Prometheus
// gives to the target.
var (
	buildInfo   = gauge("build_info", "Always 1; the labels give the versions of raftvip and Go.", "version", "go")
	logDropped  = counter("log_dropped_lines_total", "Log lines that were dropped, because standard error was not read in time.")
	health      = gauge("health", "1 for the state that the first line of raftvip status shows, and 0 for the others.", "state")
	maintenance = gauge("maintenance", "1 while this node is degraded only because members are drained, and clients are served.")
	nodeInfo    = gauge("node_info", "Always 1; the label gives this node's name as a member.", "member")

	clusterLeader    = gauge("cluster_has_leader", "1 if this node knows a leader.")
	clusterVoters    = gauge("cluster_voters", "Number of voters in the cluster.")
	clusterTolerates = gauge("cluster_failures_tolerated", "Further node failures after which every address would still get an owner; reported only by the leader.")
	clusterReachable = gauge("cluster_voters_reachable", "Voters that the leader can reach; reported only by the leader.")
	clusterVersion   = gauge("cluster_state_version", "Version of the replicated state that this node has.")
	heartbeat        = gauge("cluster_heartbeat_timeout_seconds", "Time without a heartbeat after which the owner counts as failed.")
	longestPause     = gauge("cluster_longest_pause_seconds", "Longest pause of a member in the last eight days, between 0.15 and 2.4 s; otherwise 0.")

	tiebreakReady  = gauge("tiebreak_ready", "1 if the tie-breaker would let either node of the pair go on alone.", "mode")
	tiebreakHolder = gauge("tiebreak_holder", "1 if this node holds the third vote of its pair.")
	tiebreakFault  = gauge("tiebreak_fault", "1 if this node's last test of the tie-breaker failed.")
	tiebreakClaim  = gauge("tiebreak_claim_seconds", "Time that this node would need to claim the third vote from the register; 0 without one.")

	groupOwner       = gauge("group_owner", "1 if this node owns the group's addresses.", "group")
	groupHasOwner    = gauge("group_has_owner", "1 if this node knows an owner of the group's addresses.", "group")
	groupFault       = gauge("group_fault", "1 if a fault keeps this node from owning the group.", "group")
	groupTerm        = gauge("group_term", "Raft term of the group; it grows with each election.", "group")
	groupLease       = gauge("group_lease_remaining_seconds", "Time left on this node's lease; 0 if it is not the owner.", "group")
	groupMoves       = counter("group_moves_total", "Number of entries in the group's ownership history.", "group")
	groupClaims      = counter("group_foreign_claims_total", "Address conflicts with other machines, seen while this node owned the group.", "group")
	groupLeft        = gauge("group_addresses_not_removed", "Addresses that this node failed to remove from their interfaces.", "group")
	addressUp        = gauge("address_up", "1 if this node has the address and serves it.", "group", "vrrp_instance", "address")
	addressAnnounced = counter("address_announcements_total", "Announcements of the address by this node.", "group", "vrrp_instance", "address")
	priority         = gauge("instance_priority", "Effective priority of the instance on this node.", "vrrp_instance")
	priorityBase     = gauge("instance_priority_base", "Priority of the instance on this node before checks.", "vrrp_instance")
	instanceFault    = gauge("instance_fault", "1 if a check keeps this node from owning the instance.", "vrrp_instance")
	checkUp          = gauge("check_up", "1 if the check succeeds on this node.", "vrrp_instance", "kind", "check")
	checkPriority    = gauge("check_priority_change", "Amount that the check currently adds to the priority.", "vrrp_instance", "kind", "check")
	memberAlive      = gauge("member_alive", "1 if the member has sent a health report recently.", "member")
	memberDiskOK     = gauge("member_disk_writable", "1 unless the member reports that it cannot write its data directory.", "member")
	memberDiskSync   = gauge("member_disk_sync_seconds", "Duration of the member's periodic test write and its sync.", "member")
	memberEligible   = gauge("member_eligible", "1 if the member is eligible to own addresses.", "member")
	memberUnselected = gauge("member_unselected", "1 if only checks with selects_owner keep the member from owning addresses.", "member")
	memberPriority   = gauge("member_priority", "Effective priority of the member in the group.", "group", "member")
	memberAge        = gauge("member_report_age_seconds", "Age of the member's newest report.", "member")
	memberClock      = gauge("member_clock_offset_seconds", "How far the member's wall clock is ahead of the leader's.", "member")
	memberDrained    = gauge("member_drained", "1 if an operator has drained the member.", "member")
	serviceUp        = gauge("service_up", "1 if a tracked systemd service is up on the member.", "member", "service")

	connectionsDraining = gauge("connections_draining", "TCP connections that this node still serves as a previous owner.")
	connectionsFinished = counter("connections_finished_total", "TCP connections that ended on this node while they drained.")
	connectionsReset    = counter("connections_reset_total", "TCP connections that this node reset after a planned move.")
	connectionsTickled  = counter("connections_tickled_total", "TCP connections of previous owners for which this node sent a tickle ACK.")

	guardInfo     = gauge("guard_info", "Always 1; the label names the kernel mechanism that enforces the lease.", "kind")
	guardLateness = gauge("guard_lateness_seconds", "How long the kernel may keep serving after the lease ends; -1 if unlimited.")
	guardOpen     = gauge("guard_interfaces_uncovered", "Interfaces that need the guard but do not have it.")
	guardDrops    = counter("guard_dropped_packets_total", "Packets of virtual addresses that the guard has dropped.")

	announceHere      = gauge("announce_here", "1 if the network delivers the instance's addresses to this node, as far as its announcer knows.", "vrrp_instance", "announcer")
	announceWanted    = gauge("announce_wanted", "1 if this node owns the instance's addresses and should receive their traffic.", "vrrp_instance", "announcer")
	announceEnsure    = gauge("announce_ensure_seconds", "Time that the announcer last took to move the addresses to this node.", "vrrp_instance", "announcer")
	announceOK        = gauge("announce_last_success", "1 unless the last request to the announcer failed.", "vrrp_instance", "announcer")
	announceErrors    = counter("announce_errors_total", "Requests to the announcer that failed.", "vrrp_instance", "announcer", "class")
	announcePreflight = gauge("announce_preflight_ok", "1 if the last preflight check found that the addresses could be moved to this node.", "vrrp_instance", "announcer")

	hookOK      = gauge("hook_last_success", "1 if the last run of the hook ended with status 0.", "kind", "name", "hook")
	hookTook    = gauge("hook_last_duration_seconds", "How long the last run of the hook took.", "kind", "name", "hook")
	hookStarted = gauge("hook_last_start_timestamp_seconds", "When the last run of the hook began.", "kind", "name", "hook")

	configError  = gauge("config_last_reload_failed", "1 if the last reload failed and the old configuration stays in use.")
	configLoaded = gauge("config_loaded_timestamp_seconds", "When the configuration was read.")
	configDrift  = gauge("config_drift", "Differences between this node's file and the cluster's configuration.")
	problems     = gauge("problems", "Number of problems of one kind in raftvip status. Kinds without a problem have no series.", "code", "severity")
	warnings     = gauge("warnings", "Number of warnings in raftvip status.")
	findings     = gauge("identity_findings", "Number of problems with the members' identities and states.")

	vrrpMaster   = gauge("vrrp_master", "1 if this node is VRRP master of the instance.", "vrrp_instance")
	vrrpSent     = counter("vrrp_advertisements_sent_total", "VRRP advertisements sent.", "vrrp_instance")
	vrrpReceived = counter("vrrp_advertisements_received_total", "VRRP advertisements received.", "vrrp_instance")
)

type collector struct {
	source Source
	moves  *moves
}

// Describe implements prometheus.Collector. It names nothing, because Timings get their labels
// only when they are collected.
func (c *collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c *collector) Collect(out chan<- prometheus.Metric) {
	put := func(f family, value float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(f.desc, f.kind, value, labels...)
	}
	st := c.source.Status()
	put(buildInfo, 1, st.Program, runtime.Version())
	put(logDropped, float64(logqueue.Dropped()))
	putNode(put, st)
	if !st.Standalone {
		putCluster(put, st)
	}
	for _, v := range st.VRRP {
		put(vrrpMaster, truth(v.State == "master"), v.Instance)
		put(vrrpSent, float64(v.Sent), v.Instance)
		put(vrrpReceived, float64(v.Received), v.Instance)
	}
	for _, a := range st.Announcers {
		putAnnouncer(put, a)
	}
	for _, in := range ownChecks(st) {
		putChecks(put, in)
	}
	for _, h := range st.Hooks {
		putHook(put, h)
	}
	putKeepalived(put, st, c.source.Instances(st))
	started, _ := time.Parse(time.RFC3339, st.Node.Started) // all moves count if the start time is unknown
	c.moves.collect(out, put, c.source.History, started)
	c.source.Timings.collect(out, st)
}

func putAnnouncer(put putter, a api.Announcer) {
	put(announceHere, truth(a.Here), a.Instance, a.Announcer)
	put(announceWanted, truth(a.Wanted), a.Instance, a.Announcer)
	put(announceOK, truth(a.Error == ""), a.Instance, a.Announcer)
	if !a.Ensured.IsZero() {
		put(announceEnsure, a.Took, a.Instance, a.Announcer)
	}
	if !a.Checked.IsZero() {
		put(announcePreflight, truth(a.Unready == ""), a.Instance, a.Announcer)
	}
	for class, n := range a.Errors {
		put(announceErrors, float64(n), a.Instance, a.Announcer, class)
	}
}

func putConnections(put putter, c api.Connections) {
	put(connectionsDraining, float64(c.Draining))
	put(connectionsFinished, float64(c.Finished))
	put(connectionsReset, float64(c.Reset))
	put(connectionsTickled, float64(c.Tickled))
}

type putter func(f family, value float64, labels ...string)

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func putNode(put putter, st api.Status) {
	for _, state := range api.HealthStates {
		put(health, truth(st.Health.State == state), string(state))
	}
	put(maintenance, truth(st.Health.Maintenance != nil))
	put(guardInfo, 1, st.Guard.Kind)
	put(guardLateness, st.Guard.Lateness)
	put(guardDrops, float64(st.Guard.Dropped))
	uncovered := 0
	for _, i := range st.Guard.Interfaces {
		if !i.Attached {
			uncovered++
		}
	}
	put(guardOpen, float64(uncovered))
	put(configError, truth(st.Config.Error != ""))
	put(configDrift, float64(len(st.Config.Drift)))
	if !st.Config.LoadedAt.IsZero() {
		put(configLoaded, float64(st.Config.LoadedAt.Unix()))
	}
	counts := make(map[[2]string]float64)
	for _, p := range st.Problems {
		counts[[2]string{p.Code, string(p.Severity)}]++
	}
	for labels, n := range counts {
		put(problems, n, labels[:]...)
	}
	put(warnings, float64(len(st.Warnings)))
	put(findings, float64(len(st.Findings)))
}

func putCluster(put putter, st api.Status) {
	put(nodeInfo, 1, st.Node.Name)
	put(clusterLeader, truth(st.Cluster.Leader != ""))
	put(clusterVoters, float64(st.Cluster.Voters))
	put(clusterVersion, float64(st.Cluster.Version))
	put(heartbeat, st.Cluster.HeartbeatTimeout)
	put(longestPause, st.Cluster.Heartbeat.LongestPause)
	if n := st.Cluster.Tolerates; n != nil {
		put(clusterTolerates, float64(*n))
	}
	if t := st.Tiebreak; t != nil {
		put(tiebreakReady, truth(t.Ready), t.Mode)
		put(tiebreakHolder, truth(t.Holder == st.Node.Name))
		if len(t.Nodes) > 0 {
			put(tiebreakFault, truth(t.Nodes[0].Fault != ""))
			put(tiebreakClaim, t.Nodes[0].Claim)
		}
	}
	if st.Cluster.Reachable > 0 {
		put(clusterReachable, float64(st.Cluster.Reachable))
	}
	for _, g := range st.Groups {
		put(groupOwner, truth(g.State == "owner"), g.Name)
		put(groupHasOwner, truth(g.Owner != ""), g.Name)
		put(groupFault, truth(g.State == "fault"), g.Name)
		put(groupTerm, float64(g.Term), g.Name)
		put(groupLease, g.LeaseRemaining, g.Name)
		put(groupClaims, float64(g.ForeignClaims), g.Name)
		put(groupLeft, float64(g.NotRemoved), g.Name)
		for _, n := range g.Nodes {
			put(memberPriority, float64(n.Priority), g.Name, n.Name)
		}
		for _, a := range g.Addresses {
			text := a.Prefix.Addr().String()
			if a.Link != "" && a.Prefix.Addr().IsLinkLocalUnicast() {
				text += "%" + a.Link
			}
			put(addressUp, truth(a.State == "present"), g.Name, a.Instance, text)
			put(addressAnnounced, float64(a.Announced), g.Name, a.Instance, text)
		}
	}
	for _, n := range st.Nodes {
		put(memberAlive, truth(n.Alive), n.Name)
		put(memberEligible, truth(n.Eligible), n.Name)
		put(memberUnselected, truth(n.Unselected), n.Name)
		put(memberDiskOK, truth(n.DiskFault == ""), n.Name)
		if n.DiskSync > 0 {
			put(memberDiskSync, n.DiskSync, n.Name)
		}
		put(memberDrained, truth(n.Drained), n.Name)
		for _, s := range n.Services {
			put(serviceUp, truth(s.State != api.ServiceDown), n.Name, s.Name)
		}
		if n.Name == st.Node.Name {
			putConnections(put, n.Connections)
		}
		put(memberClock, n.ClockOffset, n.Name)
		if n.ReportAge >= 0 {
			put(memberAge, n.ReportAge, n.Name)
		}
	}
}

// ownChecks returns the instances of this node by name: those of the cluster, and those that
// only speak VRRP.
func ownChecks(st api.Status) map[string]check.InstanceReport {
	all := make(map[string]check.InstanceReport)
	for _, n := range st.Nodes {
		if n.Name == st.Node.Name {
			for _, in := range n.Checks {
				all[in.Name] = in
			}
		}
	}
	for _, v := range st.VRRP {
		if v.Check != nil {
			all[v.Check.Name] = *v.Check
		}
	}
	return all
}

func putChecks(put putter, in check.InstanceReport) {
	put(priority, float64(in.Effective), in.Name)
	put(priorityBase, float64(in.Base), in.Name)
	put(instanceFault, truth(len(in.Faults) > 0), in.Name)
	// The instance's own interface has a second term if track_interface gives it a weight.
	merged := make(map[[2]string]check.Term)
	for _, t := range in.Terms {
		if key := [2]string{t.Kind, t.Name}; t.Known {
			t.Applied += merged[key].Applied
			merged[key] = t
		}
	}
	for _, t := range merged {
		put(checkUp, truth(t.OK), in.Name, t.Kind, t.Name)
		put(checkPriority, float64(t.Applied), in.Name, t.Kind, t.Name)
	}
}

func putHook(put putter, h api.Hook) {
	labels := []string{strings.ToLower(h.Kind), h.Name, h.Hook}
	put(hookStarted, float64(h.At.Unix()), labels...)
	if !h.Running || h.Retry {
		put(hookOK, truth(!h.Failed()), labels...)
	}
	if !h.Running {
		put(hookTook, h.Took, labels...)
	}
}

// These have the names and labels of keepalived-exporter, so that alerts and dashboards go on
// working during a migration. Only what means the same here is among them.
var (
	keepalivedUp       = metric(prometheus.GaugeValue, "keepalived_up", "Always 1 while the daemon is running.")
	keepalivedState    = metric(prometheus.GaugeValue, "keepalived_vrrp_state", "0 init, 1 backup, 2 master, 3 fault.", "iname", "intf", "vrid", "ip_address")
	keepalivedExcluded = metric(prometheus.GaugeValue, "keepalived_vrrp_excluded_state", "Like keepalived_vrrp_state, for virtual_ipaddress_excluded.", "iname", "intf", "vrid", "ip_address")
	keepalivedBecame   = metric(prometheus.CounterValue, "keepalived_become_master_total", "Times that this node became master of the instance.", "iname", "intf", "vrid")
	keepalivedReleased = metric(prometheus.CounterValue, "keepalived_release_master_total", "Times that this node stopped being master of the instance.", "iname", "intf", "vrid")
	keepalivedSent     = metric(prometheus.CounterValue, "keepalived_advertisements_sent_total", "VRRP advertisements sent.", "iname", "intf", "vrid")
	keepalivedReceived = metric(prometheus.CounterValue, "keepalived_advertisements_received_total", "VRRP advertisements received.", "iname", "intf", "vrid")
	keepalivedScript   = metric(prometheus.GaugeValue, "keepalived_script_status", "1 if the check script succeeds.", "name")
)

// An Instance is an instance in the node's file as keepalived would show it.
type Instance struct {
	File *config.Instance
	// State is keepalived's number for the instance's state.
	State int
	// Became and Left count how often this node became master and stopped being master.
	Became, Left uint64
	// VRRP is nil if the instance does not speak VRRP.
	VRRP *api.VirtualRouter
}

func putKeepalived(put putter, st api.Status, instances []Instance) {
	put(keepalivedUp, 1)
	for _, in := range instances {
		name, link, vrid := in.File.Name, in.File.Interface, strconv.Itoa(in.File.VirtualRouterID)
		put(keepalivedBecame, float64(in.Became), name, link, vrid)
		put(keepalivedReleased, float64(in.Left), name, link, vrid)
		if in.VRRP != nil {
			put(keepalivedSent, float64(in.VRRP.Sent), name, link, vrid)
			put(keepalivedReceived, float64(in.VRRP.Received), name, link, vrid)
		}
		if len(in.File.Addresses) == 0 && !in.File.Attaches() {
			put(keepalivedState, float64(in.State), name, link, vrid, "")
		}
		for _, a := range in.File.Addresses {
			f := keepalivedState
			if a.Excluded {
				f = keepalivedExcluded
			}
			put(f, float64(in.State), name, cmp.Or(a.Dev, link), vrid, a.Short())
		}
	}
	for name, t := range scriptsOf(st) {
		if t.Known {
			put(keepalivedScript, truth(t.OK), name)
		}
	}
}
