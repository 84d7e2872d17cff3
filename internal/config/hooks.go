package config

import (
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/script"
)

// NotifyHealth is the keyword of Raft.NotifyHealth.
const NotifyHealth = "notify_health"

// A Hook is a command that runs on an event, such as a state change.
type Hook struct {
	Pos Pos
	// Keyword is the keyword that configured the hook, such as notify_master.
	Keyword string
	// Argv, User and Group are as in a Script.
	Argv  []string
	User  string
	Group string
}

// Hooks are the commands and notifications for the state changes of an instance or a sync group
// (keepalived.conf(5), notify_*). Hooks that are not configured are nil.
type Hooks struct {
	Master, Backup, Fault, Stop *Hook
	// Deleted and LowerPriority apply to instances only.
	Deleted, LowerPriority *Hook
	// Any runs after the other hooks, with four more arguments that describe the event.
	Any *Hook
	// NotifyDeleted reports an instance that was removed from the file as DELETED, not as FAULT.
	NotifyDeleted bool
	// Mail sends a mail for each state change.
	Mail bool
	// Priorities writes each priority change to the FIFOs.
	Priorities bool
}

// All returns the hooks that are configured.
func (h Hooks) All() []*Hook {
	all := []*Hook{h.Master, h.Backup, h.Fault, h.Stop, h.Deleted, h.LowerPriority, h.Any}
	return slices.DeleteFunc(all, func(one *Hook) bool { return one == nil })
}

// A SyncGroup is a vrrp_sync_group block with at least one instance.
type SyncGroup struct {
	Pos     Pos
	Name    string
	Members []string // names of instances
	Hooks   Hooks
}

// A FIFO is a named pipe to which changes are written, one a line.
type FIFO struct {
	Pos Pos
	// Keyword is notify_fifo or vrrp_notify_fifo.
	Keyword string
	Path    string
	// User and Group own it; empty: the daemon's.
	User  string
	Group string
	// Script, if not nil, is started with the path as its last argument, to read it.
	Script *Hook
}

// A Once is a command that is run when the daemon starts, or when it has stopped.
type Once struct {
	*Hook // nil: none
	// Timeout is the time after which it is killed. Default 10 s.
	Timeout time.Duration
}

// A hookBlock is an instance or a sync group with its hooks.
type hookBlock struct {
	pos Pos
	to  *Hooks
}

// startHooks gives the hooks of a block the defaults of global_defs.
func (l *loader) startHooks(pos Pos, to *Hooks) {
	to.Mail, to.Priorities = l.defaults.mailAll, l.defaults.priorities
	if l.cfg.isWritten("global_defs", "smtp_alert_vrrp") {
		to.Mail = l.defaults.mailVRRP
	}
	l.hookBlocks = append(l.hookBlocks, hookBlock{pos, to})
}

// keywords are those of an instance, or of a sync group.
func (h *Hooks) keywords(instance bool) keywords {
	ks := keywords{hook("notify_master", &h.Master), hook("notify_backup", &h.Backup), hook("notify_fault", &h.Fault), hook("notify_stop", &h.Stop)}
	priorities := flag("notify_priority_changes", &h.Priorities)
	if instance {
		deleted := hook("notify_deleted", &h.Deleted)
		readCommand := deleted.read
		deleted.show = func(s *shower) { s.value(h.Deleted.text()) }
		deleted.read = func(l *loader, n *syntax.Node) {
			h.NotifyDeleted = true
			if len(n.Args()) > 0 {
				readCommand(l, n)
			}
		}
		ks = append(ks, deleted.shownIf(h.NotifyDeleted), hook("notify_master_rx_lower_pri", &h.LowerPriority))
		priorities = priorities.inherits("vrrp_notify_priority_changes")
	}
	return cosmetic(append(ks, hook("notify", &h.Any), priorities, flag("smtp_alert", &h.Mail))...)
}

// text is a hook as it is written after its keyword.
func (h *Hook) text() string {
	if h == nil {
		return ""
	}
	return joinWords(quoteCommand(h.Argv), h.User, h.Group)
}

// hook declares a line KEYWORD "COMMAND" [USER [GROUP]]. Of several the first one counts.
func hook(name string, to **Hook) keyword {
	return keyword{name: name, many: true, command: true, text: (*to).text, read: func(l *loader, n *syntax.Node) {
		if *to != nil {
			l.warnf(n.Pos, "%s: already set at %s; the first one counts, as in keepalived", n.Keyword(), (*to).Pos)
			return
		}
		argv, user := l.commandAndUser(n)
		if argv == nil {
			return
		}
		if strings.HasPrefix(argv[0], "<") {
			l.errorf(n.Pos, "%s %s: must be a command", n.Keyword(), shorten(argv[0]))
			return
		}
		h := &Hook{Pos: n.Pos, Keyword: n.Keyword(), Argv: argv}
		if len(user) > 2 && l.knownUser(user[0], groupName(user[1])) {
			l.warnf(n.Pos, "%s: only a user and a group may follow the command; a command with arguments must be in double quotes as a whole", n.Keyword())
		}
		if len(user) > 0 {
			h.User = user[0]
		}
		if len(user) > 1 {
			h.Group = groupName(user[1])
		}
		h.dropStrayArguments()
		*to = h
		l.hooks = append(l.hooks, h)
	}}
}

// keywords are startup_script or shutdown_script, and its timeout.
func (o *Once) keywords(name string) keywords {
	return keywords{hook(name, &o.Hook), scalar(name+"_timeout", &o.Timeout, func(l *loader, n *syntax.Node) (time.Duration, bool) {
		if args := n.Args(); len(args) > 0 {
			if d, ok := parseSeconds(args[0].Text); ok && (d < time.Second || d > 1000*time.Second) {
				l.takenAs(n, args[0].Text, formatSeconds(o.Timeout))
				return 0, false
			}
		}
		return l.seconds(n, "1", "1000")
	}, formatSeconds).shownIf(o.Hook != nil)}
}

// fifoKeywords are the two FIFOs and the scripts that read them. Those of the file come first.
func fifoKeywords(c *Config, d *defaults) (ks keywords) {
	for _, f := range slices.Concat(c.FIFOs, []*FIFO{&d.notifyFIFO, &d.vrrpFIFO}) {
		if !ks.has(f.Keyword) {
			pipe := keyword{name: f.Keyword, read: f.read, text: func() string { return joinWords(f.Path, f.User, f.Group) }}
			pipe.command = f.Keyword == "notify_fifo" // a reload reports no value of a notify keyword
			ks = append(ks, pipe, hook(f.Keyword+"_script", &f.Script))
		}
	}
	return ks
}

// read reads PATH [USER [GROUP]].
func (f *FIFO) read(l *loader, n *syntax.Node) {
	args := n.Args()
	if len(args) == 0 {
		l.errorf(n.Pos, "%s: missing value; must be an absolute path, and a user and a group if wanted", f.Keyword)
		return
	}
	path, ok := l.absolute(n, args[0].Text)
	if !ok {
		return
	}
	for _, other := range l.cfg.FIFOs {
		if other != f && other.Path == path {
			l.errorf(n.Pos, "%s %s: already used at %s; must be another path", f.Keyword, shorten(path), other.Pos)
			return
		}
	}
	l.noMore(n, 3)
	if f.Path == "" {
		l.cfg.FIFOs = append(l.cfg.FIFOs, f)
	}
	owner := append(texts(args[1:]), "", "")
	f.Pos, f.Path, f.User, f.Group = n.Pos, path, owner[0], groupName(owner[1])
}

// resolveHooks checks that each hook can run.
func (l *loader) resolveHooks() {
	for _, f := range []*FIFO{&l.defaults.notifyFIFO, &l.defaults.vrrpFIFO} {
		switch {
		case f.Path == "" && f.Script != nil:
			l.warnf(f.Script.Pos, "%s: has no effect without %s", f.Script.Keyword, strings.TrimSuffix(f.Script.Keyword, "_script"))
			l.hooks = slices.DeleteFunc(l.hooks, func(h *Hook) bool { return h == f.Script })
		case f.Path != "" && f.User != "" && !l.knownUser(f.User, f.Group):
			l.warnf(f.Pos, "the user or group of %s does not exist; the daemon's user will own the FIFO", shorten(f.Path))
			f.User, f.Group = "", ""
		}
	}
	for _, h := range l.hooks {
		l.checkHook(h)
	}
	l.checkMail()
}

func (l *loader) knownUser(user, group string) bool {
	if l.opt.LookupUser != nil {
		if _, err := l.opt.LookupUser(user); err != nil {
			return false
		}
	}
	if l.opt.LookupGroup != nil && group != "" {
		if _, err := l.opt.LookupGroup(group); err != nil {
			return false
		}
	}
	return true
}

// checkHook validates a hook like a check script, but reports problems as warnings. Hooks do not
// affect ownership, so a missing hook must not prevent the node from starting.
func (l *loader) checkHook(h *Hook) {
	if h.User != "" && !l.knownUser(h.User, h.Group) { // the words may be arguments, such as a password
		l.warnf(h.Pos, "%s: the words after the command name no user or group; a user and a group, or UID GID, may follow the command, "+
			"and a command with arguments must be in double quotes as a whole", h.Keyword)
		return
	}
	if l.needsGroup(h.User, h.Group) {
		l.warnf(h.Pos, "%s: the user is %v", h.Keyword, script.ErrNeedsGroup)
	}
	c := command{
		keyword: h.Keyword, pos: h.Pos, argv: h.Argv, user: h.User,
		refuse: func(format string, args ...any) {
			l.warnf(h.Pos, format+", and does not run until then", args...)
			l.cfg.IdleHooks = append(l.cfg.IdleHooks, l.diags[len(l.diags)-1])
		},
	}
	l.checkCommand(c)
	l.adviseCommand(c)
}

// HooksOf returns the hooks of an instance, and those of its sync group.
func (c *Config) HooksOf(in *Instance) []Hooks {
	all := []Hooks{in.Hooks}
	for _, g := range c.SyncGroups {
		if g.Name == in.SyncGroup {
			all = append(all, g.Hooks)
		}
	}
	return all
}

// HasMasterHook reports whether an instance or its sync group has a command for MASTER.
func (c *Config) HasMasterHook(in *Instance) bool {
	return slices.ContainsFunc(c.HooksOf(in), func(h Hooks) bool { return h.Master != nil || h.Any != nil })
}

// HasBackupHook reports whether an instance or its sync group has a command for BACKUP.
func (c *Config) HasBackupHook(in *Instance) bool {
	return slices.ContainsFunc(c.HooksOf(in), func(h Hooks) bool { return h.Backup != nil || h.Any != nil })
}
