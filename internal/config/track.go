package config

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config/syntax"
)

// A trackBlock is the keyword of a block that names trackers.
type trackBlock string

const (
	trackScript    trackBlock = "track_script"
	trackProcess   trackBlock = "track_process"
	trackFile      trackBlock = "track_file"
	trackInterface trackBlock = "track_interface"
	trackService   trackBlock = "track_service"
)

var trackBlocks = []trackBlock{trackScript, trackProcess, trackFile, trackInterface, trackService}

// trackedBlocks are the blocks that define what the others name.
var trackedBlocks = map[trackBlock]string{trackScript: "vrrp_script", trackProcess: "vrrp_track_process", trackFile: "track_file at the top level"}

// maxWeight is the greatest weight that keepalived takes as it is written.
func (b trackBlock) maxWeight() int {
	if b == trackProcess || b == trackFile {
		return 254
	}
	return 253
}

// A tracker is what a line of a trackBlock can name.
type tracker struct {
	diags   diagnosticRange
	pos     Pos
	seq     int // its place in the order of statements
	weight  int
	reverse bool
	used    bool
}

// trackLine is a line of a trackBlock before the
// tracker's own weight is known.
type trackLine struct {
	TrackRef
	seq int
	// weight and reverse say whether the line has its own.
	weight, reverse bool
}

// trackLines are the lines of the trackBlocks of an instance or a sync group.
type trackLines map[trackBlock][]trackLine

// keywords declares the trackBlocks, and shows the resolved lines of in.
func (lines trackLines) keywords(in *Instance) (ks keywords) {
	for i, refs := range [][]TrackRef{in.TrackScripts, in.TrackProcesses, in.TrackFiles, in.TrackInterfaces} {
		block := trackBlocks[i]
		ks = append(ks, lineList(string(block), refs, func(l *loader, n *syntax.Node) { lines[block] = l.track(n, lines[block]) },
			func(r TrackRef) (string, Pos) { return r.Name + " weight " + weightText(r.Weight, r.Reverse), r.Pos }))
	}
	return append(ks, lines.serviceKeyword(in))
}

func weightText(weight int, reverse bool) string {
	return joinWords(strconv.Itoa(weight), wordIf(reverse, "reverse"))
}

// track reads a trackBlock: lines of
// NAME [weight N] [reverse|noreverse].
func (l *loader) track(n *syntax.Node, lines []trackLine) []trackLine {
	block := trackBlock(n.Keyword())
	l.noMore(n, 0)
	for _, node := range n.Block {
		l.seq++
		if node.HasBlock {
			l.errorf(node.Pos, "%s: no block in braces is allowed here; write one name per line", block)
			continue
		}
		line := trackLine{TrackRef: TrackRef{Pos: node.Pos, Name: node.Keyword()}, seq: l.seq}
		if block == trackInterface && !l.interfaceName(node.Pos, n.Keyword(), line.Name) {
			continue
		}
		if first := findLine(lines, line.Name); first != nil {
			l.warnf(node.Pos, "%s: %s is already tracked at %s; this line is ignored", block, shorten(line.Name), first.Pos)
			continue
		}
		if l.trackOptions(block, node, &line) {
			lines = append(lines, line)
		}
	}
	return lines
}

func (l *loader) trackOptions(block trackBlock, node *syntax.Node, line *trackLine) bool {
	words := node.Args()
	ok := true
	for i := 0; i < len(words); i++ {
		switch word := words[i].Text; word {
		case "weight":
			if i+1 == len(words) {
				l.errorf(node.Pos, "%s: weight: missing value; must be %s", block, wholeNumber(-block.maxWeight(), block.maxWeight()))
				return false
			}
			i++
			var good bool
			if line.Weight, good = l.integerWord(node.Pos, string(block)+": weight", words[i].Text, -254, 254); max(line.Weight, -line.Weight) > block.maxWeight() {
				line.Weight -= line.Weight / 254
				l.warnf(node.Pos, "%s: weight %s: taken as %d, as in keepalived", block, words[i].Text, line.Weight)
			}
			line.weight, ok = true, ok && good
		case "reverse", "noreverse":
			line.Reverse, line.reverse = word == "reverse", true
		default:
			l.errorf(node.Pos, "%s: unknown word %s; one name per line, followed by weight N, reverse or noreverse", block, quoteUnknown(word))
			ok = false
		}
	}
	return ok
}

// weight declares the weight of a tracker, and reverse after it.
func weight(to *int, reverse *bool, limit int) keyword {
	return keyword{name: "weight", text: func() string { return weightText(*to, *reverse) }, read: func(l *loader, n *syntax.Node) {
		args := n.Args()
		if len(args) == 0 {
			l.errorf(n.Pos, "weight: missing value; must be %s, and reverse if wanted", wholeNumber(-limit, limit))
			return
		}
		if v, ok := l.integerWord(n.Pos, "weight", args[0].Text, -limit, limit); ok {
			*to = v
		}
		if len(args) > 1 {
			if *reverse = args[1].Text == "reverse"; !*reverse && args[1].Text != "noreverse" {
				l.errorf(n.Pos, "weight: unknown word %s; only reverse or noreverse may follow the number", quoteUnknown(args[1].Text))
			}
			l.noMore(n, 2)
		}
	}}
}

func findLine(lines []trackLine, name string) *trackLine {
	for i := range lines {
		if lines[i].Name == name {
			return &lines[i]
		}
	}
	return nil
}

// trackerName reads the name of a block that defines a tracker. ok is false if the block is skipped.
func (l *loader) trackerName(block trackBlock, keyword string, n *syntax.Node) (name string, ok bool) {
	name, ok = l.name(n)
	if first := l.trackers[block][name]; ok && first != nil {
		l.warnf(n.Pos, "%s %s: defined before, at %s; the first counts, as in keepalived, and this one is skipped", keyword, shorten(name), first.pos)
		return name, false
	}
	return name, ok
}

// otherUnitTypes are the suffixes of the units that are no services (systemd.unit(5)).
var otherUnitTypes = []string{".socket", ".target", ".timer", ".path", ".mount", ".automount", ".swap", ".device", ".slice", ".scope"}

// ParseService returns the name of a systemd service without its optional suffix.
func ParseService(unit string) (string, error) {
	if kind := filepath.Ext(unit); slices.Contains(otherUnitTypes, kind) {
		return "", fmt.Errorf("unit %.80q: is a %s unit; must be a service, such as the one that this unit starts", unit, kind[1:])
	}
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
	if len(in.KnockPorts) > 0 && !in.Shared() {
		l.warnf(l.pos(in, "knock_ports"), "knock_ports: has no effect with vrrp only")
	}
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

// interfaceDelays reads interface_up_down_delays: lines of INTERFACE DOWN [UP].
func (l *loader) interfaceDelays(n *syntax.Node) {
	l.noMore(n, 0)
	for _, line := range n.Block {
		name, args := line.Keyword(), line.Args()
		if line.HasBlock || len(args) == 0 {
			l.errorf(line.Pos, "interface_up_down_delays: %s: must be INTERFACE DOWN_SECONDS [UP_SECONDS]", shorten(name))
			continue
		}
		if !l.interfaceName(line.Pos, n.Keyword(), name) {
			continue
		}
		l.noMore(line, 2)
		d := InterfaceDelay{Pos: line.Pos, Name: name}
		ok := l.secondsWord(line.Pos, n.Keyword()+": "+shorten(name), args[0].Text, "0", "255", &d.Down)
		if len(args) > 1 {
			ok = l.secondsWord(line.Pos, n.Keyword()+": "+shorten(name), args[1].Text, "0", "255", &d.Up) && ok
		}
		if !ok {
			continue
		}
		if i := slices.IndexFunc(l.cfg.InterfaceDelays, func(other InterfaceDelay) bool { return other.Name == name }); i >= 0 {
			l.warnf(line.Pos, "interface_up_down_delays: %s is also at %s; the last one counts, as in keepalived", shorten(name), l.cfg.InterfaceDelays[i].Pos)
			l.cfg.InterfaceDelays = slices.Delete(l.cfg.InterfaceDelays, i, i+1)
		}
		l.cfg.InterfaceDelays = append(l.cfg.InterfaceDelays, d)
	}
}

// checkDelays finds delays of interfaces on which nothing depends.
func (l *loader) checkDelays() {
	for _, d := range l.cfg.InterfaceDelays {
		if !slices.ContainsFunc(l.cfg.Instances, func(in *Instance) bool {
			return in.Interface == d.Name && !in.DontTrackPrimary || slices.ContainsFunc(in.TrackInterfaces, func(r TrackRef) bool { return r.Name == d.Name })
		}) {
			l.warnf(d.Pos, "interface_up_down_delays: no vrrp_instance depends on %s; the line has no effect", shorten(d.Name))
		}
	}
}
