package iproute

import (
	"bufio"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
)

// A Kind identifies a table of names by its file name in /etc/iproute2.
type Kind string

// Kinds of names.
const (
	Tables   Kind = "rt_tables"
	DSFields Kind = "rt_dsfield"
	Realms   Kind = "rt_realms"
	Groups   Kind = "group" // of interfaces
)

// Names resolves a name to its number. A nil Names resolves only the built-in names.
type Names func(kind Kind, name string) (number uint32, ok bool)

// everywhere are the names that need no file: those of rtnetlink(7) and iana.org.
var everywhere = map[Kind]map[string]uint32{
	Tables: {"default": 253, "main": 254, "local": 255},
	Groups: {"default": 0},
	scopes: {"global": 0, "universe": 0, "site": 200, "link": 253, "host": 254, "nowhere": 255},
	protocols: {
		"icmp": 1, "igmp": 2, "ipip": 4, "tcp": 6, "udp": 17, "ipv6": 41, "gre": 47, "esp": 50, "ah": 51,
		"ipv6-icmp": 58, "icmpv6": 58, "ospf": 89, "pim": 103, "vrrp": 112, "l2tp": 115, "sctp": 132, "udplite": 136,
	},
}

// Kinds that are the same everywhere.
const (
	scopes    Kind = "scope"
	protocols Kind = "protocol"
)

// number reads a number of any base, or a name.
func (n Names) number(kind Kind, s string, most uint32) (uint32, bool) {
	if v, err := strconv.ParseUint(s, 0, 32); err == nil {
		return uint32(v), uint32(v) <= most
	}
	if v, ok := everywhere[kind][strings.ToLower(s)]; ok {
		return v, true
	}
	if n == nil {
		return 0, false
	}
	v, ok := n(kind, s)
	return v, ok && v <= most
}

// Files returns Names that read iproute2's files below root.
func Files(root fs.FS) Names {
	return func(kind Kind, name string) (uint32, bool) {
		for _, dir := range []string{"etc/iproute2", "usr/share/iproute2", "usr/lib/iproute2"} {
			more, _ := fs.Glob(root, path.Join(dir, string(kind)+".d", "*.conf")) // the pattern is good
			for _, file := range slices.Concat([]string{path.Join(dir, string(kind))}, more) {
				if v, ok := lookUp(root, file, name); ok {
					return v, true
				}
			}
		}
		return 0, false
	}
}

// lookUp reads lines of NUMBER NAME. A file that cannot be read has none.
func lookUp(root fs.FS, file, name string) (uint32, bool) {
	f, err := root.Open(file)
	if err != nil {
		return 0, false
	}
	defer f.Close()
	for lines := bufio.NewScanner(f); lines.Scan(); {
		text, _, _ := strings.Cut(lines.Text(), "#")
		if words := strings.Fields(text); len(words) >= 2 && words[1] == name {
			v, err := strconv.ParseUint(words[0], 0, 32)
			return uint32(v), err == nil
		}
	}
	return 0, false
}
