package daemontest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing/fstest"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/check/checktest"
	"github.com/raftvip/raftvip/internal/daemon/reporting"
	"github.com/raftvip/raftvip/internal/keepalived"
	"github.com/raftvip/raftvip/internal/node/configfile"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// Link is the interface of every machine. Its name is one that the real machine does not have.
const Link = "simlan0"

// Port is the port of every node.
const Port = 7355

// A Machine outlives the processes of its daemon. Set its fields while no daemon runs, and call
// the methods that start and end a daemon only from the test's own goroutine.
type Machine struct {
	Name string
	IP   netip.Addr
	MAC  net.HardwareAddr
	// Dir is the data directory.
	Dir string
	// ConfigPath is the file that the daemon reads.
	ConfigPath string
	// Tracked has the interfaces of track_interface: Link, "uplink" and "backend" are up at first.
	Tracked *checktest.FakeLinks
	// Units are the machine's systemd services.
	Units Units
	// Disks are the mounted disks that the machine's boot does not mount.
	Disks Disks
	// RunHook, if not nil, runs the hooks in place of the real executor.
	RunHook reporting.HookRunner
	// NoDefaultRoute and ForwardsPorts are what the daemon finds in its routes and NAT rules. They affect no packet.
	NoDefaultRoute, ForwardsPorts atomic.Bool
	// Probes counts the network probes of doctor that ran to their end.
	Probes atomic.Int64
	// Tunnels names the interfaces that are no network cards.
	Tunnels []string
	// BehindNAT means that Link has another address than IP.
	BehindNAT bool
	// SlowTables keeps the daemon from ever finishing to read those tables for doctor.
	SlowTables atomic.Bool
	// Keepalived are the keepalived processes on the machine.
	Keepalived []keepalived.Process
	// NotInPlace, unless it is "", is why the machine rules a restart in place out.
	NotInPlace string
	// Log, if not nil, receives the daemon's log in place of the world's trace.
	Log io.Writer

	w        *World
	secondIP netip.Addr // of AddSecondCard
	files    files
	process  *process
	events   []string // guarded by w.mu
}

// Add adds a machine with a configuration file and an empty data directory.
func (w *World) Add(file string) *Machine {
	i := byte(len(w.Machines) + 1)
	name := fmt.Sprint("n", i)
	m := &Machine{
		w: w, Name: name, IP: netip.AddrFrom4([4]byte{192, 0, 2, i}), MAC: net.HardwareAddr{2, 0, 0, 0, 1, i}, Dir: filepath.Join(w.dir, name),
		ConfigPath: configfile.DefaultConfigPath, Tracked: checktest.NewFakeLinks(Link, "uplink", "backend"),
	}
	m.WriteConfig(file)
	w.mu.Lock()
	defer w.mu.Unlock()
	w.Machines = append(w.Machines, m)
	return m
}

func (m *Machine) String() string {
	if m == nil {
		return "no machine"
	}
	return m.Name
}

// Address is the HOST:PORT of the node.
func (m *Machine) Address() string { return netip.AddrPortFrom(m.IP, Port).String() }

// Renumber gives the machine another IP address. Its daemon must have ended.
func (m *Machine) Renumber(ip netip.Addr) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	m.IP = ip
}

// WriteConfig replaces the configuration file. It does not reload it.
func (m *Machine) WriteConfig(text string) { m.WriteFile(m.ConfigPath, text) }

// WriteFile writes a file that the configuration can include.
func (m *Machine) WriteFile(path, text string) {
	next := fstest.MapFS{}
	if before := m.files.Load(); before != nil {
		next = maps.Clone(*before)
	}
	next[strings.TrimPrefix(path, "/")] = &fstest.MapFile{Data: []byte(text), Mode: 0o600}
	m.files.Store(&next)
}

// files is a file system that a test may change while the daemon reads it.
type files struct{ atomic.Pointer[fstest.MapFS] }

func (f *files) Open(name string) (fs.File, error) { return f.Load().Open(name) }

// Init makes the machine the first node of a cluster, as "raftvip init" does.
func (m *Machine) Init(services ...string) { m.InitWith(store.InitialState{Services: services}) }

// InitWith is Init with all that the flags of "raftvip init" can give.
func (m *Machine) InitWith(seed store.InitialState) {
	m.w.must(m.install(m.identity(store.OriginInit, false), m.w.secret, store.Cache{}, &seed))
}

// InstallPeer gives the machine a new identity in the world's cluster, as peers and secret_file do.
func (m *Machine) InstallPeer(witness bool) {
	m.w.must(m.install(m.identity(store.OriginPeers, witness), m.w.secret, store.Cache{}, nil))
}

// JoinOptions are the flags of "raftvip join".
type JoinOptions struct {
	// Token is the token to present. If it is empty, the member creates one.
	Token            string
	Witness, Replace bool
	// Advertise, if valid, replaces the machine's IP.
	Advertise netip.Addr
}

// Join asks a member to admit the machine, and replaces its data directory, as "raftvip join" does.
func (m *Machine) Join(member *Machine, o JoinOptions) error {
	m.awaitEnd()
	if o.Token == "" {
		created, err := Call[api.Token](member, api.PathToken, api.TokenRequest{TTL: time.Hour, Uses: 1})
		if err != nil {
			return err
		}
		o.Token = created.Text
	}
	token, err := pki.ParseToken(o.Token)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), Patience)
	defer cancel()
	id := m.identity(store.OriginJoin, o.Witness)
	address := netip.AddrPortFrom(cmp.Or(o.Advertise, m.IP), Port).String()
	got, secret, err := m.w.Net.Endpoint(m.IP).Join(ctx, member.Address(), token, nil, cluster.JoinRequest{
		NodeID: id.NodeID, Name: id.Name, Address: address, Witness: o.Witness, Replace: o.Replace, Clock: time.Now(),
	})
	if err != nil {
		return err
	}
	id.ClusterID, id.Epoch = got.ClusterID, got.Epoch
	cache := store.Cache{Heartbeat: got.Heartbeat}
	for _, n := range got.Nodes {
		if n.ID != id.NodeID {
			cache.Addresses = append(cache.Addresses, n.Address)
		}
	}
	return m.install(id, secret, cache, nil)
}

func (m *Machine) identity(origin store.Origin, witness bool) store.Identity {
	return store.Identity{ClusterID: m.w.secret.ClusterID(), NodeID: store.NewNodeID(m.Name), Name: m.Name, Witness: witness, Origin: origin}
}

func (m *Machine) install(id store.Identity, secret pki.Secret, cache store.Cache, seed *store.InitialState) error {
	m.awaitEnd()
	if err := os.RemoveAll(m.Dir); err != nil {
		return err
	}
	data, err := store.OpenDataDir(m.Dir)
	if err != nil {
		return err
	}
	return errors.Join(data.Create(id, secret, cache, seed), data.Close())
}

// awaitEnd waits for the end of a daemon that has the data directory open.
func (m *Machine) awaitEnd() {
	if m.process != nil && m.Daemon() != nil {
		<-m.process.ended
	}
}

// CopyDir copies the data directory, as a snapshot of the disk would. No goroutine may be writing.
func (m *Machine) CopyDir(to string) error {
	return filepath.Walk(m.Dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil {
			return err
		}
		copied := to + strings.TrimPrefix(path, m.Dir)
		if info.IsDir() {
			return os.Mkdir(copied, info.Mode().Perm())
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		return os.WriteFile(copied, content, info.Mode().Perm())
	})
}

// RestoreDir replaces the data directory by a copy.
func (m *Machine) RestoreDir(from string) error {
	return errors.Join(os.RemoveAll(m.Dir), os.Rename(from, m.Dir))
}

// Events returns what the daemons have done to the machine since the last call, in order:
//
//	systemd ready, systemd reloading, systemd stopping, systemd waiting: REASON
//	answers IP, silent IP, add IP, delete IP, announce IP, add ROUTE, delete ROUTE
//	reset connection PORT, close control socket
func (m *Machine) Events() (events []string) {
	m.w.mu.Lock()
	defer m.w.mu.Unlock()
	events, m.events = m.events, nil
	return events
}

// maxEvents bounds the memory of a long simulation, which does not read the events.
const maxEvents = 1000

// record adds an event. w.mu is held.
func (m *Machine) record(format string, args ...any) {
	if len(m.events) < maxEvents {
		m.events = append(m.events, fmt.Sprintf(format, args...))
	}
}
