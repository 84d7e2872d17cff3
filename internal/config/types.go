package config

import (
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/iproute"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/vipaddr"
)

// Pos is the position of a value in a configuration file.
type Pos = syntax.Pos

// Severity tells an error, which prevents loading, from a warning.
type Severity int

// Severities. The zero value is the safe one: an unset severity is an error.
const (
	SeverityError Severity = iota
	SeverityWarning
)

// A Diagnostic is one problem found in a configuration file.
type Diagnostic struct {
	Pos      Pos
	Severity Severity
	// Message says what is wrong and, after a semicolon, what is allowed.
	// It never contains a secret.
	Message string
}

// An Absence is an interface, file or user that the configuration names and the machine lacks. It
// may appear later without a change to the configuration.
type Absence struct {
	Diagnostic
	// Instances lists the instances that the node cannot own while the item is missing.
	Instances []string
}

// A Config is one node's whole configuration, with defaults filled in.
type Config struct {
	// Files are the files read, the main one first.
	Files           []string
	Global          Global
	Raft            Raft
	Scripts         []*Script
	Processes       []*Process
	TrackedFiles    []*File
	Clouds          []*Cloud
	BGPs            []*BGP
	Probes          []*Probe
	InterfaceDelays []InterfaceDelay
	Instances       []*Instance
	Static          Static
	TrackGroups     []*TrackGroup
	// Written maps a block and keyword, such as "raft/listen" or "vrrp_instance VI_1/priority", to
	// the position of its last occurrence.
	Written map[string]Pos
	// SyncGroups lists the sync groups that have at least one instance.
	SyncGroups []*SyncGroup
	// Startup is run before this node owns anything, Shutdown when the daemon has stopped.
	Startup, Shutdown Once
	FIFOs             []*FIFO
	Mail              Mail
	// Warnings are the diagnostics that did not prevent loading.
	Warnings []Diagnostic
	// Unknown are the statements whose keyword neither raftvip nor keepalived has in that block. Each has a warning.
	Unknown []Pos
	// Absent is what the machine lacked when the file was loaded, if that was no error.
	Absent []Absence
	// IdleHooks are the warnings about hooks that cannot run on this machine.
	IdleHooks []Diagnostic
	// VirtualServers are the virtual_server blocks, which only keepalived can run.
	VirtualServers []Pos
	// Balanced has the addresses of those whose real servers answer from a virtual address.
	Balanced []BalancedRange
	// Ignored are the lines of keepalived that have no effect, and get only a note. VRRP's are left out.
	Ignored []IgnoredLine
	// Modifiable has the lines whose command runs as root, although other users can modify it.
	Modifiable []Pos
	// Stage is Options.Stage.
	Stage Stage
	// Migration is nil unless migrate has written the main file.
	Migration *Migration

	// downTimers has down_timer_adverts by block, where no VRRP is spoken.
	downTimers map[string]int
	cluster    fromCluster // set by Under
}

// Global holds what is used of the global_defs block.
type Global struct {
	// RouterID labels this node in logs. Default: the host name.
	RouterID string
	// ScriptUser and ScriptGroup are the default identity of scripts. Empty
	// means: user keepalived_script if it exists, else the daemon's own.
	ScriptUser  string
	ScriptGroup string
	// EnableScriptSecurity refuses scripts that run as root and that another user could modify.
	EnableScriptSecurity bool
	// Umask is that of scripts. It is set only on a migrated site.
	Umask script.Umask
	// DefaultInterface is used where an instance names none. Default eth0.
	DefaultInterface string
	// DynamicInterfaces permits interfaces that do not exist yet.
	DynamicInterfaces bool
	// VRRPVersion is the default protocol version, 2 or 3.
	VRRPVersion int
	// JSONVersion is the shape of the dump for programs: 1 or 2. Default 1.
	JSONVersion int
	// VMACPrefix and VMACAddrPrefix begin the names of interfaces with a virtual MAC address,
	// of instances and of address lines; 1 to 9 bytes. Default vrrp.
	VMACPrefix, VMACAddrPrefix string
	// StartupDelay and DelayAfterBoot are those of VRRP. They also delay a takeover under tiebreak routed.
	StartupDelay, DelayAfterBoot time.Duration
	// GARP is the default announcement schedule of the instances.
	GARP GARP
}

// GARP is the announcement schedule of an instance (keepalived.conf(5),
// garp_master_*).
type GARP struct {
	// MasterDelay is the time to the second burst; 0 means none. Default 5 s.
	MasterDelay time.Duration
	// MasterRepeat is the number of announcements per address and burst. Default 5.
	MasterRepeat int
	// MasterRefresh is the period of further announcements while owning. The
	// default here is 60 s (keepalived: off). 0 means off.
	MasterRefresh time.Duration
	// MasterRefreshRepeat is the number of announcements per refresh. Default 1.
	MasterRefreshRepeat int
	// Extra is the period of further announcements for addresses with a virtual MAC address. With
	// ExtraAll it applies to all addresses, if it is shorter than MasterRefresh. 0, the default,
	// means off.
	Extra    time.Duration
	ExtraAll bool
	// Interval and GNAInterval are the gaps between two ARP or NA packets on one interface.
	Interval    time.Duration
	GNAInterval time.Duration
}

// A Script is a vrrp_script block.
type Script struct {
	Pos  Pos
	Name string
	// Argv is the command, split as keepalived splits it; never given to a
	// shell. Argv[0] is as written; a bare name is looked up in PATH.
	Argv []string
	// Interval is the period of runs, Timeout the time after which a run is
	// killed. Default 1 s and Interval.
	Interval time.Duration
	Timeout  time.Duration
	// Weight is added while the script succeeds if positive, while it fails if
	// negative; -253..253. 0: failing is a fault. Reverse swaps success and failure.
	Weight  int
	Reverse bool
	// SelectsOwner means that the script tests for a role, such as a database's primary, and is
	// expected to fail on the other nodes. It changes how results are judged, not which node owns.
	SelectsOwner bool
	// Rise and Fall are the numbers of consecutive results that change the state.
	Rise int
	Fall int
	// User and Group override the global script identity where not empty.
	User  string
	Group string
}

// A Process is a vrrp_track_process block: a number of processes that must run.
type Process struct {
	Pos  Pos
	Name string
	// Command is the name of the processes, the first 15 bytes of which the kernel keeps;
	// with FullCommand it is argv[0].
	Command     string
	FullCommand bool
	// Params are compared with their arguments as ParamMatch says.
	Params     []string
	ParamMatch ParamMatch
	// Weight and Reverse are as in a Script, the weight is -254..254.
	Weight  int
	Reverse bool
	// Quorum and QuorumMax are the minimum and maximum healthy number of processes. QuorumMax is -1
	// for no limit.
	Quorum    int
	QuorumMax int
	// ForkDelay and TerminateDelay are how long a change must last before it counts, after a
	// process starts or exits. Up to an hour; default 0.
	ForkDelay      time.Duration
	TerminateDelay time.Duration
}

// A File is a track_file block: a file with a number that changes the priority.
type File struct {
	Pos  Pos
	Name string
	Path string
	// Weight multiplies the number in the file, -254..254; default 1. With weight 0, any number
	// other than 0 is a fault. Reverse inverts the sign of the product, and with weight 0 makes the
	// number 0 the fault.
	Weight  int
	Reverse bool
	// Init writes InitValue at start-up if the file does not exist. With Overwrite it also replaces
	// an existing file.
	Init      bool
	InitValue int
	Overwrite bool
	InitPos   Pos
}

// An InterfaceDelay is a line of interface_up_down_delays.
type InterfaceDelay struct {
	Pos  Pos
	Name string
	// Down and Up are how long the interface must stay down or up before the change counts; 0 to
	// 255 s. Up defaults to 0.
	Down, Up time.Duration
}

// ParamMatch says how the arguments of a process are compared with those of the file.
type ParamMatch string

// Ways to compare arguments.
const (
	MatchAny     ParamMatch = ""        // the arguments are not compared
	MatchExact   ParamMatch = "exact"   // all are the same
	MatchPartial ParamMatch = "partial" // the first ones are the same
	MatchInitial ParamMatch = "initial" // like MatchPartial, but the last one may be a prefix
)

// A TrackRef is one line of a track_script, track_process, track_file or track_interface block.
type TrackRef struct {
	Pos  Pos
	Name string
	// Weight and Reverse are the effective ones: the line's own, else the tracker's.
	Weight  int
	Reverse bool
	// LateBlock is the position of the tracker's block if that comes after the line.
	LateBlock Pos
}

// DefinedBelow reports whether keepalived ignores the line, because it does not know the tracker yet.
func (r TrackRef) DefinedBelow() bool { return r.LateBlock != Pos{} }

// An Address is one line of virtual_ipaddress or virtual_ipaddress_excluded.
type Address struct {
	Pos Pos
	// Prefix is the address with its length as written; no length means /32 or /128.
	Prefix netip.Prefix
	// Excluded is true for an address of virtual_ipaddress_excluded.
	Excluded bool
	// Dev is the interface if the line names one.
	Dev string
	// Brd is "", "+", "-" or an IPv4 address.
	Brd string
	// Scope is "" (global), "global", "site", "link", "host", "nowhere" or a number 0..255.
	Scope string
	// Label is the IPv4 interface label (under 16 bytes), or "".
	Label   string
	Options vipaddr.Options
	// Deprecated is set if the line says preferred_lft 0.
	Deprecated bool
	// TrackGroup names the track_group whose instances are in fault while this static address is
	// missing, or is "".
	TrackGroup string
	// VMAC gives the address its own interface with a virtual MAC address. With nil it goes on the
	// same interface as the instance's other addresses.
	VMAC *VMAC
	// Announcers are the line's own; none: those of the instance (Instance.AnnouncersOf).
	Announcers []Announcer
}

// A Route is a line of virtual_routes or static_routes, a Rule one of virtual_rules or
// static_rules.
type (
	Route struct {
		Pos Pos
		iproute.Route
	}
	Rule struct {
		Pos Pos
		iproute.Rule
	}
)

// Static has the addresses, routes and rules that a node installs while the daemon runs, regardless
// of ownership.
type Static struct {
	Addresses []Address
	Routes    []Route
	Rules     []Rule
}

// A TrackGroup is a track_group block. Its Instances are in fault while a static item that names
// the group cannot be installed.
type TrackGroup struct {
	Pos       Pos
	Name      string
	Instances []string
}

// An Instance is a vrrp_instance block.
type Instance struct {
	Pos  Pos
	Name string
	// Interface is the interface as written, else the global default if that was
	// written, else "" (chosen by the address's subnet).
	Interface string
	// InitialState is "MASTER", "BACKUP" or "" if not written.
	InitialState string
	// VirtualRouterID is 1..255, or 0 if not written.
	VirtualRouterID int
	// Priority is the base priority, 1..255. Default 100.
	Priority int
	// AdvertInt is the VRRP advertisement interval. Default 1 s.
	AdvertInt time.Duration
	// NoPreempt and PreemptDelay are the rules under which this node takes over
	// from a lower-priority owner.
	NoPreempt       bool
	PreemptDelay    time.Duration
	Addresses       []Address // virtual_ipaddress, then virtual_ipaddress_excluded
	Routes          []Route
	Rules           []Rule
	TrackScripts    []TrackRef
	TrackProcesses  []TrackRef
	TrackFiles      []TrackRef
	TrackInterfaces []TrackRef
	// TrackServices name systemd services, and have no weight.
	TrackServices []TrackRef
	// DontTrackPrimary: the instance's own interface being down is no fault.
	DontTrackPrimary bool
	GARP             GARP
	// SyncGroup is the vrrp_sync_group that the instance is in, or "".
	SyncGroup string
	// VMAC puts the addresses that name no interface on an interface with a virtual MAC address.
	// With nil they go on the instance's interface.
	VMAC *VMAC
	// NoAccept makes the owner forward packets but drop those sent to the virtual addresses, unless
	// its priority is 255. The addresses still answer ARP and neighbour discovery.
	NoAccept bool
	// VRRP is how the instance speaks VRRP; nil: not at all.
	VRRP  *VRRP
	Hooks Hooks
	// Announcers are those of the addresses that name none. Default: AnnounceARP alone.
	Announcers []Announcer
	// OnAnnounceFailure selects what the owner does when the announcers fail. Default
	// FailureTransfer.
	OnAnnounceFailure OnFailure
	// DrainConnections is how long this node finishes its TCP connections after a planned move, or 0.
	DrainConnections time.Duration
	// DrainWritten tells "drain_connections 0" from no such line.
	DrainWritten bool
	// TickleConnections makes the owner tell the standbys its connections, for resets after a failover.
	TickleConnections bool
	// KnockPorts are TCP ports that the other nodes test, besides those of the tracked services.
	KnockPorts []uint16
}

// trackers returns the instance's track_* lines that either pass or fail. It omits track_file,
// whose effect depends on the number in the file.
func (in *Instance) trackers() []TrackRef {
	return slices.Concat(in.TrackScripts, in.TrackProcesses, in.TrackInterfaces)
}

// Ownership selects which instances of a cluster share an owner.
type Ownership string

// Ownership of instances.
const (
	// Together: all have one owner.
	Together Ownership = "together"
	// Separate: each vrrp_sync_group has an owner, and so has each instance in none.
	Separate Ownership = "separate"
)

// TLS names the PEM files of the tls block.
type TLS struct {
	// CA has the authorities that must have signed other nodes' certificates, or is empty.
	CA string
	// Cert has this node's certificate and its intermediates, Key its private key.
	Cert, Key string
}

// Raft is the raft block: raftvip's own settings.
type Raft struct {
	Pos Pos
	// NodeID is the operator's name for this node; default: the host name up to the first dot.
	NodeID string
	// Listen is HOST:PORT, HOST may be empty. Default ":7355".
	Listen string
	// Advertise is the HOST:PORT given to other nodes; default: Listen if it has a
	// host, else chosen from the interfaces.
	Advertise string
	// Peers are HOST:PORT of all founding nodes (a missing port is filled in).
	Peers []string
	// SecretFile holds the cluster secret, or is empty. SecretPos is where it is named.
	SecretFile string
	SecretPos  Pos
	// TLS is the operator's own PKI, or zero. TLSPos is where it is written.
	TLS    TLS
	TLSPos Pos
	// Register says how this node reaches the tie-breaker of a pair.
	Register Register
	// Tiebreak is the tie-breaker of a pair in its canonical form, or "" to leave it to the cluster.
	// TiebreakPos is where it is written.
	Tiebreak    string
	TiebreakPos Pos
	// RemoveDeadAfter is how long a member must be unreachable before this node, as the leader,
	// removes it. Default 0: never.
	RemoveDeadAfter time.Duration
	// DataDir is the data directory. Default /var/lib/raftvip.
	DataDir string
	// Socket is the control socket. Default /run/raftvip/raftvip.sock.
	Socket string
	// HeartbeatTimeout is the failure detection time, 20 ms to 10 s. Default 300 ms.
	// HeartbeatPos is where it is written, or unknown for the default.
	HeartbeatTimeout time.Duration
	HeartbeatPos     Pos
	// HeartbeatFixed is set if the file has a number, and not the default, auto.
	HeartbeatFixed bool
	// Ownership is Together or Separate. Default Together. OwnershipPos is its position in the
	// file. If the file does not set it, an existing cluster keeps its current ownership.
	Ownership    Ownership
	OwnershipPos Pos
	// Witness: vote, but never own an address.
	Witness bool
	// Guard is the kernel mechanism that enforces the lease: auto, bpf (bpf-tcx or
	// bpf-clsact), nft, lifetime or off. Default auto.
	Guard string
	// SocketGroup is the name or number of the group that may move addresses through the control
	// socket, or empty for the default. SocketReadAll lets every user read the status there.
	SocketGroup   string
	SocketReadAll bool
	// MetricsListen is the HOST:PORT of metrics and the status page, or empty for none.
	MetricsListen string
	// GuardPinDir is a directory in a bpffs for the guard's pins, or empty for the
	// default /sys/fs/bpf/raftvip.
	GuardPinDir string
	// DirectRouting has the services for which this node is a real server.
	DirectRouting []DirectService
	// HookTimeout is the time after which a hook is killed, 1 s to 1 h. It is 0 if the file has none.
	HookTimeout time.Duration
	// HookWait limits how long the hooks of a successor wait for those of the previous owner.
	HookWait time.Duration
	// HookOverlap says whether the commands of a newer state start while an older one runs: "on", "off", or "" for
	// the default of the tie-breaker.
	HookOverlap string
	// NotifyHealth runs when the cluster's health has changed for long enough. It may be nil.
	NotifyHealth *Hook
	// DSCP marks the packets between members, 0 to 63.
	DSCP int
	// Knock is "on", "off", or "" for the cluster's setting; see Knocks.
	Knock string
}

// An IgnoredLine is a statement without effect.
type IgnoredLine struct {
	Pos Pos
	// Block is as in Config.Written.
	Block, Keyword string
	Args           []string
}
