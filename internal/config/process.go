package config

import (
	"strings"

	"github.com/raftvip/raftvip/internal/config/syntax"
)

// trackProcess reads a vrrp_track_process block.
func (l *loader) trackProcess(n *syntax.Node) {
	name, ok := l.name(n)
	if !ok {
		return
	}
	if first, ok := l.trackers[trackProcess][name]; ok {
		l.warnf(n.Pos, "vrrp_track_process %s: defined before, at %s; the first counts, as in keepalived, and this one is skipped", shorten(name), first.pos)
		return
	}
	p := &Process{Pos: n.Pos, Name: name, Quorum: 1, QuorumMax: -1}
	seq, quorumWritten := l.seq, false
	var command *syntax.Node
	before := len(l.diags)
	l.block = "vrrp_track_process " + name
	l.statements(ctxProcess, n.Block, map[string]statement{
		"process": {read: func(n *syntax.Node) {
			command = n
			if args := n.Args(); len(args) == 0 || args[0].Text == "" {
				l.errorf(n.Pos, "process: missing value; must be the name of a process, and its arguments if wanted")
				return
			}
			p.Command, p.Params = n.Args()[0].Text, nil
			for _, w := range n.Args()[1:] {
				p.Params = append(p.Params, w.Text)
			}
		}},
		"param_match": {read: func(n *syntax.Node) {
			switch v, ok := l.value(n, "initial or partial"); {
			case !ok:
			case v == string(MatchInitial), v == string(MatchPartial):
				p.ParamMatch = ParamMatch(v)
			default:
				l.errorf(n.Pos, "param_match %s: must be initial or partial", shorten(v))
			}
		}},
		"full_command": {read: l.setBareFlag(&p.FullCommand)},
		"weight":       {read: l.setWeight(&p.Weight, &p.Reverse, trackProcess.maxWeight())},
		"quorum": {read: func(n *syntax.Node) {
			if v, ok := l.integer(n, 1, 65535); ok {
				p.Quorum, quorumWritten = v, true
			}
		}},
		"quorum_max": {read: func(n *syntax.Node) {
			if v, ok := l.integer(n, 0, 65535); ok {
				p.QuorumMax = v
			}
		}},
		"delay": {read: func(n *syntax.Node) {
			l.setSeconds(&p.ForkDelay, "0", "3600")(n)
			p.TerminateDelay = p.ForkDelay
		}},
		"fork_delay":      {read: l.setSeconds(&p.ForkDelay, "0", "3600")},
		"terminate_delay": {read: l.setSeconds(&p.TerminateDelay, "0", "3600")},
	})
	if command == nil {
		l.errorf(n.Pos, "vrrp_track_process %s: no process; a line process NAME is required", shorten(name))
	} else {
		l.matchProcess(p, command.Pos)
	}
	switch {
	case p.QuorumMax == 0 && !quorumWritten:
		p.Quorum = 0 // none must run
	case p.QuorumMax >= 0 && p.QuorumMax < p.Quorum:
		l.errorf(n.Pos, "vrrp_track_process %s: quorum_max %d is less than quorum %d, so no number of processes can match", shorten(name), p.QuorumMax, p.Quorum)
	}
	l.trackers[trackProcess][name] = &tracker{diags: l.since(before), pos: n.Pos, seq: seq, weight: p.Weight, reverse: p.Reverse}
	l.cfg.Processes = append(l.cfg.Processes, p)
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
