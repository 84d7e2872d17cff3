package config

import (
	"bytes"
	"encoding/json"
	"io/fs"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/script"
)

// This file says what a site keeps of keepalived's behaviour after "raftvip migrate".

// MigrationMark begins the comment in which migrate describes the replaced service, as JSON. A comment
// keeps the file readable for every release.
const MigrationMark = "# replaces: "

// keepalivedUmask is the default of keepalived 2.2, although its manual names 022.
const keepalivedUmask = 0o177

// A Migration is the part of that comment that applies to the daemon.
type Migration struct {
	// KeepsTimeout makes keepalived's timeout the default, because a needless move would run a master hook.
	KeepsTimeout bool `json:"keeps_timeout,omitempty"`
	// Umask is the value of keepalived's --umask, which wins over its file.
	Umask string `json:"umask,omitempty"`
}

// readMigration finds the comment in the main file.
func (l *loader) readMigration(main []byte) {
	_, record, found := bytes.Cut(main, []byte("\n"+MigrationMark+"{"))
	if !found {
		return
	}
	line, _, _ := bytes.Cut(record, []byte("\n"))
	l.cfg.Migration = new(Migration)
	// migrate reports a damaged comment. The daemon must start all the same, and uses the defaults.
	_ = json.Unmarshal(append([]byte("{"), line...), l.cfg.Migration)
	bits, given := parseUmask(l.cfg.Migration.Umask)
	if !given {
		bits = keepalivedUmask
	}
	l.cfg.Global.Umask = script.Umask{Bits: bits, Set: true}
}

// umask reads that keyword on a migrated site.
func (l *loader) umask(n *syntax.Node) {
	text := strings.Join(texts(n.Args()), " ")
	bits, ok := parseUmask(text)
	_, overridden := parseUmask(l.cfg.Migration.Umask)
	switch {
	case overridden:
		l.notef(n.Pos, "umask: ignored, because keepalived ran with --umask")
	case !ok:
		l.warnf(n.Pos, "umask %s: ignored, as in keepalived; must be a number such as 022, or bits such as IWGRP | IWOTH", shorten(text))
	default:
		l.cfg.Global.Umask.Bits = bits
	}
}

var umaskBits = map[string]fs.FileMode{
	"IRUSR": 0o400, "IWUSR": 0o200, "IXUSR": 0o100, "IRGRP": 0o040, "IWGRP": 0o020, "IXGRP": 0o010, "IROTH": 0o004, "IWOTH": 0o002, "IXOTH": 0o001,
}

// parseUmask reads a number as C writes it, or the names of bits between bars.
func parseUmask(text string) (mask fs.FileMode, ok bool) {
	if number, err := strconv.ParseUint(text, 0, 9); err == nil {
		return fs.FileMode(number), true
	}
	for name := range strings.SplitSeq(text, "|") {
		bit, known := umaskBits[strings.TrimSpace(name)]
		if !known {
			return 0, false
		}
		mask |= bit
	}
	return mask, true
}

// KeepsTimeout reports whether keepalived's timeout is the default since a migration. A line in the file ends that.
func (c *Config) KeepsTimeout() bool {
	return c.Migration != nil && c.Migration.KeepsTimeout && c.Raft.HeartbeatPos.Line == 0
}

// Preferred reports whether the node may send from an IPv6 address. A migrated site keeps keepalived's default,
// which deprecates only a /128. The answer is not among the line's Options, because the nodes compare those.
func (c *Config) Preferred(a Address) bool {
	asKeepalived := c.Migration != nil && a.Prefix.Addr().Is6() && !a.Prefix.IsSingleIP() && !a.Deprecated
	return a.Options.Preferred || asKeepalived
}
