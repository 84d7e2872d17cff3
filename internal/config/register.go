package config

import (
	"slices"

	"github.com/raftvip/raftvip/internal/config/syntax"
	"github.com/raftvip/raftvip/internal/register"
	"github.com/raftvip/raftvip/internal/script"
)

// Register is the register block: how this node reaches the tie-breaker of a pair.
type Register struct {
	register.Local
	Pos, DriverPos Pos
	// written has the commands in the order of the file.
	written []registerCommand
}

// A registerCommand is the command that the location exec:NAME refers to.
type registerCommand struct {
	Name string
	*Hook
}

func (l *loader) register(n *syntax.Node) {
	l.noMore(n, 0)
	r := &l.cfg.Raft.Register
	r.Pos = n.Pos
	outer := l.block
	defer func() { l.block = outer }()
	l.block += " register"
	l.statements(ctxRegister, n.Block, map[string]statement{
		"key":         {read: l.setPath(&r.Key)},
		"known_hosts": {read: l.setPath(&r.KnownHosts)},
		"credentials": {read: l.setPath(&r.Credentials)},
		"ca":          {read: l.setPath(&r.CA)},
		"endpoint":    {read: l.setServer(&r.Endpoint)},
		"metadata":    {read: l.setServer(&r.Metadata)},
		"command":     {many: true, read: l.registerCommand},
		"driver": {read: func(n *syntax.Node) {
			if v, ok := l.path(n); ok {
				r.Driver, r.DriverPos = v, n.Pos
			}
		}},
	})
}

func (l *loader) setServer(to *string) func(*syntax.Node) {
	return func(n *syntax.Node) {
		v, ok := l.value(n, "https://HOST[:PORT]")
		if !ok {
			return
		}
		var err error
		if *to, err = register.ParseEndpoint(v); err != nil {
			l.errorf(n.Pos, "%s: %v", n.Keyword(), err)
		}
	}
}

// registerCommand reads NAME "COMMAND" [USER [GROUP]].
func (l *loader) registerCommand(n *syntax.Node) {
	r, words := &l.cfg.Raft.Register, n.Args()
	if len(words) == 0 || !validNodeID(words[0].Text) {
		l.errorf(n.Pos, `command: missing name; must be NAME "COMMAND", with a name of %s`, nodeIDAllowed)
		return
	}
	name := words[0].Text
	if i := slices.IndexFunc(r.written, func(c registerCommand) bool { return c.Name == name }); i >= 0 {
		l.errorf(n.Pos, "command %s: defined before, at %s; names must be unique", name, r.written[i].Pos)
	} else if h := l.driverCommand(n.Pos, "command "+name, words[1:]); h != nil {
		r.written = append(r.written, registerCommand{name, h})
	}
}

// resolveRegister applies the rules for scripts to the programs of the register block.
func (l *loader) resolveRegister() {
	r := &l.cfg.Raft.Register
	if len(r.written) > 0 {
		r.Commands = make(map[string]script.Command)
	}
	for _, c := range r.written {
		l.checkDriver(c.Hook)
		r.Commands[c.Name] = script.Command{Argv: c.Argv, User: c.User, Group: c.Group, Policy: l.cfg.Global.ScriptPolicy()}
	}
	if r.Driver != "" {
		// The driver starts without the check that a script gets, so a refusal must be an error.
		l.checkCommand(command{
			keyword: "driver", pos: r.DriverPos, argv: []string{r.Driver}, user: "root",
			refuse: func(format string, args ...any) { l.errorf(r.DriverPos, format, args...) },
		})
	}
}

var registerSettings = []setting[Register]{
	word("key", "Key", func(r Register) string { return r.Key }),
	word("known_hosts", "KnownHosts", func(r Register) string { return r.KnownHosts }),
	word("credentials", "Credentials", func(r Register) string { return r.Credentials }),
	word("ca", "CA", func(r Register) string { return r.CA }),
	word("endpoint", "Endpoint", func(r Register) string { return r.Endpoint }),
	word("metadata", "Metadata", func(r Register) string { return r.Metadata }),
	word("driver", "Driver", func(r Register) string { return r.Driver }),
}

func (s *shower) register(r Register) {
	if r.Pos == (Pos{}) {
		return
	}
	s.within("register", func() {
		showAll(s, registerSettings, r)
		for _, c := range r.written {
			// Arguments may hold a password, and a debug bundle has this text.
			program := Hook{Argv: c.Argv[:1], User: c.User, Group: c.Group}
			s.line("command "+c.Name+" "+program.text(), c.Pos.String()+"; arguments are not shown")
		}
	})
}

// changedArguments lists the changes that the shown text leaves out.
func (r Register) changedArguments(before Register) (lines []string) {
	for _, c := range r.written {
		if old, ok := before.Commands[c.Name]; ok && !slices.Equal(old.Argv[1:], c.Argv[1:]) {
			lines = append(lines, "raft register: the arguments of command "+c.Name+" changed")
		}
	}
	return lines
}
