// Package sysctl reads kernel settings, and words the command that changes them for good.
package sysctl

import (
	"io/fs"
	"maps"
	"os"
	"path"
	"slices"
	"strings"
)

// file sorts after 99-sysctl.conf, so that it wins at boot.
const file = "/etc/sysctl.d/zz-raftvip.conf"

// Command returns a line of shell that applies settings, each NAME=VALUE, now and at every boot.
func Command(settings ...string) string {
	write := "echo "
	if len(settings) > 1 {
		write = `printf '%s\n' `
	}
	return write + strings.Join(settings, " ") + " | tee -a " + file + " | sysctl -p -"
}

// OfInterface names an IPv4 setting of an interface. The dot in eth0.100 is written as a slash.
func OfInterface(iface, setting string) string {
	return "net.ipv4.conf." + strings.ReplaceAll(iface, ".", "/") + "." + setting
}

// NonlocalBind names the setting that lets a server listen on an address that the machine lacks.
func NonlocalBind(ipv6 bool) string {
	if ipv6 {
		return "net.ipv6.ip_nonlocal_bind"
	}
	return "net.ipv4.ip_nonlocal_bind"
}

// IsOff reports whether a global setting is known to be 0.
func IsOff(name string) bool {
	value, err := os.ReadFile("/proc/sys/" + strings.ReplaceAll(name, ".", "/"))
	return err == nil && strings.TrimSpace(string(value)) == "0"
}

// AtBoot returns the value that the files of sysctl.d(5) give a global setting, or "". systemd reads
// /etc/sysctl.conf only through a link among them, which Debian 13 no longer has.
func AtBoot(root fs.FS, name string) (value string) {
	byName := make(map[string]string)
	patterns := []string{"lib/sysctl.d/*.conf", "usr/lib/sysctl.d/*.conf", "usr/local/lib/sysctl.d/*.conf", "etc/sysctl.d/*.conf"}
	for _, pattern := range patterns {
		found, _ := fs.Glob(root, pattern) // the patterns are valid
		for _, file := range found {
			byName[path.Base(file)] = file
		}
	}
	for _, base := range slices.Sorted(maps.Keys(byName)) {
		text, _ := fs.ReadFile(root, byName[base]) // a dangling link sets nothing
		for line := range strings.Lines(string(text)) {
			if key, v, _ := strings.Cut(line, "="); strings.ReplaceAll(strings.Trim(key, " \t-"), "/", ".") == name {
				value = strings.TrimSpace(v)
			}
		}
	}
	return value
}

// NonlocalBindFor is NonlocalBind for an IP address as text, with or without a port.
func NonlocalBindFor(address string) string { return NonlocalBind(strings.Count(address, ":") > 1) }
