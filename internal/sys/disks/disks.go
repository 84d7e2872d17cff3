// Package disks finds the file systems that this machine may share with another one: those on a block device or in a
// ZFS pool that are mounted for writing, and that its boot does not mount.
package disks

import (
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// bootFor is how long a result stays valid while the mounts do not change. An operator often edits fstab after a mount.
const bootFor = time.Minute

// A Table reads the mounts of a machine. The zero value reads those of this machine.
type Table struct {
	// Root, if not nil, replaces the root directory.
	Root fs.FS

	mu     sync.Mutex
	text   string
	read   time.Time
	points []string
	// poolsMounted is the result of askPoolsMounted.
	poolsMounted time.Duration
}

// Mounted returns one mount point of each such file system, sorted. It touches none of them, but it can wait for the
// root file system. Callers must not modify the result.
func (t *Table) Mounted() ([]string, error) {
	root := t.Root
	if root == nil {
		root = os.DirFS("/")
	}
	text, err := readMounts(root, os.Getppid() == 1)
	if err != nil {
		return nil, fmt.Errorf("list the mounts: %w", err)
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if string(text) != t.text || time.Since(t.read) >= bootFor {
		mounts, boot, pools := parseMounts(string(text)), bootPoints(root), make(map[string]bool)
		for _, m := range mounts {
			if m.kind == "zfs" && !pools[m.store] { // one mount point stands for the pool
				pools[m.store], boot[m.point] = true, boot[m.point] || t.isLocalPool(root, m.store)
			}
		}
		t.text, t.read, t.points = string(text), time.Now(), beyondBoot(mounts, boot)
	}
	return t.points, nil
}

// readMounts gives a service the mounts of the service manager, among which its hooks run. The service's own sandbox
// does not follow those everywhere. The option hidepid can hide process 1.
func readMounts(root fs.FS, isService bool) ([]byte, error) {
	if isService {
		if text, err := fs.ReadFile(root, "proc/1/mountinfo"); err == nil {
			return text, nil
		}
	}
	return fs.ReadFile(root, "proc/self/mountinfo")
}

// A mount is a line of mountinfo.
type mount struct {
	point, kind string
	// store names the block device or the pool, or is "". Bind mounts, subvolumes and datasets share it.
	store    string
	writable bool
}

// unescape decodes a path in mountinfo or fstab.
var unescape = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`).Replace

// parseMounts reads the format of proc_pid_mountinfo(5).
func parseMounts(text string) (all []mount) {
	for line := range strings.Lines(text) {
		ofMount, ofSystem, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " - ")
		a, b := strings.Split(ofMount, " "), strings.Split(ofSystem, " ") // the source may be empty
		if len(a) < 5 || len(b) < 3 {
			continue
		}
		device, source := a[2], b[1]
		// A sandbox makes single mounts read-only, so only the file system's own options count.
		m := mount{point: unescape(a[4]), kind: b[0], writable: strings.HasPrefix(b[2], "rw")}
		switch {
		case m.kind == "zfs":
			m.store, _, _ = strings.Cut(source, "/")
		case strings.HasPrefix(source, "/dev/zram"), strings.HasPrefix(source, "/dev/ram"):
		case !strings.HasPrefix(device, "0:"), m.kind == "btrfs", m.kind == "bcachefs": // those two have anonymous device numbers
			m.store = device
		}
		all = append(all, m)
	}
	return all
}

// managed are the directories below which container engines, snapd and desktops mount for themselves.
var managed = []string{
	"/var/lib/docker/", "/var/lib/containerd/", "/var/lib/containers/", "/var/lib/kubelet/", "/var/lib/rancher/", "/var/lib/lxd/", "/var/lib/incus/",
	"/run/docker/", "/run/containerd/", "/run/k3s/", "/snap/", "/var/snap/", "/var/lib/snapd/", "/run/media/",
}

// dockerVolumes is an exception to managed: an operator puts a shared disk there, for containers that a hook starts.
const dockerVolumes = "/var/lib/docker/volumes"

func isManaged(point string) bool {
	return !strings.HasPrefix(point, dockerVolumes) && slices.ContainsFunc(managed, func(dir string) bool { return strings.HasPrefix(point, dir) })
}

// beyondBoot implements Mounted. boot has the mount points of the boot.
func beyondBoot(mounts []mount, boot map[string]bool) (points []string) {
	automounts := slices.DeleteFunc(slices.Clone(mounts), func(m mount) bool { return m.kind != "autofs" })
	skipped := map[string]bool{"": true} // by store
	for _, m := range mounts {
		onDemand := slices.ContainsFunc(automounts, func(a mount) bool { return strings.HasPrefix(m.point+"/", a.point+"/") })
		if boot[m.point] || onDemand {
			skipped[m.store] = true
		}
	}
	for _, m := range mounts {
		if m.writable && !skipped[m.store] && !isManaged(m.point) {
			skipped[m.store], points = true, append(points, m.point)
		}
	}
	slices.Sort(points)
	return points
}
