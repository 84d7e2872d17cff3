package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"syscall"

	"github.com/raftvip/raftvip/internal/script"
)

// A command has the fields of a script or a hook that are validated.
type command struct {
	keyword string
	pos     Pos
	argv    []string
	user    string // empty: the global one
	// refuse reports that it cannot run.
	refuse func(format string, args ...any)
}

// checkScript checks that a script can run, and that it is safe to if
// enable_script_security is set. It is called for scripts in use only.
func (l *loader) checkScript(s *Script) {
	if len(s.Argv) == 0 || strings.HasPrefix(s.Argv[0], "<") {
		return
	}
	pos := l.cfg.Written["vrrp_script "+s.Name+"/script"]
	c := command{
		keyword: "script", pos: pos, argv: s.Argv, user: s.User,
		refuse: func(format string, args ...any) {
			l.absentf(pos, func() []string { return l.needing(s.Name) }, format, args...)
		},
	}
	// An earlier release needed neither a shell nor a user for such a check, so a file in use may lack them.
	if isPortCheck(s.Argv) && len(l.needing(s.Name)) == 0 {
		c.refuse = func(format string, args ...any) { l.warnf(pos, format+", and the check fails until then", args...) }
	}
	l.checkCommand(c)
	l.adviseCommand(c)
}

func (l *loader) checkCommand(c command) {
	path := c.argv[0]
	if !strings.Contains(path, "/") {
		if l.opt.LookPath == nil {
			return
		}
		found, err := l.opt.LookPath(path)
		if err != nil {
			c.refuse("%s %s: command not found in PATH; must exist and be executable", c.keyword, shorten(path))
			return
		}
		path = found
	}
	root, ok := l.runsAsRoot(c)
	if !ok || l.opt.Lstat == nil {
		return
	}
	program, err := l.walk(path)
	final := program.File
	switch {
	case err != nil:
		c.refuse("%s %s: %v; must exist and be executable", c.keyword, shorten(path), err)
	case !final.Mode.IsRegular():
		c.refuse("%s %s: not a regular file; must be an executable file", c.keyword, shorten(path))
	case final.Mode&0o111 == 0:
		c.refuse("%s %s: not executable; must have an execute permission", c.keyword, shorten(path))
	case !root && l.closedTo(c, path) != "":
		c.refuse("%s %s: %s; it could not be run", c.keyword, shorten(path), l.closedTo(c, path))
	default:
		switch unsafe := l.files().Unsafe(program, path, c.argv[1:], root); {
		case unsafe == "":
		case l.cfg.Global.EnableScriptSecurity:
			c.refuse("%s %s: refused by enable_script_security: %s; every part of the path must be owned by root and not writable by group or others", c.keyword, shorten(path), unsafe)
		default:
			l.cfg.Modifiable = append(l.cfg.Modifiable, c.pos)
			l.warnf(c.pos, "%s %s runs as root, and other users can modify it: %s; run it as another user (user, script_user) or take their permission away", c.keyword, shorten(path), unsafe)
		}
	}
}

// runsAsRoot reports whether a command runs as root. ok is false if the user is unknown or an error
// was reported.
func (l *loader) runsAsRoot(c command) (root, ok bool) {
	user := cmp.Or(c.user, l.cfg.Global.ScriptUser)
	if l.opt.LookupUser == nil {
		return user == "" || user == "root" || user == "0", true
	}
	if user == "" {
		if _, err := l.opt.LookupUser(script.DefaultUser); err == nil {
			return false, true
		}
		if l.cfg.Global.EnableScriptSecurity {
			c.refuse("%s %s: no user to run as: enable_script_security forbids falling back to root, and there is no user %s; script_user or user must name one", c.keyword, shorten(c.argv[0]), script.DefaultUser)
			return false, false
		}
		return true, true
	}
	uid, err := l.opt.LookupUser(user)
	if err != nil {
		return false, false // reported where the user is named
	}
	return uid == 0, true
}

// ScriptPolicy returns the settings that apply to every script and hook.
func (g Global) ScriptPolicy() script.Policy {
	return script.Policy{User: g.ScriptUser, Group: g.ScriptGroup, Secure: g.EnableScriptSecurity, Umask: g.Umask}
}

// DriverPolicy is ScriptPolicy for announcers and registers, which keepalived has never run.
func (g Global) DriverPolicy() script.Policy {
	g.Umask = script.Umask{}
	return g.ScriptPolicy()
}

// files is the file system of the machine that the file is checked for.
func (l *loader) files() script.Files {
	return script.Files{Lstat: l.opt.Lstat, Head: l.opt.Head, LookPath: l.opt.LookPath}
}

// walk follows a path. Its errors name the part that failed, shortened for a diagnostic.
func (l *loader) walk(path string) (script.Path, error) {
	p, err := l.files().Walk(path)
	failed, ok := errors.AsType[*fs.PathError](err)
	switch {
	case !ok:
		return p, err
	case errors.Is(err, syscall.ELOOP):
		return p, fmt.Errorf("%s: too many symbolic links", shorten(failed.Path))
	case errors.Is(err, syscall.ENOTDIR):
		return p, fmt.Errorf("%s is not a directory", shorten(failed.Path))
	}
	return p, fmt.Errorf("%s does not exist or cannot be examined", shorten(failed.Path))
}
