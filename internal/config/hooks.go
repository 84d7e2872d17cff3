package config

import (
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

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
	// TellDeleted reports an instance that was removed from the file as DELETED, not as FAULT.
	TellDeleted bool
	// Mail sends a mail for each state change.
	Mail bool
	// Priorities writes each priority change to the FIFOs.
	Priorities bool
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

// A hookBlock holds the hooks of a block until the global settings are read.
type hookBlock struct {
	pos Pos
	to  *Hooks
	// mail and priorities are as written, or nil.
	mail, priorities *bool
}

// hookStatements adds the keywords of hooks that instances and sync groups have.
func (l *loader) hookStatements(known map[string]statement, pos Pos, to *Hooks) {
	b := &hookBlock{pos: pos, to: to}
	for keyword, hook := range map[string]**Hook{
		"notify_master": &to.Master, "notify_backup": &to.Backup, "notify_fault": &to.Fault,
		"notify_stop": &to.Stop, "notify": &to.Any,
	} {
		known[keyword] = l.hook(hook)
	}
	known["smtp_alert"] = l.choice(&b.mail)
	known["notify_priority_changes"] = l.choice(&b.priorities)
	l.hookBlocks = append(l.hookBlocks, b)
}

// choice reads a flag that also has a global setting.
func (l *loader) choice(to **bool) statement {
	return statement{read: func(n *syntax.Node) {
		if v, ok := l.flag(n); ok {
			*to = &v
		}
	}}
}

// instanceHookStatements also adds the hook keywords that only instances have.
func (l *loader) instanceHookStatements(known map[string]statement, pos Pos, to *Hooks) {
	l.hookStatements(known, pos, to)
	known["notify_master_rx_lower_pri"] = l.hook(&to.LowerPriority)
	deleted := l.hook(&to.Deleted)
	known["notify_deleted"] = statement{many: true, read: func(n *syntax.Node) {
		to.TellDeleted = true
		if len(n.Args()) > 0 {
			deleted.read(n)
		}
	}}
}

// hook reads a line KEYWORD "COMMAND" [USER [GROUP]]. Of several the first one counts.
func (l *loader) hook(to **Hook) statement {
	return statement{many: true, read: func(n *syntax.Node) {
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
		if len(user) > 2 && l.knownUser(user[0], user[1]) {
			l.warnf(n.Pos, "%s: only a user and a group may follow the command; a command with arguments must be in double quotes as a whole", n.Keyword())
		}
		if len(user) > 0 {
			h.User = user[0]
		}
		if len(user) > 1 {
			h.Group = strings.TrimPrefix(user[1], ":") // "user :group", as since 2.4
		}
		*to = h
		l.hooks = append(l.hooks, h)
	}}
}

// onceStatements adds startup_script or shutdown_script, and its timeout.
func (l *loader) onceStatements(known map[string]statement, keyword string, to *Once) {
	known[keyword] = l.hook(&to.Hook)
	known[keyword+"_timeout"] = statement{read: func(n *syntax.Node) {
		if args := n.Args(); len(args) > 0 {
			if d, ok := parseSeconds(args[0].Text); ok && (d < time.Second || d > 1000*time.Second) {
				l.takenAs(n, args[0].Text, formatSeconds(to.Timeout))
				return
			}
		}
		l.setSeconds(&to.Timeout, "1", "1000")(n)
	}}
}

// fifoStatements adds a FIFO and the script that reads it.
func (l *loader) fifoStatements(known map[string]statement, keyword string, f *FIFO) {
	known[keyword] = statement{read: func(n *syntax.Node) {
		args := n.Args()
		if len(args) == 0 {
			l.errorf(n.Pos, "%s: missing value; must be an absolute path, and a user and a group if wanted", keyword)
			return
		}
		path, ok := l.absolute(n, args[0].Text)
		if !ok {
			return
		}
		for _, other := range l.cfg.FIFOs {
			if other != f && other.Path == path {
				l.errorf(n.Pos, "%s %s: already used at %s; must be another path", keyword, shorten(path), other.Pos)
				return
			}
		}
		l.noMore(n, 3)
		if f.Path == "" {
			l.cfg.FIFOs = append(l.cfg.FIFOs, f)
		}
		f.Pos, f.Keyword, f.Path, f.User, f.Group = n.Pos, keyword, path, "", ""
		if len(args) > 1 {
			f.User = args[1].Text
		}
		if len(args) > 2 {
			f.Group = strings.TrimPrefix(args[2].Text, ":")
		}
	}}
	known[keyword+"_script"] = l.hook(&f.Script)
}

// resolveHooks applies the global settings to the hooks and checks that each hook can run.
func (l *loader) resolveHooks() {
	for _, b := range l.hookBlocks {
		b.to.Mail = chosen(b.mail, l.mailVRRP, l.mailAll)
		b.to.Priorities = chosen(b.priorities, l.priorities)
	}
	for _, f := range []*FIFO{&l.notifyFIFO, &l.vrrpFIFO} {
		switch {
		case f.Path == "" && f.Script != nil:
			l.warnf(f.Script.Pos, "%s: has no effect without %s", f.Script.Keyword, strings.TrimSuffix(f.Script.Keyword, "_script"))
			l.hooks = without(l.hooks, f.Script)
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

// chosen returns the first flag that is set in the file, or false.
func chosen(all ...*bool) bool {
	for _, b := range all {
		if b != nil {
			return *b
		}
	}
	return false
}

func without(hooks []*Hook, drop *Hook) (rest []*Hook) {
	for _, h := range hooks {
		if h != drop {
			rest = append(rest, h)
		}
	}
	return rest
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
	if h.User != "" && !l.knownUser(h.User, h.Group) {
		l.warnf(h.Pos, "%s: no user %s; a user and a group may follow the command, and a command with arguments must be in double quotes as a whole",
			h.Keyword, shorten(strings.TrimSpace(h.User+" "+h.Group)))
		return
	}
	c := command{
		keyword: h.Keyword, pos: h.Pos, argv: h.Argv, user: h.User,
		refuse: func(format string, args ...any) {
			l.warnf(h.Pos, format+", and does not run until then", args...)
		},
	}
	l.checkCommand(c)
	l.adviseCommand(c)
}
