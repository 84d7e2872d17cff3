package config

import (
	"cmp"
	"strconv"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/display"
)

func (l *loader) vrrpScript(n *syntax.Node) {
	name, ok := l.trackerName(trackScript, "vrrp_script", n)
	if !ok {
		return
	}
	s := &Script{Pos: n.Pos, Name: name, Interval: defaultScriptInterval, Rise: 1, Fall: 1}
	seq, before := l.seq, len(l.diags)
	l.block = "vrrp_script " + name
	l.statements(ctxScript, n.Block, s.keywords())
	s.Timeout = cmp.Or(s.Timeout, s.Interval)
	if !l.written("script") {
		l.errorf(n.Pos, `vrrp_script %s: no script; a line script "COMMAND" is required`, shorten(name))
	}
	l.trackers[trackScript][name] = &tracker{diags: l.since(before), pos: n.Pos, seq: seq, weight: s.Weight, reverse: s.Reverse}
	l.cfg.Scripts = append(l.cfg.Scripts, s)
}

func (s *Script) keywords() keywords {
	return keywords{
		{name: "script", command: true, read: func(l *loader, n *syntax.Node) { s.Argv = l.command(n) }, text: func() string { return quoteCommand(s.Argv) }},
		scalar("interval", &s.Interval, (*loader).runTime, formatSeconds),
		scalar("timeout", &s.Timeout, (*loader).runTime, formatSeconds),
		weight(&s.Weight, &s.Reverse, trackScript.maxWeight()),
		flag("selects_owner", &s.SelectsOwner),
		scalar("rise", &s.Rise, (*loader).positive, strconv.Itoa),
		scalar("fall", &s.Fall, (*loader).positive, strconv.Itoa),
		userAndGroup("user", &s.User, &s.Group),
	}
}

// runTime reads the interval or timeout of a script, which keepalived takes as 1 s where it is 0.
func (l *loader) runTime(n *syntax.Node) (time.Duration, bool) {
	if args := n.Args(); len(args) > 0 {
		if d, ok := parseSeconds(args[0].Text); ok && d == 0 {
			l.takenAs(n, args[0].Text, "1")
			return time.Second, true
		}
	}
	return l.seconds(n, "0.001", "4294")
}

// quoteCommand writes a command as one word that is split again into the same arguments.
func quoteCommand(argv []string) string {
	out := make([]string, len(argv))
	for i, a := range argv {
		if a == "" || strings.ContainsAny(a, " \t'\"\\") {
			a = display.ShellQuote(a)
		}
		out[i] = a
	}
	return strconv.Quote(strings.Join(out, " "))
}

// command reads the command of a script line.
func (l *loader) command(n *syntax.Node) []string {
	argv, more := l.commandAndUser(n)
	switch {
	case argv == nil:
		return nil
	case len(more) > 0:
		l.errorf(n.Pos, `%s: more than one word; a command with arguments must be in double quotes as a whole (keepalived would run it without the arguments)`, n.Keyword())
		return nil
	case strings.HasPrefix(argv[0], "<"):
		return l.fileToOpen(n, argv)
	}
	return argv
}

// commandAndUser reads the command of a line and the words that follow it. Arguments are
// never shown in messages: they may hold passwords. argv is nil after an error.
func (l *loader) commandAndUser(n *syntax.Node) (argv, more []string) {
	keyword := n.Keyword()
	words, err := syntax.SplitCommand(n.Raw)
	if err != nil {
		if !l.brokenWithin(n.Pos, n.Pos) { // a quote that is not closed has been found already
			l.errorf(n.Pos, "%s: %v", keyword, err)
		}
		return nil, nil
	}
	if len(words) < 2 || strings.TrimSpace(words[1]) == "" {
		l.errorf(n.Pos, `%s: missing command; must be a command in double quotes`, keyword)
		return nil, nil
	}
	argv = l.arguments(n.Pos, keyword, words[1])
	if argv != nil {
		l.adviseBackslashes(n)
	}
	return argv, words[2:]
}

// adviseBackslashes warns about a command that has other arguments under some version of keepalived.
func (l *loader) adviseBackslashes(n *syntax.Node) {
	versions := syntax.OtherReadings(n.Raw)
	if len(versions) == 0 {
		return
	}
	verb := "reads"
	if len(versions) > 1 {
		verb = "read"
	}
	l.warnf(n.Pos, `%s: keepalived %s %s the backslashes of this command differently from raftvip, so the program gets other arguments; `+
		`move the command into a script file`, n.Keyword(), strings.Join(versions, " and "), verb)
}

// arguments splits a command, or returns nil after an error.
func (l *loader) arguments(pos Pos, keyword, command string) []string {
	argv, err := syntax.SplitCommand(command)
	if len(argv) > 0 {
		argv[0] = programOf(argv[0])
	}
	switch {
	case err != nil:
		l.errorf(pos, "%s: in the command: %v", keyword, err)
	case len(argv) == 0 || argv[0] == "":
		l.errorf(pos, `%s: missing command; must be a command in double quotes`, keyword)
	case strings.Contains(argv[0], "/") && !strings.HasPrefix(argv[0], "/") && !strings.HasPrefix(argv[0], "<"):
		l.errorf(pos, "%s %s: must be an absolute path, or a bare name that is found in PATH", keyword, shorten(argv[0]))
	default:
		return argv
	}
	return nil
}

// fileToOpen reads the command "</PATH", which succeeds when the file can be opened.
func (l *loader) fileToOpen(n *syntax.Node, argv []string) []string {
	path := strings.TrimSpace(strings.Join(argv, " ")[1:])
	if !strings.HasPrefix(path, "/") {
		l.errorf(n.Pos, "%s <%s: must be the absolute path of a file to open", n.Keyword(), shorten(path))
		return nil
	}
	if inShell := []string{"/bin/sh", "-c", "<" + path}; isPortCheck(inShell) {
		return inShell // bash opens a connection for such a path, and keepalived calls system(3)
	}
	return []string{"<" + path}
}

// isPortCheck reports whether a command is what fileToOpen makes of "</dev/tcp/HOST/PORT".
func isPortCheck(argv []string) bool {
	inShell := len(argv) == 3 && argv[0] == "/bin/sh" && argv[1] == "-c"
	return inShell && (strings.HasPrefix(argv[2], "</dev/tcp/") || strings.HasPrefix(argv[2], "</dev/udp/"))
}

// userAndGroup declares USER [GROUP].
func userAndGroup(name string, user, group *string) keyword {
	return keyword{name: name, text: func() string { return joinWords(*user, *group) }, read: func(l *loader, n *syntax.Node) { *user, *group = l.userAndGroup(n) }}
}

func (l *loader) userAndGroup(n *syntax.Node) (user, group string) {
	args := n.Args()
	if len(args) == 0 || args[0].Text == "" {
		l.errorf(n.Pos, "%s: missing value; must be a user, and a group if wanted", n.Keyword())
		return "", ""
	}
	l.noMore(n, 2)
	user = args[0].Text
	if l.opt.LookupUser != nil {
		if _, err := l.opt.LookupUser(user); err != nil {
			l.absentf(n.Pos, func() []string { return l.needing("") },
				"%s %s: no such user in /etc/passwd; for a user from LDAP, write its numbers: %[1]s UID GID", n.Keyword(), shorten(user))
		}
	}
	if len(args) > 1 {
		group = groupName(args[1].Text)
		if l.opt.LookupGroup != nil && group != "" {
			if _, err := l.opt.LookupGroup(group); err != nil {
				l.absentf(n.Pos, func() []string { return l.needing("") }, "%s %s %s: no such group; write a group from LDAP as its GID", n.Keyword(), shorten(user), shorten(group))
			}
		}
	}
	l.warnIfGroupNeeded(n.Pos, n.Keyword(), user, group)
	return user, group
}

// groupName drops the colon with which keepalived 2.4 asks for the user's supplementary groups. Scripts always get those.
func groupName(word string) string { return strings.TrimPrefix(word, ":") }
