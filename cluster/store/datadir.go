package store

import (
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/sys/atomicfile"
	"github.com/raftvip/raftvip/internal/transport/identity"
	"github.com/raftvip/raftvip/internal/transport/pki"
)

// Files of a data directory.
const (
	identityFile = "node.json"
	secretFile   = "secret"
	cacheFile    = "cluster.json"
	seedFile     = "seed.json"
	baseFile     = "base.json"
	configFile   = "config.json"
	seedsFile    = "peers.json"
	lockFile     = "lock"
	RaftDir      = "raft"
)

// An Origin says how a data directory came to belong to a cluster.
type Origin string

// Origins.
const (
	// OriginInit means that "raftvip init" created the directory. The node bootstraps the cluster
	// on its first run.
	OriginInit Origin = "init"
	// OriginJoin means that "raftvip join" created the directory. A member adds the node on its
	// first run.
	OriginJoin Origin = "join"
	// OriginPeers means that the daemon created the directory from the peers and secret_file
	// settings.
	OriginPeers Origin = "peers"
	// OriginRecover means that "raftvip recover" created the directory to start a new epoch.
	OriginRecover Origin = "recover"
)

// An Identity identifies a node. It is created with the data directory and lasts as long. A node
// that has lost its directory is a new node.
type Identity struct {
	Format    int    `json:"format"`
	ClusterID string `json:"cluster_id"`
	NodeID    string `json:"node_id"`
	Name      string `json:"name"`
	// Advertise is the HOST:PORT that the operator gave for other nodes to use, or "" if the daemon
	// chooses one.
	Advertise string `json:"advertise,omitempty"`
	// Local is set if Advertise was an address of this host. Other addresses, such as those of a
	// NAT gateway, are not expected on a local interface.
	Local bool `json:"local,omitempty"`
	// Chosen is the HOST:PORT that init or join chose. It is used as long as this host has the
	// address; otherwise the node chooses again.
	Chosen string `json:"chosen,omitempty"`
	// Listen is HOST:PORT to listen on, or empty for the default.
	Listen  string `json:"listen,omitempty"`
	Witness bool   `json:"witness,omitempty"`
	Origin  Origin `json:"origin"`
	// HasLog is set before the Raft log is first written. If it is set and the log is missing,
	// votes have been lost, and the node must not take part under this identity.
	HasLog bool `json:"has_log,omitempty"`
	// Epoch is the recovery generation in which the node is a member.
	Epoch identity.Recovery `json:"epoch,omitzero"`
}

// Formats of a data directory. A directory uses the oldest format that can hold its content, so
// that an upgrade can be undone.
const (
	firstFormat = 1
	// keyringFormat is needed once a rotation of the secret has started.
	keyringFormat = 2
	// identityFormat is the newest format that this program reads.
	identityFormat = keyringFormat
)

// NewNodeID returns a new random node ID for a node with this name.
func NewNodeID(name string) string {
	var b [4]byte
	rand.Read(b[:])
	return name + "-" + hex.EncodeToString(b[:])
}

// A Cache holds what a node needs after a restart until it hears from the cluster: the addresses of
// the other members, and the length of its own vote promise.
type Cache struct {
	// Addresses are HOST:PORT of the other members.
	Addresses []string `json:"addresses,omitempty"`
	// Heartbeat is the setting that was in force when the cache was written.
	Heartbeat state.HeartbeatSetting `json:"heartbeat"`
	// Version is the version of the replicated state when the cache was written, or 0. An intact
	// log reaches at least this index.
	Version uint64 `json:"version,omitempty"`
	// Progress is the known progress of each member, by node ID.
	Progress map[string]identity.Progress `json:"past,omitempty"`
	// GroupProgress is the same for the ownership groups.
	GroupProgress map[string]identity.GroupProgress `json:"group_past,omitempty"`
	// Members lists each other member's possible HOST:PORT by node ID, the most likely first. Names
	// maps host names to the IP addresses at which members have responded.
	Members map[string][]string   `json:"members,omitempty"`
	Names   map[string]netip.Addr `json:"names,omitempty"`
}

// An InitialState is the initial content of a new cluster. "raftvip init" stores it for the first run.
type InitialState struct {
	Instances []state.Instance    `json:"instances,omitempty"`
	Tokens    []state.TokenRecord `json:"tokens,omitempty"`
	Services  []string            `json:"services,omitempty"`
	Settings  state.Settings      `json:"settings,omitzero"`
}

// A DataDir is a node's data directory.
type DataDir struct {
	path string
	lock *os.File
}

// Errors of data directories.
var (
	// ErrEmptyDataDir means that the directory belongs to no cluster.
	ErrEmptyDataDir = errors.New("the data directory belongs to no cluster yet")
	// ErrDataDirInUse means that another process has the directory open.
	ErrDataDirInUse = errors.New("another raftvip process uses the data directory")
	// ErrDamaged means that a file of the data directory cannot be parsed, or has a wrong checksum.
	ErrDamaged = errors.New("damaged")
	// ErrLogLost means that the identity exists but the Raft log is missing or damaged.
	ErrLogLost = errors.New("the Raft log is missing or damaged")
)

// OpenDataDir creates the directory if necessary and locks it against other processes.
func OpenDataDir(path string) (*DataDir, error) {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	f, err := os.OpenFile(filepath.Join(path, lockFile), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, fmt.Errorf("open data directory: %w", err)
	}
	// A daemon that is being restarted may need a moment to release the lock.
	for deadline := time.Now().Add(time.Second); ; {
		err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(deadline) {
			break
		}
		time.Sleep(50 * time.Millisecond)
	}
	if err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("open %s: %w", path, ErrDataDirInUse)
		}
		return nil, fmt.Errorf("lock data directory %s: %w", path, err)
	}
	d := &DataDir{path: path, lock: f}
	if err := d.settle(); err != nil {
		f.Close()
		return nil, fmt.Errorf("replace the content of the data directory: %w", err)
	}
	return d, nil
}

// PeekDataDir reads a data directory without locking or changing it, for read-only commands. It
// returns the same errors as the methods Identity, Secret and Cache.
func PeekDataDir(path string) (Identity, pki.Secret, Cache, error) {
	d := &DataDir{path: path}
	id, err := d.Identity()
	if err != nil {
		return Identity{}, pki.Secret{}, Cache{}, err
	}
	secret, err := d.Secret()
	if err != nil {
		return Identity{}, pki.Secret{}, Cache{}, err
	}
	cache, err := d.Cache()
	return id, secret, cache, err
}

// Close unlocks the directory.
func (d *DataDir) Close() error { return d.lock.Close() }

// Path returns the directory's path.
func (d *DataDir) Path() string { return d.path }

// Identity reads the node's identity. The error wraps ErrEmptyDataDir if there is none yet.
func (d *DataDir) Identity() (Identity, error) {
	var id Identity
	if err := d.read(identityFile, &id); err != nil {
		if errors.Is(err, fs.ErrNotExist) {
			return Identity{}, fmt.Errorf("%s: %w", d.path, ErrEmptyDataDir)
		}
		return Identity{}, err
	}
	if id.Format > identityFormat {
		return Identity{}, fmt.Errorf("%s has format %d, this version of raftvip knows up to %d", d.file(identityFile), id.Format, identityFormat)
	}
	if id.NodeID == "" || id.ClusterID == "" || state.CheckName(id.Name) != nil {
		return Identity{}, fmt.Errorf("%s is %w: it names no node or no cluster", d.file(identityFile), ErrDamaged)
	}
	return id, nil
}

// Create initialises the directory with an identity, the secret and the data for the first run. It
// writes the identity last, so that after a crash the directory counts as empty.
func (d *DataDir) Create(id Identity, secret pki.Secret, cache Cache, seed *InitialState) error {
	if old, err := d.Identity(); err == nil {
		return &OtherClusterError{Path: d.path, Existing: old}
	} else if !errors.Is(err, ErrEmptyDataDir) {
		return err
	}
	id.Format = firstFormat
	if secret.Generation() > 0 {
		id.Format = keyringFormat
	}
	if err := os.Remove(d.file(secretFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("prepare data directory: %w", err)
	}
	if err := pki.WriteSecretFile(d.file(secretFile), secret); err != nil {
		return err
	}
	if err := d.write(cacheFile, cache); err != nil {
		return err
	}
	if seed != nil {
		if err := d.write(seedFile, seed); err != nil {
			return err
		}
	}
	if err := d.bind(machine.Read(), 0); err != nil {
		return err
	}
	return d.write(identityFile, id)
}

// An OtherClusterError reports that a data directory already belongs to a node.
type OtherClusterError struct {
	Path     string
	Existing Identity
}

func (e *OtherClusterError) Error() string {
	return fmt.Sprintf("data directory %s already belongs to node %s of cluster %s", e.Path, e.Existing.Name, e.Existing.ClusterID)
}

// Secret reads the cluster secret.
func (d *DataDir) Secret() (pki.Secret, error) {
	k, err := d.Keyring()
	return k.Primary, err
}

// Keyring reads the cluster secret and the other secrets that are accepted during a rotation.
func (d *DataDir) Keyring() (pki.Keyring, error) {
	k, err := pki.ReadKeyring(d.file(secretFile))
	if errors.Is(err, pki.ErrNoSecret) {
		err = fmt.Errorf("%s is %w: %w", d.file(secretFile), ErrDamaged, pki.ErrNoSecret)
	}
	return k, err
}

// WriteKeyring stores the keyring. A crash leaves either the old keyring or the new one.
func (d *DataDir) WriteKeyring(k pki.Keyring) error {
	id, err := d.Identity()
	if err != nil {
		return err
	}
	if id.Format < keyringFormat && (len(k.Others) > 0 || k.Primary.Generation() > 0) {
		id.Format = keyringFormat
		if err := d.write(identityFile, id); err != nil {
			return err
		}
	}
	return d.writeBytes(secretFile, []byte(k.Text()))
}

// InitialState reads the seed that "raftvip init" stored. It returns an empty seed if there is none.
func (d *DataDir) InitialState() (InitialState, error) {
	return readOptional[InitialState](d, seedFile)
}

// DropInitialState removes the seed once the cluster exists.
func (d *DataDir) DropInitialState() error {
	if err := os.Remove(d.file(seedFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove seed: %w", err)
	}
	return nil
}

// Cache reads the cache. It returns an empty cache if there is none.
func (d *DataDir) Cache() (Cache, error) {
	return readOptional[Cache](d, cacheFile)
}

// PeerAddresses reads the HOST:PORT addresses that an operator gave for the other nodes. It returns nil if
// there are none.
func (d *DataDir) PeerAddresses() ([]string, error) {
	return readOptional[[]string](d, seedsFile)
}

// WritePeerAddresses stores the addresses that PeerAddresses returns.
func (d *DataDir) WritePeerAddresses(addresses []string) error { return d.write(seedsFile, addresses) }

// longestLease is the upper bound of a lease if the node's timing is not known.
const longestLease = 10 * time.Second

// LongestLease returns how long the lease of a node that has just died can last. No voter promises
// more than the heartbeat timeout. LongestLease does not lock the data directory.
func LongestLease(dir string) time.Duration {
	c, err := (&DataDir{path: dir}).Cache()
	if promise := c.Heartbeat.Promise(); err == nil && promise > 0 {
		return min(promise, longestLease)
	}
	return longestLease
}

// AgreedConfig reads the settings on which this node's configuration file and the cluster last agreed. The
// daemon compares new files with them. AgreedConfig returns nil if none are stored.
func (d *DataDir) AgreedConfig() (map[string]string, error) {
	return readOptional[map[string]string](d, baseFile)
}

// WriteAgreedConfig stores the settings that Base returns.
func (d *DataDir) WriteAgreedConfig(c map[string]string) error { return d.write(baseFile, c) }

// LastConfig decodes the configuration files of the node's last run. It leaves into unchanged if
// none are stored.
func (d *DataDir) LastConfig(into any) error {
	if err := d.read(configFile, into); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// WriteLastConfig stores the value that LastConfig decodes.
func (d *DataDir) WriteLastConfig(c any) error { return d.write(configFile, c) }

// backlogFile exists only while this node has entries that the cluster's history lacks.
const backlogFile = "history.json"

// Backlog decodes what WriteBacklog has stored. The error is fs.ErrNotExist if there is nothing.
func (d *DataDir) Backlog(into any) error { return d.read(backlogFile, into) }

// WriteBacklog stores the entries that the history lacks. nil removes them.
func (d *DataDir) WriteBacklog(entries any) error {
	if entries == nil {
		return os.Remove(d.file(backlogFile))
	}
	return d.write(backlogFile, entries)
}

// WriteCache stores the cache. Only the first call in a directory needs free space.
func (d *DataDir) WriteCache(c Cache) error {
	b, err := json.MarshalIndent(c, "", "  ")
	if err == nil {
		err = swapIn(d.file(cacheFile), append(seal(b), '\n'))
	}
	if err == nil {
		err = atomicfile.SyncDir(d.path)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", d.file(cacheFile), err)
	}
	return nil
}

// MarkLog records in the identity that a Raft log exists from now on.
func (d *DataDir) MarkLog() error {
	id, err := d.Identity()
	if err != nil {
		return err
	}
	id.HasLog = true
	return d.write(identityFile, id)
}

// MarkLocal records in the identity that the advertised address belongs to this host.
func (d *DataDir) MarkLocal(id Identity) (Identity, error) {
	id.Local = true
	return id, d.write(identityFile, id)
}

// GroupDir returns the directory of a group's log and snapshots.
func (d *DataDir) GroupDir(group string) string { return filepath.Join(d.path, RaftDir, group) }

func (d *DataDir) file(name string) string { return filepath.Join(d.path, name) }

func (d *DataDir) read(name string, into any) error {
	b, err := os.ReadFile(d.file(name))
	if err != nil {
		return fmt.Errorf("read data directory: %w", err)
	}
	if breaksSeal(b) {
		return fmt.Errorf("%s is %w: it has a wrong checksum", d.file(name), ErrDamaged)
	}
	if err := json.Unmarshal(b, into); err != nil {
		return fmt.Errorf("%s is %w: %w", d.file(name), ErrDamaged, err)
	}
	return nil
}

// readOptional returns the zero value for a file that does not exist.
func readOptional[T any](d *DataDir, name string) (T, error) {
	var v, zero T
	if err := d.read(name, &v); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return zero, err
	}
	return v, nil
}

// write replaces a file so that a crash leaves the old or the new content.
func (d *DataDir) write(name string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("write %s: %w", d.file(name), err)
	}
	if name != baseFile { // its keys are data, so every release would read the checksum as a setting
		b = seal(b)
	}
	return d.writeBytes(name, append(b, '\n'))
}

func (d *DataDir) writeBytes(name string, b []byte) error {
	if err := atomicfile.WritePrivately(d.file(name), b); err != nil {
		return fmt.Errorf("write %s: %w", d.file(name), err)
	}
	return nil
}
