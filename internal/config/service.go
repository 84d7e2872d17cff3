package config

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config/syntax"
)

// ParseService returns the name of a systemd service without its optional suffix.
func ParseService(unit string) (string, error) {
	name := strings.TrimSuffix(unit, ".service")
	return name, state.CheckService(name)
}

// serviceKeyword declares track_service, and shows the resolved lines of in.
func (lines trackLines) serviceKeyword(in *Instance) keyword {
	return lineList(string(trackService), in.TrackServices, func(l *loader, n *syntax.Node) {
		l.noMore(n, 0)
		for _, node := range n.Block {
			switch name, err := ParseService(node.Keyword()); {
			case err != nil:
				l.errorf(node.Pos, "track_service: %v", err)
			case node.HasBlock || len(node.Args()) > 0:
				l.errorf(node.Pos, "track_service: write one name per line; there is no weight, because a node whose service is down always ranks last")
			case findLine(lines[trackService], name) == nil:
				lines[trackService] = append(lines[trackService], trackLine{TrackRef: TrackRef{Pos: node.Pos, Name: name}})
			}
		}
	}, func(r TrackRef) (string, Pos) { return r.Name, r.Pos })
}

func (l *loader) resolveServices(in *instanceBlock) {
	for _, line := range in.tracked[trackService] {
		in.TrackServices = append(in.TrackServices, line.TrackRef)
		starts := func(h *Hook) bool {
			return h != nil && slices.ContainsFunc(h.Argv, func(word string) bool { return strings.TrimSuffix(word, ".service") == line.Name })
		}
		switch {
		case !in.Shared():
			l.warnf(line.Pos, "track_service: has no effect with vrrp only; use vrrp_track_process")
		case l.opt.HasSystemd != nil && !l.opt.HasSystemd():
			l.absentf(line.Pos, func() []string { return nil }, "track_service %s: this machine does not run systemd; use vrrp_track_process, or a vrrp_script with raftvip check-url", line.Name)
		case starts(in.Hooks.Master):
			l.warnf(line.Pos, "track_service %s: notify_master names this service; if it runs only on the owner, it is always down on the standby, and its crash moves nothing", line.Name)
		}
	}
}

// suggestService points from a script that only asks whether a program runs to track_service.
func (l *loader) suggestService(s *Script) {
	if len(s.Argv) < 2 || l.opt.HasSystemd == nil || !l.opt.HasSystemd() {
		return
	}
	switch program, args := filepath.Base(s.Argv[0]), s.Argv[1:]; {
	case program == "pgrep", program == "pidof", program == "killall" && slices.Contains(args, "-0"), program == "systemctl" && slices.Contains(args, "is-active"):
		l.notef(s.Pos, "vrrp_script %s: if it checks a systemd service, track_service notices a crash at once and moves the address before a stop", shorten(s.Name))
	}
}
