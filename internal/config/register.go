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
	l.inner(ctxRegister, "register", n, l.cfg.Raft.Register.keywords())
}

func (r *Register) keywords() keywords {
	return keywords{
		absolutePath("key", &r.Key),
		absolutePath("known_hosts", &r.KnownHosts),
		absolutePath("credentials", &r.Credentials),
		absolutePath("ca", &r.CA),
		scalar("endpoint", &r.Endpoint, (*loader).registerServer, verbatim),
		scalar("metadata", &r.Metadata, (*loader).registerServer, verbatim),
		absolutePath("driver", &r.Driver).at(&r.DriverPos),
		{name: "command", many: true, command: true, read: (*loader).registerCommand, show: func(s *shower) {
			for _, c := range r.written {
				// Arguments may hold a password, and a debug bundle has this text.
				program := Hook{Argv: c.Argv[:1], User: c.User, Group: c.Group}
				s.line("command", c.Name+" "+program.text(), c.Pos.String()+"; arguments are not shown")
			}
		}},
	}
}

func (l *loader) registerServer(n *syntax.Node) (string, bool) {
	v, ok := l.value(n, "https://HOST[:PORT]")
	server, err := register.ParseEndpoint(v)
	if ok && err != nil {
		l.errorf(n.Pos, "%s: %v", n.Keyword(), err)
	}
	return server, ok && err == nil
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
		r.Commands[c.Name] = script.Command{Argv: c.Argv, User: c.User, Group: c.Group, Policy: l.cfg.Global.DriverPolicy()}
	}
	if r.Driver != "" {
		// The driver starts without the check that a script gets, so a refusal must be an error.
		l.checkCommand(command{
			keyword: "driver", pos: r.DriverPos, argv: []string{r.Driver}, user: "root",
			refuse: func(format string, args ...any) { l.errorf(r.DriverPos, format, args...) },
		})
	}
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
