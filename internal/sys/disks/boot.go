package disks

import (
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// system has what the initial RAM disk mounts, and what an engine binds into each container.
var system = []string{"/", "/usr", "/etc", "/var", "/boot", "/sysroot", "/etc/hosts", "/etc/hostname", "/etc/resolv.conf"}

// unitDirs have the links by which a target of systemd pulls a mount unit in.
var unitDirs = []string{"etc/systemd/system", "run/systemd/generator*", "usr/lib/systemd/system"}

// bootPoints returns the mount points of the boot. A file that is missing or unreadable adds none.
func bootPoints(root fs.FS) map[string]bool {
	points := make(map[string]bool)
	for _, point := range system {
		points[point] = true
	}
	for _, dir := range unitDirs {
		links, _ := fs.Glob(root, dir+"/*.target.*/*.mount") // the pattern is valid
		for _, link := range links {
			// An operator's own target may be what a hook starts.
			if target, _, _ := strings.Cut(path.Base(path.Dir(link)), "."); slices.Contains(bootTargets, target) {
				points[pointOfUnit(path.Base(link))] = true
			}
		}
	}
	fstab, _ := fs.ReadFile(root, "etc/fstab")
	for line := range strings.Lines(string(fstab)) {
		fields := append(strings.Fields(line), "defaults")
		if len(fields) < 4 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		point := path.Clean(unescape(fields[1]))
		points[point] = slices.Contains(system, point) || !slices.ContainsFunc(strings.Split(fields[3], ","), mountsNoDiskAtBoot)
	}
	return points
}

var bootTargets = []string{"local-fs", "remote-fs", "sysinit", "basic", "multi-user", "graphical", "default"}

// mountsNoDiskAtBoot judges an option in fstab. A bind mount can later show a disk that is mounted on its source.
func mountsNoDiskAtBoot(option string) bool {
	name, unit, _ := strings.Cut(option, "=")
	if name == "x-systemd.wanted-by" || name == "x-systemd.required-by" {
		return !slices.Contains(bootTargets, strings.TrimSuffix(unit, ".target"))
	}
	return name == "noauto" || name == "bind" || name == "rbind"
}

// pointOfUnit reverses "systemd-escape --path". Its \xNN is also Go's.
func pointOfUnit(name string) string {
	escaped := "/" + strings.ReplaceAll(strings.TrimSuffix(name, ".mount"), "-", "/")
	point, err := strconv.Unquote(`"` + escaped + `"`)
	if err != nil {
		return escaped
	}
	return path.Clean(point)
}
