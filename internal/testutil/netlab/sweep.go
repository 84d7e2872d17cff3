package netlab

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	namePrefix = "rvt-"
	netnsDir   = "/run/netns"
)

// Sweep removes what labs left whose process is gone: the programs still inside
// their namespaces, the namespaces, their control groups and temporary directories. A
// process number that has been used again keeps its leftovers until that process
// ends too.
func Sweep() error {
	errs := []error{shareNamespaces()}
	ents, err := os.ReadDir(netnsDir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		errs = append(errs, err)
	}
	for _, e := range ents {
		if orphan(e.Name()) {
			killInside(e.Name())
			errs = append(errs, removeNamespace(e.Name()))
		}
	}
	errs = append(errs, sweepCgroups(), sweepMachines())
	dirs, _ := filepath.Glob(filepath.Join(os.TempDir(), namePrefix+"*"))
	for _, d := range dirs {
		if orphan(filepath.Base(d)) {
			unmountIn(d)
			errs = append(errs, os.RemoveAll(d))
		}
	}
	return errors.Join(errs...)
}

// unmountIn detaches the disks that a test has mounted in a lab's directory.
func unmountIn(dir string) {
	entries, _ := filepath.Glob(filepath.Join(dir, "*"))
	for _, path := range entries {
		_ = unix.Unmount(path, unix.MNT_DETACH|unix.UMOUNT_NOFOLLOW) // most are no mount points
	}
}

// shareNamespaces makes of the directory of named namespaces what "ip netns add" makes of it
// when it is first used. It would else do so over the namespaces of labs that run, which nobody
// could remove then.
func shareNamespaces() error {
	if err := os.MkdirAll(netnsDir, 0o755); err != nil {
		return err
	}
	dir, err := os.Open(netnsDir)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", netnsDir, err)
	}
	share := func() error { return unix.Mount("", netnsDir, "none", unix.MS_SHARED|unix.MS_REC, "") }
	if err := share(); err != unix.EINVAL { // that it is no mount point
		return err
	}
	if there, err := dir.Readdirnames(1); err == nil && len(there) > 0 {
		return nil // too late
	}
	if err := unix.Mount(netnsDir, netnsDir, "none", unix.MS_BIND|unix.MS_REC, ""); err != nil {
		return fmt.Errorf("mount %s: %w", netnsDir, err)
	}
	return share()
}

// orphan tells whether the name is that of a lab whose process is dead.
func orphan(name string) bool {
	rest, ok := strings.CutPrefix(name, namePrefix)
	if !ok {
		return false
	}
	num, _, ok := strings.Cut(rest, "-")
	if !ok {
		return false
	}
	pid, err := strconv.Atoi(num)
	if err != nil || pid <= 0 {
		return false
	}
	return errors.Is(unix.Kill(pid, 0), unix.ESRCH)
}

// removeNamespace undoes netns.NewNamed. The kernel frees the namespace and its
// links when the last process and socket in it are gone.
func removeNamespace(name string) error {
	path := filepath.Join(netnsDir, name)
	// EINVAL: not a mount point; a process died between making and mounting it.
	if err := unix.Unmount(path, unix.MNT_DETACH); err != nil && err != unix.EINVAL && err != unix.ENOENT {
		return fmt.Errorf("unmount %s: %w", path, err)
	}
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// killInside kills every process in the named namespace other than this one.
// Each was started by the lab that made the namespace, directly or not.
func killInside(name string) {
	var want unix.Stat_t
	if unix.Stat(filepath.Join(netnsDir, name), &want) != nil {
		return
	}
	var own unix.Stat_t
	if unix.Stat("/proc/self/ns/net", &own) != nil || own.Ino == want.Ino && own.Dev == want.Dev {
		return // never the namespace this process lives in
	}
	// Twice, because a process may fork while the list is read.
	for range 2 {
		for _, pid := range allPids() {
			var st unix.Stat_t
			if pid == os.Getpid() || unix.Stat(fmt.Sprintf("/proc/%d/ns/net", pid), &st) != nil {
				continue
			}
			if st.Ino == want.Ino && st.Dev == want.Dev {
				_ = unix.Kill(pid, unix.SIGKILL)
			}
		}
	}
}

func allPids() []int {
	ents, _ := os.ReadDir("/proc")
	var pids []int
	for _, e := range ents {
		if pid, err := strconv.Atoi(e.Name()); err == nil {
			pids = append(pids, pid)
		}
	}
	return pids
}
