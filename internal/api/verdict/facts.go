package verdict

import (
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// Facts are what a daemon knows beyond its status. They are plain data: internal/server/status gathers them, and
// decides nothing. Text from other nodes is not cleaned yet.
type Facts struct {
	// NoIdentity is set while the daemon waits for init or join. MigrateHint is "" without a keepalived to replace.
	NoIdentity  bool
	MigrateHint string
	// LogOutputLost is set if the daemon could not write its last log line.
	LogOutputLost bool
	// RouteFaults are those of routes, rules and static addresses.
	RouteFaults []string

	// State is the last known one. Without a cluster it is nil, and all that follows is zero.
	State *state.State
	// File is the configuration in force.
	File *config.Config
	// Members are in the order of State.SortedNodes.
	Members []Member
	Voting  []Voting
	// Groups are those that run on this node.
	Groups []Group

	// LogFaults say why this node cannot use its log or its cache. One may be "".
	LogFaults []string
	// LostAddresses and PlacementWarnings are those of placement.Resolver.
	LostAddresses, PlacementWarnings []string
	QuorumLost                       bool
	// Returned are the nodes that are back after a recovery without them.
	Returned []state.LostNode
	// Strangers are the nodes of another cluster with this secret: their names, by address.
	Strangers map[string]string

	// RotationWaits says what a rotation of the secret waits for, or is "".
	RotationWaits   string
	SecretFileStale bool
	// Certificate is this node's. CertificateFault says why it is not valid, or is "".
	Certificate      pki.Expiry
	CertificateFault string

	// Wrappers are the tracked units that only start others, none of which is tracked.
	Wrappers []Wrapper
	// SplitVotes are the layouts of network cards that separate the third vote from the clients.
	SplitVotes []Layout

	Platform machine.Platform
	// ByARP are the addresses that only ARP moves. They may be omitted on a LAN where every knock is answered.
	ByARP []ARPAddress
	// FiltersARP is set if the tie-breaker's test has shown that the network does.
	FiltersARP bool
	// HasMasterHook is set if this node's file has one for any of the cluster's instances.
	HasMasterHook bool
	// SysctlsOff names the settings for non-local binds that are off. They may be omitted if no address is on lo.
	SysctlsOff []string
}

// A Member is a node with its last health report.
type Member struct {
	state.NodeRecord
	// Alive is set if the report is recent.
	Alive bool
	// Owning, AwaitsMasterHook and HasVirtualRoutes are set if they hold in any group.
	Owning, AwaitsMasterHook, HasVirtualRoutes bool
	// ClockFault says why this node cannot open connections to the member, or is "".
	ClockFault  string
	Certificate pki.Expiry
	OnlyInFile  []netip.Addr
	Removal     *api.PendingRemoval
	NoKnock     bool
	Path        Path
}

// A Path is a clientpath.Report: the signs that clients would not reach a node.
type Path struct {
	Routes []DefaultRoute
	Losses []Loss
	// OtherLANs and Detours are by the ID of the other member.
	OtherLANs map[string]OtherLAN
	Detours   map[string]Detour
	// Untranslated is set if NAT cannot be the reason of a detour to this node.
	Untranslated bool
	// DownLink names the interface with the advertised address while that is down.
	DownLink string
	// Misdelivered names the groups that the node owns, and whose clients reach only its peer.
	Misdelivered []string
	// ThirdVoteElsewhere is set if the node reaches the witness or register over another card than its clients.
	ThirdVoteElsewhere bool
}

// A DefaultRoute says whether a node has one for an address family.
type DefaultRoute struct{ IPv6, Missing bool }

// A Loss is the share of a node's heartbeats to another, by ID, that get no reply.
type Loss struct {
	Node    string
	Percent int
}

// An OtherLAN is an address that a node has on another member's LAN. Clients is set if that LAN has a virtual address.
type OtherLAN struct {
	Own     netip.Addr
	Clients bool
}

// A Detour is the HOST:PORT at which a node reaches another. Former is set if the other has advertised it before.
type Detour struct {
	At     string
	Former bool
}

// Voting is what a node has reported about its part in the next election.
type Voting struct {
	NodeID string
	// Recent is set if the report is.
	Recent bool
	// Level is the feature level that the node supports. 0 means the first.
	Level               int
	Unheard             []Unheard
	DiskFails, DiskFull bool
	// SlowWrite is how long a write takes, or 0 if the disk is not slow.
	SlowWrite time.Duration
}

// An Unheard is a node, by ID, that does not answer the reporting one. Group is an ID, or "" if no request reaches it.
type Unheard struct{ Node, Group string }

// A Group is one ownership group.
type Group struct {
	ID, Name string
	// Leader is a node name. Loop is the move that it holds back, or "".
	Leader, Loop string
	// AwaitingHooks are the preferred nodes that take over when a hook has ended.
	AwaitingHooks []policy.Node
	// Translated are the addresses that a provider delivers to another address of the machine. OnLoopback are
	// those that every node has on lo.
	Translated, OnLoopback []netip.Addr
	// Members is by node ID.
	Members map[string]GroupMember
}

// A GroupMember is a node's health report for one group.
type GroupMember struct {
	// Alive is set if a recent report has the group.
	Alive, Owning bool
	Lack          Lack
	Ports         []Port
	// FailedServers are the untracked services that the node would need as the owner, and that have failed there.
	FailedServers []FailedServer
}

// A Lack is a health.Lack: an instance that a node's file does not have, although another node has duties for it.
type Lack struct {
	// Instance is "" for no lack. Text reads well after "lacks".
	Instance, Text string
	Node, File     string // where the instance is
	// OnlyChecks is set if the node could serve the instance's addresses all the same.
	OnlyChecks                  bool
	MigratedHere, MigratedThere bool
}

// A Port is one that a node listens on. Addr may be a wildcard, and is invalid if only the file names the port.
type Port struct {
	Service string
	Addr    netip.Addr
	Number  uint16
}

// A FailedServer is a service, and where clients need it.
type FailedServer struct {
	Service string
	At      netip.AddrPort
}

// A Wrapper is a unit that stays active when its servers die.
type Wrapper struct{ Service, Why, Fix string }

// A Layout is a cards.Finding.
type Layout struct{ Interface, Text, Fix string }

// An ARPAddress is a virtual address with what the knocks have shown of it.
type ARPAddress struct {
	Addr netip.Addr
	// Answers is set if a knock on it has been answered.
	Answers bool
	// Unanswered is a knock on it that fails, although the same port answers at the owner's own address.
	Unanswered *Knock
	// IsNeighbour is set with Unanswered, if the address is in a subnet of this node.
	IsNeighbour bool
}

// A Knock is a test of a port on the owner. The nodes are given by name.
type Knock struct {
	From, Owner string
	Port        uint16
}

// daemonRules judge the facts of any daemon, and clusterRules those of a member.
var (
	daemonRules  = []func(*judge){thisProcess}
	clusterRules = []func(*judge){
		thisMember, oppositePriorities, quorum, memberFaults, otherCluster, loops, waitingFailbacks, lacks, addressesOnlyInFile, pendingRemovals, trust,
		failedServers, wrappers, failoverRisks, pendingGroupMoves, undelivered, misdeliveries, idleMasterHook, cloudListeners, paths,
	}
)

// addHere adds a problem of this node for each text that is not "".
func (j *judge) addHere(k *Kind, texts ...string) {
	for _, text := range texts {
		if text != "" {
			j.Add(k, j.Node.Name, "%s", text)
		}
	}
}
