// Package api defines the daemon's HTTP API: the request and response types, the server side for
// the control socket and the node port, and the client. Commands print these types with --json.
package api

import (
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/check"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// Version is the version of these types. It increases when a field changes its meaning or is
// removed, but not when a field is added.
const Version = 1

// Status is everything a daemon knows about its cluster.
type Status struct {
	API     int    `json:"api"`
	Program string `json:"program"` // version of raftvip
	Node    Self   `json:"node"`
	// Health says whether clients are served. It follows from Problems.
	Health Health `json:"health,omitzero"`
	// Phase says what the node is waiting for if it is not a member yet, and is otherwise "".
	Phase string `json:"phase,omitempty"`
	// Removal is set if the cluster has told this node that it was removed. It is Phase without its hint.
	Removal string  `json:"removal,omitempty"`
	Cluster Cluster `json:"cluster"`
	Groups  []Group `json:"groups"`
	Nodes   []Node  `json:"nodes"`
	Guard   Guard   `json:"guard"`
	Config  Config  `json:"config"`
	// Tiebreak is set if the cluster is a pair: two voters that can both own addresses.
	Tiebreak *Tiebreak `json:"tiebreak,omitempty"`
	// Standalone is true if the daemon has no cluster, because all its instances are "vrrp only".
	Standalone bool `json:"standalone,omitempty"`
	// VRRP lists the instances that use VRRP on this node.
	VRRP []VirtualRouter `json:"vrrp,omitempty"`
	// Hooks holds the last run of each hook command in this node's configuration.
	Hooks []Hook `json:"hooks,omitempty"`
	// Announcers lists this node's announcers other than ARP.
	Announcers []Announcer `json:"announcers,omitempty"`
	// Findings lists identity conflicts and diverged state that the members have detected.
	Findings []identity.Finding `json:"findings,omitempty"`
	// Problems lists what is wrong, worst first.
	Problems []Problem `json:"problems,omitzero"`
	// Warnings has a line for each of the problems.
	Warnings []string `json:"warnings,omitempty"`
}

// Self is the node that answered the request.
type Self struct {
	Name    string `json:"name"`
	ID      string `json:"id"`
	Address string `json:"address"`
	Started string `json:"started"` // RFC 3339
}

// Cluster is the membership as this node sees it.
type Cluster struct {
	ID      string `json:"id"`
	Leader  string `json:"leader"` // node name, "" for none
	Term    uint64 `json:"term"`
	Version uint64 `json:"version"` // the version of the replicated state
	// FeatureLevel is the feature level that the cluster uses. A program that supports only lower
	// levels cannot be a member.
	FeatureLevel int `json:"feature_level"`
	// Epoch counts how often the cluster was recovered after losing its majority.
	Epoch  uint64 `json:"epoch,omitempty"`
	Voters int    `json:"voters"`
	// Reachable is the number of voters that answer the leader now. It is omitted if unknown.
	Reachable int `json:"reachable,omitempty"`
	// Silent names the other voters, if the leader has named them. Only the verdict reads it.
	Silent []string `json:"-"`
	// Tolerates is the number of further voters that can fail without stopping the cluster: every
	// group keeps a majority of voters that can vote, and a node that can own its addresses. It is
	// nil if the reachable voters are unknown.
	Tolerates        *int    `json:"tolerates,omitempty"`
	HeartbeatTimeout float64 `json:"heartbeat_timeout_seconds"`
	// Heartbeat explains HeartbeatTimeout.
	Heartbeat Heartbeat `json:"heartbeat,omitzero"`
}

// Heartbeat says why the heartbeat timeout has its value.
type Heartbeat struct {
	// Mode is "auto" if pauses can raise the timeout, and otherwise "fixed".
	Mode string `json:"mode"`
	// Why names the pause or the guard that has raised the timeout, or is "".
	Why string `json:"why,omitempty"`
	// Restarting names the node that has raised the timeout for its restart, or is "".
	Restarting string `json:"restarting,omitempty"`
	// FallsAfter is when a raised timeout falls by one step, unless a pause needs it again.
	FallsAfter time.Time `json:"falls_after,omitzero"`
	// LongestPause is the longest pause of a member in the last eight days, up to 2.4 s.
	LongestPause float64 `json:"longest_pause_seconds"`
}

// The values of Heartbeat.Mode.
const (
	HeartbeatAuto  = "auto"
	HeartbeatFixed = "fixed"
)

// Group is one ownership group.
type Group struct {
	Name  string `json:"name"`
	Owner string `json:"owner"` // node name, "" if there is no owner
	// Unknown is true if this node cannot tell which node is the owner; Owner is then "".
	Unknown bool `json:"owner_unknown,omitempty"`
	// Takeover is the entry of the history that made Owner the owner, if this node has it.
	Takeover *Move `json:"takeover,omitempty"`
	// StandIn is true if this node owns the group without its peer, under the tie-breaker lan, cloud or routed.
	StandIn bool `json:"stand_in,omitempty"`
	// Why explains why that node is the owner, why there is no owner, or why the owner is unknown.
	Why string `json:"why"`
	// State is this node's state in the group: "owner", "standby", "releasing" or "fault".
	State string `json:"state"`
	// Term is the newest Raft term of the group that this node knows. It increases with each owner,
	// and each group has its own.
	Term uint64 `json:"term"`
	// LeaseRemaining is the time left of this node's lease, or 0 if it has no lease.
	LeaseRemaining float64   `json:"lease_remaining_seconds"`
	Addresses      []Address `json:"addresses"`
	// Addressless names the group's instances if none of them has an address. The owner is their master.
	Addressless []string `json:"addressless,omitempty"`
	// Voters is the number of nodes that vote in the group. A new member votes in a group as soon
	// as it has that group's log.
	Voters int `json:"voters,omitempty"`
	// Nodes lists the members as candidates for owning this group.
	Nodes []GroupNode `json:"nodes,omitempty"`
	// NotRemoved is the number of addresses that this node cannot remove from the kernel. This is
	// the most serious fault.
	NotRemoved int `json:"not_removed,omitempty"`
	// ForeignClaims counts the claims of its addresses by other machines that this node has heard
	// as the owner, since the daemon started.
	ForeignClaims uint64 `json:"foreign_claims"`
	// Troubles lists, for all nodes, the addresses that are not served where they should be, or are
	// served where they should not be.
	Troubles []Trouble `json:"troubles,omitempty"`
}

// GroupNode is a member as a candidate for owning one group.
type GroupNode struct {
	Name     string `json:"name"`
	Priority int    `json:"priority"` // effective
	// Arithmetic shows how the priority is calculated. It is "" if the node has not reported.
	Arithmetic string `json:"arithmetic,omitempty"`
	Owner      bool   `json:"owner,omitempty"`
	Eligible   bool   `json:"eligible"`
	Why        string `json:"why,omitempty"` // the reason if it is not eligible
	// Fault is true if that reason is a fault, such as a failed check.
	Fault bool `json:"fault,omitempty"`
	// Unselected is true if only checks with selects_owner keep the node from owning the whole group.
	// Such a node is a healthy standby.
	Unselected bool `json:"unselected,omitempty"`
	// Missing counts the group's addresses that the node could not serve.
	Missing int `json:"missing,omitempty"`
	// Services are the systemd services that the node tracks for the group.
	Services []Service `json:"services,omitempty"`
	// Ports are the TCP ports on which it serves the group, or would.
	Ports []Port `json:"ports,omitempty"`
	// HasMasterHook is true if the node runs a command when it takes the group over.
	HasMasterHook bool `json:"has_master_hook,omitempty"`
	// VRRPBackupOf names the hybrid instances in which it is not the master. A witness, which hears no VRRP, judges by it.
	VRRPBackupOf []string `json:"-"`
	// NoVRRPMasterOf names those of them in which it hears no master either.
	NoVRRPMasterOf []string `json:"-"`
	// DelayedIn names the hybrid instances that it would not take over before its start-up delay ends.
	DelayedIn []string `json:"-"`
}

// NeedsOwner reports whether the group has an address, or an instance that does without one.
func (g Group) NeedsOwner() bool { return len(g.Addresses)+len(g.Addressless) > 0 }

// Kinds of troubles.
const (
	// TroubleDown means that the owner does not serve some addresses.
	TroubleDown = "down"
	// TroubleStray means that a node other than the owner has the address and no guard blocks it,
	// or that the address cannot be removed.
	TroubleStray = "stray"
)

// Trouble is a lasting problem with addresses on one node.
type Trouble struct {
	Node string `json:"node"` // node name
	// Address is the affected address, if there is only one.
	Address netip.Addr `json:"address,omitzero"`
	Kind    string     `json:"kind"`
	Why     string     `json:"why"`
}

// OwnerRequest asks the leader of a group for the group's owner.
type OwnerRequest struct {
	Group string `json:"group,omitempty"` // ID, "" for the default one
}

// Ownership is the leader's answer to an OwnerRequest.
type Ownership struct {
	Owner string `json:"owner"` // node name, "" if there is no owner
	Why   string `json:"why"`
	Term  uint64 `json:"term"`
	// Moving is true if the group has only just lost its owner, so a hand-over may be in progress.
	Moving bool `json:"moving,omitempty"`
	// Reachable is the number of voters that answer the leader, including the leader. It and
	// Troubles describe the whole cluster, and are set only for the default group.
	Reachable int       `json:"reachable"`
	Troubles  []Trouble `json:"troubles,omitempty"`
	// Silent names the voters that Reachable does not count.
	Silent []string `json:"silent,omitempty"`
}

// Address is one virtual address.
type Address struct {
	Prefix   netip.Prefix `json:"prefix"`
	Instance string       `json:"instance"`
	Excluded bool         `json:"excluded,omitempty"`
	// Link is the interface that this node adds the address to as the owner.
	Link string `json:"link,omitempty"`
	// State is the address's state on this node: "present", "absent", "draining" while a previous
	// owner finishes its connections, or "foreign" if another program added it and the node does not serve it.
	State     string `json:"state"`
	Problem   string `json:"problem,omitempty"`
	Announced uint64 `json:"announced"`
}

// Node is one member.
type Node struct {
	Name    string `json:"name"`
	ID      string `json:"id"`
	Address string `json:"address"`
	// Role is "voter", "nonvoter", "witness" or "joining".
	Role   string `json:"role"`
	Leader bool   `json:"leader"`
	Owner  bool   `json:"owner"`
	// Owns lists the groups that the node owns.
	Owns    []string `json:"owns,omitempty"`
	Drained bool     `json:"drained"`
	// DrainedSince is when the node was drained. It is omitted if no running daemon has seen that.
	DrainedSince time.Time `json:"drained_since,omitzero"`
	// DrainedIn lists the individual groups in which the node is drained.
	DrainedIn []string `json:"drained_in,omitempty"`
	// Alive is true if the node has reported within the last few seconds.
	Alive bool `json:"alive"`
	// Answers is true if the node has no recent report, but answers a direct request from this
	// node.
	Answers bool `json:"answers,omitempty"`
	// DiskFault says why the node cannot write its log, or is empty.
	DiskFault string `json:"disk_fault,omitempty"`
	// DiskSync is how long the node's periodic test write takes. It is omitted if unknown.
	DiskSync float64 `json:"disk_sync_seconds,omitempty"`
	// HeartbeatPath is how the heartbeats of the node that answers reach this node: "udp" or "tcp". It
	// is omitted if unknown.
	HeartbeatPath string `json:"heartbeat_path,omitempty"`
	// ReportAge is the age of the node's newest report, or -1 if there is none.
	ReportAge float64 `json:"report_age_seconds"`
	// Eligible is true if the node may own addresses; otherwise Why gives the reason.
	Eligible bool   `json:"eligible"`
	Why      string `json:"why,omitempty"`
	Priority int    `json:"priority"`
	// Unselected is true if only checks with selects_owner keep the node from owning; see GroupNode.
	Unselected bool `json:"unselected,omitempty"`
	// Missing is the number of addresses that the node fails to add as the owner, or is known to be
	// unable to add. MissingWhy says which and why. A node that can add more addresses is
	// preferred.
	Missing    int    `json:"addresses_missing,omitempty"`
	MissingWhy string `json:"addresses_missing_why,omitempty"`
	// Foreign lists the virtual addresses that another program has configured on the node.
	Foreign []ForeignCopy `json:"foreign,omitempty"`
	// Claims lists other machines' claims, within the last ten minutes, of addresses that the node
	// owns. Those by members come first.
	Claims []Claim `json:"claims,omitempty"`
	// AddressClaims lists other machines' claims of the node's own address, as the node heard them
	// within the last ten minutes.
	AddressClaims []Claim `json:"address_claims,omitempty"`
	// Connections is omitted until a move has affected the node's connections.
	Connections Connections `json:"connections,omitzero"`
	// Announcers is the state of the node's announcers, as the node reports it.
	Announcers []Announcer `json:"announcers,omitempty"`
	// MasterHooks lists the commands of its takeovers that have not succeeded.
	MasterHooks []MasterHook `json:"master_hooks,omitempty"`
	// Arithmetic shows how the priority is calculated, such as "107 = 101 + 6 chk_lb". It is "" if
	// there are several groups; see GroupNode.
	Arithmetic string                 `json:"arithmetic"`
	Checks     []check.InstanceReport `json:"checks,omitempty"`
	// ClockOffset is how far the node's wall clock is ahead of the leader's.
	ClockOffset float64  `json:"clock_offset_seconds"`
	Drift       []string `json:"drift,omitempty"`
	ConfigError string   `json:"config_error,omitempty"`
	// Dropping means that its guard keeps dropping packets of virtual addresses that it does not own.
	Dropping bool   `json:"dropping,omitempty"`
	Program  string `json:"program,omitempty"`
	// Guard is the kind of the node's guard.
	Guard string `json:"guard,omitempty"`
	// Services are the systemd services that the node tracks for any group. It is empty unless the node is alive.
	Services []Service `json:"services,omitempty"`
	// Ports are likewise its TCP ports.
	Ports []Port `json:"ports,omitempty"`
}

// Claim is an address conflict: another machine uses an address that belongs to the node.
type Claim struct {
	Address netip.Addr `json:"address"`
	MAC     string     `json:"mac"`
	// Link is the node's interface that received the claims. Port is the bridge port, if that
	// interface is a bridge and the port is known.
	Link string `json:"link"`
	Port string `json:"port,omitempty"`
	// Member is the name of the machine if it is another member.
	Member string `json:"member,omitempty"`
	// JoinedAs is the name of a machine that has become a member since its last claim.
	JoinedAs string `json:"-"`
	// Count is the number of claims heard. First and Last are by the node's clock. An answer to a probe renews Last.
	Count uint64    `json:"count"`
	First time.Time `json:"first"`
	Last  time.Time `json:"last"`
	// Seen describes the conflict as text.
	Seen string `json:"seen"`
}

// Announcer is one node's view of an announcer, which makes the network deliver an instance's
// addresses to their owner where ARP cannot.
type Announcer struct {
	Instance  string       `json:"instance"`
	Announcer string       `json:"announcer"` // such as "cloud aws"
	Addresses []netip.Addr `json:"addresses,omitempty"`
	// Wanted is true if the node owns the addresses. Here is true if the network delivered them to
	// the node at the last check. Otherwise Holder is the machine that has them, by the network's
	// name for it.
	Wanted bool   `json:"wanted"`
	Here   bool   `json:"here"`
	Holder string `json:"holder,omitempty"`
	// Unassigned is true if the provider has delivered the addresses to this owner, and now delivers them to no machine.
	Unassigned bool `json:"unassigned,omitempty"`
	// Names are the provider's names for the node's own machine.
	Names []string `json:"names,omitempty"`
	// Ensured is when the node last moved the addresses to itself, or confirmed that it had them.
	// Took is how long that took. Changed is true if an address had to be moved.
	Ensured time.Time `json:"ensured,omitzero"`
	Took    float64   `json:"took_seconds,omitempty"`
	Changed bool      `json:"changed,omitempty"`
	// Warning is a problem that does not stop the announcer from working, or "".
	Warning string `json:"warning,omitempty"`
	// Error is the error of the last request, or "". Class is the class of that error.
	Error string `json:"error,omitempty"`
	Class string `json:"class,omitempty"`
	// Checked is when the node last checked that it could move the addresses to itself. Unready
	// says why it could not, or is "".
	Checked time.Time `json:"checked,omitzero"`
	Unready string    `json:"unready,omitempty"`
	// Errors counts the errors since the daemon started, by class.
	Errors map[string]uint64 `json:"errors,omitempty"`
	// ByAPI is true if a cloud provider's API moves the addresses. ByProvider is true if every node then answers
	// for them, so that only the provider selects the machine.
	ByAPI      bool `json:"by_api,omitempty"`
	ByProvider bool `json:"by_provider,omitempty"`
	// Settling is true for 10 s after a move that the provider's API shows at once, such as that of a route.
	Settling bool `json:"settling,omitempty"`
	// Confirmed is the node that the provider has last confirmed as the holder.
	Confirmed Confirmed `json:"confirmed,omitzero"`
}

// Confirmed names the last confirmed holder of a cloud's addresses.
type Confirmed struct {
	// Node is "" if the addresses were seen elsewhere since. Seq grows with each change.
	Node string `json:"node,omitempty"`
	Seq  uint64 `json:"seq"`
}

// AnnouncerPlan is the request that an announcer would get if this node became the owner.
type AnnouncerPlan struct {
	Announcer string          `json:"announcer"`
	Request   message.Request `json:"request"`
}

// ForeignCopy is a virtual address that another program has configured on a node.
type ForeignCopy struct {
	Prefix netip.Prefix `json:"prefix"`
	Link   string       `json:"link"`
	// Silent is true if the guard lets the node serve the copy only under its lease; otherwise the
	// node serves it even when it is not the owner. Serves is true if the node serves it now as the
	// owner.
	Silent bool   `json:"silent"`
	Serves bool   `json:"serves"`
	Why    string `json:"why"`
}

// Guard is the kernel mechanism that enforces the lease on this node.
type Guard struct {
	Kind      string   `json:"kind"`
	Guarantee string   `json:"guarantee"`
	Warnings  []string `json:"warnings,omitempty"`
	// Interfaces lists the interfaces that the guard covers.
	Interfaces []GuardInterface `json:"interfaces,omitempty"`
	// Refused says why stronger kinds of guard are not used.
	Refused []string `json:"refused,omitempty"`
	// Lateness is the longest time that the kernel may serve an address after the lease has
	// expired, or -1 if there is no limit.
	Lateness    float64 `json:"lateness_seconds"`
	ClockSource string  `json:"clock_source,omitempty"`
	Dropped     uint64  `json:"dropped"`
}

// GuardInterface is the guard on one interface.
type GuardInterface struct {
	Name     string `json:"name"`
	Attached bool   `json:"attached"`
	Problem  string `json:"problem,omitempty"`
}

// Config is this node's configuration file.
type Config struct {
	File     string    `json:"file,omitempty"`
	LoadedAt time.Time `json:"loaded_at,omitzero"`
	// Error is why the last reload was rejected, or "".
	Error    string   `json:"error,omitempty"`
	Warnings []string `json:"warnings,omitempty"`
	// Drift lists the differences between the file and the cluster's configuration.
	Drift []string `json:"drift,omitempty"`
	// Pending lists the removals of addresses that wait for the owner's file.
	Pending []string `json:"pending,omitempty"`
	// Rival describes a keepalived on this machine that manages one of the addresses.
	Rival string `json:"rival,omitempty"`
	// Migrated is true if the node runs with the file of a keepalived that it has replaced.
	Migrated bool `json:"-"`
	// Migrating is true between the steps of "raftvip migrate", while the node speaks VRRP.
	Migrating bool `json:"migrating,omitempty"`
	// Passive is true while a keepalived on this machine has the instances, in the middle of a migration or its undoing.
	Passive bool `json:"passive,omitempty"`
	// Unbalanced describes virtual_server blocks that no keepalived on this machine runs.
	Unbalanced string `json:"unbalanced,omitempty"`
}

// CheckRequest makes the daemon check a configuration file as it would read it.
type CheckRequest struct {
	File        string `json:"file"` // absolute path
	ConfigID    string `json:"config_id,omitempty"`
	AllIncludes bool   `json:"all_includes,omitempty"`
}

// Checked is the result of a CheckRequest, in the order of the file.
type Checked struct {
	Diagnostics []config.Diagnostic `json:"diagnostics"`
}

// Move is one entry of the ownership history.
type Move struct {
	// Seq can be 0, and can change, until the cluster has recorded the entry. It follows the order of recording, and not At.
	Seq    uint64    `json:"seq"`
	At     time.Time `json:"at"`
	Group  string    `json:"group"`
	Term   uint64    `json:"term"`
	From   string    `json:"from"`
	To     string    `json:"to"`
	Reason string    `json:"reason"`
	// Cause is the one clause of Reason that names the cause.
	Cause string `json:"cause,omitempty"`
	// Gap is the longest and GapLeast the shortest time that clients can have been without service,
	// as far as the new owner knows. Each is 0 if unknown.
	Gap      float64 `json:"gap_seconds"`
	GapLeast float64 `json:"gap_least_seconds"`
	// Failing, Hooks and Delivery are times beside Gap in which clients may have waited too. Failing precedes it, and is
	// the longest time that the failure behind the move can have lasted. The others begin with the takeover, and last until the new
	// owner's hooks had ended, and until a cloud provider had confirmed the move. Each is omitted if it is short or unknown.
	// In the history, they leave out the time that an entry with Outage states.
	Failing  float64 `json:"failing_seconds,omitempty"`
	Hooks    float64 `json:"hooks_seconds,omitempty"`
	Delivery float64 `json:"delivery_seconds,omitempty"`
	// Loss is true if the cluster had no quorum from At on. The entry is recorded when the quorum
	// is back, so its sequence number may be higher than those of later events.
	Loss bool `json:"loss,omitempty"`
	// Outage marks an entry in which not the quorum was lost, but the service on the owner From. Loss is true as well,
	// because the owner did not change. Seq is 0 until the outage is over and all nodes have the entry.
	Outage bool `json:"outage,omitempty"`
	// VRRP marks a move to or from a VRRP router outside the cluster, which From or To names by its address.
	// Loss is true as well, because the owner within the cluster did not change.
	VRRP bool `json:"vrrp,omitempty"`
	// Overlap marks an entry in which the owner From heard another member claim its address. Loss is true as well.
	Overlap bool `json:"overlap,omitempty"`
	// Restart marks an entry in which the daemon of the owner From restarted, and kept the addresses. Loss is true as well.
	Restart bool `json:"restart,omitempty"`
}

// VIP is one address of the replicated state.
type VIP struct {
	Prefix   netip.Prefix `json:"prefix"`
	Instance string       `json:"instance"`
	Excluded bool         `json:"excluded,omitempty"`
	Dev      string       `json:"dev,omitempty"`
	Owner    string       `json:"owner"`
}
