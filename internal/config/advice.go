package config

import (
	"bytes"
	"cmp"
	"fmt"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/internal/script"
)

// Shells understand what other programs get as plain arguments.
var shells = []string{"sh", "bash", "dash", "ash", "ksh", "zsh", "busybox"}

// adviseCommand warns about a command that can start but will not do what its author expects. It is
// called only for commands in use.
func (l *loader) adviseCommand(c command) {
	keyword, pos, argv := c.keyword, c.pos, c.argv
	if len(argv) == 0 || strings.HasPrefix(argv[0], "<") {
		return
	}
	if word := shellWord(argv); word != "" {
		l.warnf(pos, `%s %s: %s is given to the program as it is, as no shell runs the command (nor does one in keepalived); write "/bin/sh -c '...'"`, keyword, shorten(argv[0]), word)
	}
	path := argv[0]
	if !strings.Contains(path, "/") && l.opt.LookPath != nil {
		if found, err := l.opt.LookPath(path); err == nil {
			path = found
		}
	}
	if socket := bashSocket(argv); socket != "" && l.lacksBash(path) {
		l.warnf(pos, `%s: only bash knows %s, and sh is another shell on this machine, so the command always fails, also under keepalived; write "/bin/bash -c '<%[2]s'"`,
			keyword, shorten(socket))
	}
	text := l.scriptText(path)
	if why := l.notExecutable(text); why != "" {
		c.refuse("%s %s: cannot run: %s", keyword, shorten(path), why)
	}
	lines := strings.Join(argv, " ")
	if bytes.HasPrefix(text, []byte("#!")) {
		lines += "\n" + string(text)
	}
	if command := l.actsOnKeepalived(lines); command != "" {
		l.warnf(pos, "%s %s: acts on keepalived (%s), which no longer owns the addresses: use raftvip drain and raftvip status, or let the check fail", keyword, shorten(argv[0]), command)
	}
}

// socketPath matches the paths for which bash opens a connection.
var socketPath = regexp.MustCompile(`/dev/(?:tcp|udp)/[^\s;&|'"()]*`)

// bashSocket returns such a path if the command leaves it to sh, or "".
func bashSocket(argv []string) string {
	line := strings.Join(argv[1:], " ")
	if filepath.Base(argv[0]) != "sh" || strings.Contains(line, "bash") {
		return ""
	}
	return socketPath.FindString(line)
}

// lacksBash reports whether the shell at a path is known to be another than bash.
func (l *loader) lacksBash(path string) bool {
	if l.opt.Lstat == nil {
		return false
	}
	shell, err := l.walk(path)
	return err == nil && filepath.Base(shell.Resolved) != "bash"
}

// shellWord returns a word that needs a shell, in a command that runs without one.
func shellWord(argv []string) string {
	if slices.Contains(shells, filepath.Base(argv[0])) {
		return ""
	}
	for _, a := range argv[1:] {
		switch {
		case slices.Contains([]string{"|", "||", "&&", ";", "&", ">", ">>", "<", "2>&1", "2>/dev/null", ">/dev/null", "&>/dev/null"}, a):
			return a
		case strings.Contains(a, "$("), strings.Contains(a, "`"):
			return "$(...)"
		}
	}
	return ""
}

// scriptText returns the first bytes of a program, or nil if they are unknown.
func (l *loader) scriptText(path string) []byte {
	if l.opt.Text == nil {
		return nil
	}
	text, err := l.opt.Text(path)
	if err != nil {
		return nil // what cannot be read is reported by checkScript where it matters
	}
	return text
}

// notExecutable says why the kernel cannot execute a file with this text, or "".
func (l *loader) notExecutable(text []byte) string {
	if len(text) == 0 || bytes.HasPrefix(text, []byte("\x7fELF")) {
		return ""
	}
	rest, ok := bytes.CutPrefix(text, []byte("#!"))
	if !ok {
		if bytes.ContainsRune(text[:min(len(text), 256)], 0) {
			return "" // some other format, which the kernel may know
		}
		return "its first line has no #!, such as #!/bin/sh (keepalived would take that for a success)"
	}
	line, _, _ := bytes.Cut(rest, []byte("\n"))
	words := strings.Fields(string(line))
	if len(words) == 0 {
		return "its first line names no interpreter"
	}
	if l.opt.Lstat == nil {
		return ""
	}
	if _, err := l.walk(strings.TrimSuffix(words[0], "\r")); err != nil {
		return fmt.Sprintf("its interpreter does not exist: %s (keepalived would take that for a success)", shorten(words[0]))
	}
	if strings.HasSuffix(string(line), "\r") {
		return `its lines end in CR LF, so that the kernel looks for an interpreter with a CR in its name; convert them with "sed -i 's/\r$//'"`
	}
	return ""
}

// onKeepalived matches commands that start, stop or look for keepalived.
var onKeepalived = regexp.MustCompile(`(?m)^[^#\n]*?\b((?:systemctl|service|rc-service|killall|pkill|pgrep|pidof)\b[^\n;|&]*\bkeepalived\b|/etc/init\.d/keepalived\b[^\n;|&]*)`)

// onKeepalivedProcess matches those of them that the name of the service does not lead to raftvip.
var onKeepalivedProcess = regexp.MustCompile(`(?m)^[^#\n]*?\b((?:killall|pkill|pgrep|pidof)\b[^\n;|&]*\bkeepalived\b)`)

// keepsName reports whether keepalived.service is a name of raftvip's service.
func (l *loader) keepsName() bool {
	if l.opt.KeepsName || l.opt.Lstat == nil {
		return l.opt.KeepsName
	}
	link, err := l.opt.Lstat("/etc/systemd/system/keepalived.service")
	return err == nil && filepath.Base(link.Target) == "raftvip.service"
}

func (l *loader) actsOnKeepalived(text string) string {
	m := onKeepalived.FindStringSubmatch(text)
	if m != nil && l.keepsName() {
		m = onKeepalivedProcess.FindStringSubmatch(text)
	}
	if m == nil {
		return ""
	}
	return shorten(strings.TrimSpace(m[1]))
}

// closedTo names the part of a program's path that the program's user cannot access, or returns "".
// Group membership is unknown here, so a part that its group can access counts as accessible.
func (l *loader) closedTo(c command, path string) string {
	user := cmp.Or(c.user, l.cfg.Global.ScriptUser, script.DefaultUser)
	if l.opt.LookupUser == nil {
		return ""
	}
	uid, err := l.opt.LookupUser(user)
	if err != nil || uid == 0 {
		return ""
	}
	at := "/"
	for _, part := range append([]string{""}, script.SplitPath(path)...) {
		at = filepath.Join(at, part)
		st, err := l.opt.Lstat(at)
		if err != nil || st.Mode&fs.ModeSymlink != 0 {
			return "" // walk reports the details
		}
		pass := fs.FileMode(0o011)
		if st.UID == uid {
			pass = 0o100
		}
		if st.Mode&pass == 0 {
			return fmt.Sprintf("%s is not accessible to user %s", at, shorten(user))
		}
	}
	return ""
}
