package config

import (
	"net/mail"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/iproute"
	"github.com/raftvip/raftvip/internal/script"
	"github.com/raftvip/raftvip/internal/sys/qos"
	"github.com/raftvip/raftvip/internal/sys/stopbudget"
)

// Options are what a configuration depends on besides its text. The hooks
// check it against the machine; a nil hook skips its checks, so that the zero
// Options are hermetic except for HostName.
type Options struct {
	// HostName is this node's host name. Default: os.Hostname().
	HostName string
	// ConfigID selects @id lines, and is the value of ${_INSTANCE}. Default: HostName up to the first dot.
	ConfigID string
	// AllIncludes: a missing include is an error.
	AllIncludes bool
	// AllVRRP makes "vrrp only" the default for instances, which matches keepalived.
	AllVRRP bool
	// Stage is the step of a migration at which the file is read.
	Stage Stage
	// KeepsName says that raftvip's service is about to get keepalived's name. Lstat finds one that has it.
	KeepsName bool
	// MayCome accepts interfaces, scripts and users that the machine does not have yet. The daemon
	// starts without them and is in fault until they exist.
	MayCome bool
	// Witness marks a node that never owns an address, whatever the file says. The machine is not
	// checked.
	Witness bool
	// FS is where configuration files are read from. Default: the machine's.
	FS syntax.FileSystem
	// Env looks up ${_ENV NAME}. Default: os.LookupEnv.
	Env func(name string) (string, bool)

	// Names resolves symbolic names, such as those of routing tables.
	Names iproute.Names
	// LookPath finds a bare command in PATH.
	LookPath func(name string) (string, error)
	// Lstat describes a file without following a symbolic link. With it,
	// scripts must exist, be executable, and pass enable_script_security.
	Lstat func(path string) (script.FileStat, error)
	// Head returns the first bytes of a file, up to 256. Without it interpreters are
	// not known.
	Head func(path string) ([]byte, error)
	// Text returns the first 64 KiB of a file. Without it, the text of scripts is not inspected.
	Text func(path string) ([]byte, error)
	// InterfaceExists reports whether the machine has a network interface.
	InterfaceExists func(name string) bool
	// HasSystemd reports whether systemd manages the machine.
	HasSystemd func() bool
	// LookupUser and LookupGroup return the id of a user or group by name or number.
	LookupUser  func(name string) (uint32, error)
	LookupGroup func(name string) (uint32, error)
	// NeedsGroup reports whether a user is a number whose group the machine does not know.
	NeedsGroup func(user string) bool
}

// Load reads a configuration file with its includes. All problems are
// returned, in file order; the configuration is nil if one of them is an error.
func Load(path string, opt Options) (*Config, []Diagnostic) {
	l := newLoader(opt)
	tree, problems := syntax.Parse(path, l.parserOptions())
	return l.load(tree, problems)
}

// LoadBytes is Load for a file of which the content is known; name is used in
// messages and to find includes.
func LoadBytes(name string, data []byte, opt Options) (*Config, []Diagnostic) {
	l := newLoader(opt)
	tree, problems := syntax.ParseBytes(name, data, l.parserOptions())
	return l.load(tree, problems)
}

// LoadRaft reads only the raft block, which has the node's identity and addresses, from a file that
// has errors elsewhere. ok is false if the block itself is unusable.
func LoadRaft(path string, opt Options) (r Raft, ok bool) {
	l := newLoader(opt)
	tree, _ := syntax.Parse(path, l.parserOptions())
	for _, n := range tree.Nodes {
		if n.Keyword() == "raft" && n.HasBlock {
			l.raft(n)
		}
	}
	return l.cfg.Raft, !HasErrors(l.diags)
}

// Default returns the configuration of a node without a file: no instances.
func Default(hostName string) *Config {
	short, _, _ := strings.Cut(hostName, ".")
	return &Config{
		Written: map[string]Pos{},
		Global: Global{
			RouterID:         hostName,
			DefaultInterface: "eth0",
			VRRPVersion:      2,
			JSONVersion:      1,
			VMACPrefix:       "vrrp", VMACAddrPrefix: "vrrp",
			GARP: GARP{
				MasterDelay:         5 * time.Second,
				MasterRepeat:        5,
				MasterRefresh:       60 * time.Second,
				MasterRefreshRepeat: 1,
			},
		},
		Raft: Raft{
			NodeID:           short,
			Listen:           ":" + DefaultPort,
			DataDir:          "/var/lib/raftvip",
			Socket:           "/run/raftvip/raftvip.sock",
			HeartbeatTimeout: defaultHeartbeat,
			Guard:            "auto",
			Ownership:        Together,
			HookWait:         time.Second,
			DSCP:             qos.NetworkControl,
		},
		Startup:  Once{Timeout: 10 * time.Second},
		Shutdown: Once{Timeout: stopbudget.Script},
		Mail:     Mail{From: mail.Address{Address: "keepalived@" + hostName}, HELO: hostName, Timeout: 30 * time.Second, TLS: TLSAuto},
	}
}

// A loader turns one tree into a configuration.
type loader struct {
	opt       Options
	cfg       *Config
	diags     []Diagnostic
	warnedBFD bool // the warning about missing BFD support was issued
	// absent is what the machine lacks.
	absent []absence
	// interfaces caches the answers of Options.InterfaceExists.
	interfaces map[string]bool

	defaults *defaults
	// speaksVRRP is true if any instance does.
	speaksVRRP bool

	// block is the one that is read, such as "vrrp_instance VI_1".
	block string
	// seq numbers statements in the order they are read, across files.
	seq             int
	trackers        map[trackBlock]map[string]*tracker
	instances       []*instanceBlock
	instanceNames   map[string]Pos
	syncGroups      []*syncGroup
	unprioritized   map[bool]uint32 // number of rules without a priority so far; the key is true for IPv6
	announcerBlocks map[Announcement]map[string]*announcerBlock

	hooks      []*Hook // all that were read
	hookBlocks []hookBlock
}

func newLoader(opt Options) *loader {
	if opt.HostName == "" {
		opt.HostName, _ = os.Hostname()
	}
	if opt.ConfigID == "" {
		opt.ConfigID, _, _ = strings.Cut(opt.HostName, ".")
	}
	return &loader{
		opt:           opt,
		interfaces:    map[string]bool{},
		cfg:           Default(opt.HostName),
		defaults:      newDefaults(),
		trackers:      map[trackBlock]map[string]*tracker{trackScript: {}, trackProcess: {}, trackFile: {}},
		instanceNames: map[string]Pos{}, unprioritized: map[bool]uint32{},
		announcerBlocks: map[Announcement]map[string]*announcerBlock{},
	}
}

func (l *loader) parserOptions() syntax.Options {
	return syntax.Options{ConfigID: l.opt.ConfigID, AllIncludes: l.opt.AllIncludes, FS: l.opt.FS, Env: l.opt.Env}
}

func (l *loader) load(tree *syntax.Tree, problems []syntax.Problem) (*Config, []Diagnostic) {
	for _, p := range problems {
		if p.Warning {
			l.warnf(p.Pos, "%s", p.Message)
		} else {
			l.errorf(p.Pos, "%s", p.Message)
		}
	}
	l.cfg.Files = tree.Files
	l.readMigration(tree.Main)

	// global_defs has the defaults of other blocks wherever it stands, so it is read first.
	var global, rest []*syntax.Node
	for _, n := range tree.Nodes {
		if n.Keyword() == "global_defs" {
			global = append(global, n)
			continue
		}
		rest = append(rest, n)
		if mode, _ := l.vrrpMode(n.Block); mode != "" && n.Keyword() == "vrrp_instance" {
			l.speaksVRRP = true
		}
	}
	known := rootKeywords(l.cfg)
	l.statements(ctxRoot, append(global, rest...), known)
	l.cfg.Balanced = balancedRanges(rest)
	if !anyKnown(tree.Nodes, known) && !HasErrors(l.diags) && len(tree.Files) > 0 {
		l.diags = nil // each line is unknown
		l.errorf(Pos{File: tree.Files[0], Line: 1}, "no known block, such as vrrp_instance or raft: the file is empty or is not a configuration file")
	}
	l.resolve()
	l.checkLimits()
	l.dropBrokenUnused()
	l.judgeAbsent()
	l.applyStage()

	sortDiagnostics(l.diags, tree.Files)
	l.diags = distinct(l.diags) // a sync group's line is validated once for each instance
	if HasErrors(l.diags) {
		return nil, l.diags
	}
	l.cfg.Warnings = slices.DeleteFunc(slices.Clone(l.diags), func(d Diagnostic) bool { return d.Severity == SeverityNote })
	return l.cfg, l.diags
}

func rootKeywords(c *Config) keywords {
	processes := namedBlocks("vrrp_track_process", c.Processes, (*loader).trackProcess, func(p *Process) (string, keywords) { return p.Name, p.keywords() })
	files := namedBlocks("track_file", c.TrackedFiles, (*loader).trackFile, func(f *File) (string, keywords) { return f.Name, f.keywords() })
	raft := singleBlock("raft", (*loader).raft, func() keywords { return raftKeywords(&c.Raft, &c.Mail) })
	raft.many = true // one in each file
	return keywords{
		{name: "global_defs", block: true, many: true, read: (*loader).globalDefs, show: c.showGlobalDefs},
		raft,
		namedBlocks("vrrp_script", c.Scripts, (*loader).vrrpScript, func(s *Script) (string, keywords) { return s.Name, s.keywords() }),
		processes, processes.alias("track_process"),
		files, files.alias("vrrp_track_file"),
		lineList("interface_up_down_delays", c.InterfaceDelays, (*loader).interfaceDelays, func(d InterfaceDelay) (string, Pos) {
			return joinWords(d.Name, formatSeconds(d.Down), formatSeconds(d.Up)), d.Pos
		}),
		namedBlocks("cloud", c.Clouds, (*loader).cloud, func(c *Cloud) (string, keywords) { return c.Settings.Name, c.keywords() }),
		namedBlocks("bgp", c.BGPs, (*loader).bgp, func(b *BGP) (string, keywords) { return b.Settings.Name, b.keywords() }),
		namedBlocks("probe", c.Probes, (*loader).probe, func(p *Probe) (string, keywords) { return p.Name, p.keywords() }),
		namedBlocks("vrrp_instance", c.Instances, (*loader).vrrpInstance, shownInstance),
		namedBlocks("vrrp_sync_group", c.SyncGroups, (*loader).vrrpSyncGroup, c.shownSyncGroup),
		namedBlocks("track_group", c.TrackGroups, (*loader).trackGroup, func(g *TrackGroup) (string, keywords) {
			return g.Name, keywords{{show: func(s *shower) { s.item("group "+inBraces(g.Instances), g.Pos) }}}
		}),
		addressList("static_ipaddress", &c.Static.Addresses, false),
		routeList("static_routes", &c.Static.Routes),
		ruleList("static_rules", &c.Static.Rules),
	}
}
