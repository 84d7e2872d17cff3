package config

import (
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// trackProcess reads a vrrp_track_process block.
func (l *loader) trackProcess(n *syntax.Node) {
	name, ok := l.trackerName(trackProcess, "vrrp_track_process", n)
	if !ok {
		return
	}
	p := &Process{Pos: n.Pos, Name: name, Quorum: 1, QuorumMax: -1}
	seq, before := l.seq, len(l.diags)
	l.block = "vrrp_track_process " + name
	l.statements(ctxProcess, n.Block, p.keywords())
	if !l.written("process") {
		l.errorf(n.Pos, "vrrp_track_process %s: no process; a line process NAME is required", shorten(name))
	} else {
		l.matchProcess(p, l.cfg.Written[l.block+"/process"])
	}
	switch {
	case p.QuorumMax == 0 && !l.written("quorum"):
		p.Quorum = 0 // none must run
	case p.QuorumMax >= 0 && p.QuorumMax < p.Quorum:
		l.errorf(n.Pos, "vrrp_track_process %s: quorum_max %d is less than quorum %d, so no number of processes can match", shorten(name), p.QuorumMax, p.Quorum)
	}
	l.trackers[trackProcess][name] = &tracker{diags: l.since(before), pos: n.Pos, seq: seq, weight: p.Weight, reverse: p.Reverse}
	l.cfg.Processes = append(l.cfg.Processes, p)
}

func (p *Process) keywords() keywords {
	match := enum("param_match", &p.ParamMatch, MatchInitial, MatchPartial)
	if p.ParamMatch == MatchExact { // it has no word: arguments imply it, and so does param_match without any
		match.text = func() string { return string(MatchPartial) }
	}
	return keywords{
		{name: "process", read: p.readCommand, text: func() string {
			words := []string{strconv.Quote(p.Command)}
			for _, w := range p.Params {
				words = append(words, strconv.Quote(w))
			}
			return joinWords(words...)
		}},
		bareFlag("full_command", &p.FullCommand),
		match.shownIf(p.ParamMatch != MatchExact || len(p.Params) == 0),
		weight(&p.Weight, &p.Reverse, trackProcess.maxWeight()),
		number("quorum", &p.Quorum, 1, 65535),
		number("quorum_max", &p.QuorumMax, 0, 65535),
		{name: "delay", read: func(l *loader, n *syntax.Node) {
			p.ForkDelay, _ = l.seconds(n, "0", "3600")
			p.TerminateDelay = p.ForkDelay
		}},
		seconds("fork_delay", &p.ForkDelay, "0", "3600"),
		seconds("terminate_delay", &p.TerminateDelay, "0", "3600"),
	}
}

func (p *Process) readCommand(l *loader, n *syntax.Node) {
	if args := n.Args(); len(args) == 0 || args[0].Text == "" {
		l.errorf(n.Pos, "process: missing value; must be the name of a process, and its arguments if wanted")
	} else {
		p.Command, p.Params = args[0].Text, texts(args[1:])
	}
}

// matchProcess settles what is compared: with arguments, or param_match, it is the command
// line, and param_match without arguments means that there must be none.
func (l *loader) matchProcess(p *Process, at Pos) {
	switch {
	case len(p.Params) == 0 && p.ParamMatch != MatchAny, len(p.Params) > 0 && p.ParamMatch == MatchAny:
		p.ParamMatch = MatchExact
	}
	if p.ParamMatch != MatchAny {
		p.FullCommand = true
	}
	if !p.FullCommand && strings.Contains(p.Command, "/") {
		l.warnf(at, "process %s: a path is compared with the command line, as with full_command; keepalived would never find it without that keyword", shorten(p.Command))
		p.FullCommand = true
	}
	if name, rest, blank := strings.Cut(p.Command, " "); blank {
		l.warnf(at, "process %s: the quoted text is one name, as in keepalived; with arguments write process %s %s", shorten(p.Command), shorten(name), shorten(rest))
	}
}

// trackFile reads a track_file block at the top level.
func (l *loader) trackFile(n *syntax.Node) {
	name, ok := l.trackerName(trackFile, "track_file", n)
	if !ok {
		return
	}
	f := &File{Pos: n.Pos, Name: name, Weight: 1}
	seq := l.seq
	l.block = "track_file " + name
	l.statements(ctxFile, n.Block, f.keywords())
	if !l.written("file") {
		l.errorf(n.Pos, "track_file %s: no file; a line file PATH is required", shorten(name))
	}
	l.trackers[trackFile][name] = &tracker{pos: n.Pos, seq: seq, weight: f.Weight, reverse: f.Reverse}
	l.cfg.TrackedFiles = append(l.cfg.TrackedFiles, f)
}

func (f *File) keywords() keywords {
	return keywords{
		scalar("file", &f.Path, (*loader).path, strconv.Quote),
		weight(&f.Weight, &f.Reverse, trackFile.maxWeight()),
		keyword{name: "init_file", read: f.readInit, text: func() string { return joinWords(strconv.Itoa(f.InitValue), wordIf(f.Overwrite, "overwrite")) }}.shownIf(f.Init),
	}
}

// readInit reads init_file [VALUE] [overwrite].
func (f *File) readInit(l *loader, n *syntax.Node) {
	f.Init, f.InitValue, f.Overwrite, f.InitPos = true, 0, false, n.Pos
	args := n.Args()
	if len(args) > 0 && args[0].Text != "overwrite" {
		if v, ok := l.integerWord(n.Pos, "init_file", args[0].Text, -1<<31, 1<<31-1); ok {
			f.InitValue = v
		}
		args = args[1:]
	}
	if len(args) > 0 {
		if f.Overwrite = args[0].Text == "overwrite"; !f.Overwrite {
			l.errorf(n.Pos, "init_file: unknown word %s; only a whole number and overwrite may follow", quoteUnknown(args[0].Text))
		} else if len(args) > 1 {
			l.noMore(n, len(n.Args())-len(args)+1)
		}
	}
}
