package guard

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
)

// Default locations for pins. raftvip mounts the second one itself.
const (
	systemPinDir = "/sys/fs/bpf"
	ownMount     = "/run/raftvip/bpf"
)

// pidNSInit is the inode of the initial PID namespace (PROC_PID_INIT_INO in linux/proc_ns.h).
const pidNSInit = 0xEFFFFFFC

// A pinDir is the directory of one instance in a bpffs.
type pinDir struct {
	path string
	// parents are the directories that raftvip created and may remove when they are empty.
	parents []string
	mounted string // bpffs to unmount when empty, or ""
}

// pinBase is a directory that holds the directories of instances.
type pinBase struct {
	dir     string
	parents []string
	mount   string
}

// pinBases lists the locations for pins, the configured one first.
func pinBases(given string) []pinBase {
	var bases []pinBase
	if given != "" {
		bases = append(bases, pinBase{dir: given})
	}
	return append(bases,
		pinBase{dir: filepath.Join(systemPinDir, "raftvip"), parents: []string{filepath.Join(systemPinDir, "raftvip")}},
		pinBase{dir: ownMount, mount: ownMount})
}

// instanceDir returns the directory name of an instance. The name includes the inode of the network
// namespace, because daemons in several namespaces share one bpffs and may have equal interface
// indexes. The separator is '@' because bpffs refuses names with a dot.
func instanceDir(instance string, netns uint64) string {
	return fmt.Sprintf("%s@%d", instance, netns)
}

// splitInstanceDir is the inverse of instanceDir.
func splitInstanceDir(name string) (instance string, netns uint64, ok bool) {
	instance, inode, found := strings.Cut(name, "@")
	n, err := strconv.ParseUint(inode, 10, 64)
	return instance, n, found && err == nil
}

// openPinDir finds or creates the directory of an instance. The error lists every location tried.
//
// If mapsOnly is set, the directory only passes maps to a later process. Then no bpffs is mounted,
// and a bpffs that disappears with its container is acceptable.
func openPinDir(given, instance string, netns uint64, mapsOnly bool) (*pinDir, error) {
	var errs []error
	for _, b := range pinBases(given) {
		if mapsOnly {
			b.mount = ""
		}
		p, err := b.open(mapsOnly || given != "" && b.dir == given, instanceDir(instance, netns))
		if err == nil {
			return p, nil
		}
		errs = append(errs, err)
	}
	return nil, fmt.Errorf("no bpffs for pins: %w", errors.Join(errs...))
}

func (b pinBase) open(given bool, name string) (*pinDir, error) {
	p := &pinDir{path: filepath.Join(b.dir, name), parents: b.parents}
	if !given {
		// A container's bpffs disappears with the container, and so do the pinned links, while the
		// addresses may survive in a shared network namespace. clsact filters do not have this
		// weakness.
		if err := requireHostPIDNS(); err != nil {
			return nil, fmt.Errorf("%s: %w", b.dir, err)
		}
	}
	if given && isBPFFS(filepath.Dir(b.dir)) == nil {
		if err := os.Mkdir(b.dir, 0o700); err == nil {
			p.parents = []string{b.dir}
		}
	}
	root := b.dir
	for _, dir := range b.parents { // The bpffs is mounted above these.
		root = filepath.Dir(dir)
	}
	if err := isBPFFS(root); err != nil {
		if b.mount == "" {
			return nil, err
		}
		if mErr := mountBPFFS(b.mount); mErr != nil {
			return nil, errors.Join(err, mErr)
		}
	}
	if b.mount != "" {
		p.mounted = b.mount
	}
	if err := os.MkdirAll(p.path, 0o700); err != nil {
		return nil, fmt.Errorf("make pin directory: %w", err)
	}
	return p, nil
}

// requireHostPIDNS returns an error unless the process is in the initial PID namespace.
func requireHostPIDNS() error {
	var st unix.Stat_t
	if err := unix.Stat("/proc/self/ns/pid", &st); err != nil {
		return fmt.Errorf("stat PID namespace: %w", err)
	}
	if st.Ino != pidNSInit {
		return errors.New("not used in a container, because the pins would disappear with it (configure a pin directory in the host's bpffs instead)")
	}
	return nil
}

func isBPFFS(dir string) error {
	var st unix.Statfs_t
	if err := unix.Statfs(dir, &st); err != nil {
		return fmt.Errorf("%s: %w", dir, err)
	}
	if uint32(st.Type) != unix.BPF_FS_MAGIC { // Type is signed on 32-bit machines
		return fmt.Errorf("%s is not a bpffs", dir)
	}
	return nil
}

// mountBPFFS mounts a bpffs for raftvip. It works only in the mount namespace of PID 1. In a
// private mount namespace, the mount and the pins would disappear with the daemon.
func mountBPFFS(dir string) error {
	var self, first unix.Stat_t
	if err := unix.Stat("/proc/self/ns/mnt", &self); err != nil {
		return fmt.Errorf("mount %s: %w", dir, err)
	}
	if err := unix.Stat("/proc/1/ns/mnt", &first); err != nil {
		return fmt.Errorf("mount %s: cannot tell whether the mount would outlive the daemon: %w", dir, err)
	}
	if self.Ino != first.Ino {
		return fmt.Errorf("mount %s: the daemon has a private mount namespace, so the mount would disappear when it exits", dir)
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("mount %s: %w", dir, err)
	}
	if err := unix.Mount("bpf", dir, "bpf", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "mode=0700"); err != nil {
		return fmt.Errorf("mount %s: %w", dir, err)
	}
	return nil
}

// pinMaps pins the maps, replacing those of an earlier process.
func (p *pinDir) pinMaps(m *gateMaps) error {
	for name, of := range map[string]*ebpf.Map{vipsPin: m.vips, deadlinesPin: m.deadlines} {
		pin := filepath.Join(p.path, name)
		if err := os.Remove(pin); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove pinned map: %w", err)
		}
		if err := of.Pin(pin); err != nil {
			return fmt.Errorf("pin map at %s: %w", pin, err)
		}
	}
	return nil
}

func (p *pinDir) unpinMaps() error {
	for _, name := range []string{vipsPin, deadlinesPin} {
		if err := os.Remove(filepath.Join(p.path, name)); err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("remove pinned map: %w", err)
		}
	}
	return nil
}

// remove deletes the pinned maps and the directory. It also removes the parent directories and the
// mount if they are unused.
func (p *pinDir) remove() error {
	if err := p.unpinMaps(); err != nil {
		return err
	}
	if err := os.Remove(p.path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove pin directory: %w", err)
	}
	for _, dir := range p.parents {
		_ = os.Remove(dir) // Fails while another instance uses it.
	}
	if p.mounted != "" {
		if left, err := os.ReadDir(p.mounted); err == nil && len(left) == 0 && isBPFFS(p.mounted) == nil {
			_ = unix.Unmount(p.mounted, 0)
			_ = os.Remove(p.mounted)
		}
	}
	return nil
}
