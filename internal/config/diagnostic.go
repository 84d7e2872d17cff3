package config

import (
	"fmt"
	"slices"
	"strings"
)

// String returns "error", "warning" or "note".
func (s Severity) String() string {
	switch s {
	case SeverityWarning:
		return "warning"
	case SeverityNote:
		return "note"
	}
	return "error"
}

// String returns "file:line: message", with the severity before the message unless it is an error.
func (d Diagnostic) String() string {
	if d.Severity != SeverityError {
		return fmt.Sprintf("%s: %s: %s", d.Pos, d.Severity, d.Message)
	}
	return fmt.Sprintf("%s: %s", d.Pos, d.Message)
}

// HasErrors reports whether a diagnostic prevents loading.
func HasErrors(diags []Diagnostic) bool {
	return slices.ContainsFunc(diags, func(d Diagnostic) bool { return d.Severity == SeverityError })
}

// sortDiagnostics sorts by position, with files in the order they were read.
func sortDiagnostics(diags []Diagnostic, files []string) {
	order := make(map[string]int, len(files))
	for i, f := range files {
		order[f] = i
	}
	slices.SortStableFunc(diags, func(a, b Diagnostic) int {
		if a.Pos.File != b.Pos.File {
			return order[a.Pos.File] - order[b.Pos.File]
		}
		return a.Pos.Line - b.Pos.Line
	})
}

func (l *loader) errorf(pos Pos, format string, args ...any) {
	l.diags = append(l.diags, Diagnostic{Pos: pos, Message: fmt.Sprintf(format, args...)})
}

// absentf reports what the machine lacks for the file. failed names the instances that
// the node cannot own without it.
func (l *loader) absentf(pos Pos, failed func() []string, format string, args ...any) {
	l.absent = append(l.absent, absence{Diagnostic{Pos: pos, Message: fmt.Sprintf(format, args...)}, failed})
}

// An absence is an Absence whose dependent instances are determined later.
type absence struct {
	Diagnostic
	failed func() []string
}

// judgeAbsent decides whether items that the machine lacks are errors. A witness needs none of
// them, and a daemon continues without them, in fault.
func (l *loader) judgeAbsent() {
	for _, a := range l.absent {
		switch {
		case l.opt.Witness || l.cfg.Raft.Witness:
		case !l.opt.MayCome:
			l.diags = append(l.diags, a.Diagnostic)
		default:
			l.cfg.Absent = append(l.cfg.Absent, Absence{a.Diagnostic, a.failed()})
		}
	}
}

// String reports what is missing, where the file names it, and the consequence.
func (a Absence) String() string {
	if len(a.Instances) > 0 {
		return a.Diagnostic.String() + "; until then this node does not own " + strings.Join(a.Instances, ", ")
	}
	return a.Diagnostic.String() + "; the rest of the file is in effect"
}

// needing returns the instances that track a script without a weight, and so are in fault while it
// fails. An empty name matches every script.
func (l *loader) needing(script string) (names []string) {
	for _, in := range l.instances {
		if slices.ContainsFunc(in.TrackScripts, func(t TrackRef) bool { return t.Weight == 0 && (script == "" || t.Name == script) }) {
			names = append(names, in.Name)
		}
	}
	return names
}

func (l *loader) warnf(pos Pos, format string, args ...any) {
	l.diags = append(l.diags, Diagnostic{Pos: pos, Severity: SeverityWarning, Message: fmt.Sprintf(format, args...)})
}

// brokenWithin reports whether a block has an error. A setting of such a block may look missing
// only because of that error.
func (l *loader) brokenWithin(from, to Pos) bool {
	return slices.ContainsFunc(l.diags, func(d Diagnostic) bool {
		return d.Severity == SeverityError && d.Pos.File == from.File && from.Line <= d.Pos.Line && d.Pos.Line <= to.Line
	})
}

// distinct removes duplicate diagnostics for the same line, and repeated notes anywhere.
func distinct(diags []Diagnostic) []Diagnostic {
	seen := make(map[Diagnostic]bool, len(diags))
	return slices.DeleteFunc(diags, func(d Diagnostic) bool {
		if d.Severity == SeverityNote {
			d.Pos = Pos{}
		}
		again := seen[d]
		seen[d] = true
		return again
	})
}

// Diagnostics are kept in proportion: a line that needs no action is no warning, and a slip that
// cannot change what raftvip does is no error.

// SeverityNote marks a remark that needs no action. It is shown only on request.
const SeverityNote = SeverityWarning + 1

func (l *loader) notef(pos Pos, format string, args ...any) {
	l.diags = append(l.diags, Diagnostic{Pos: pos, Severity: SeverityNote, Message: fmt.Sprintf(format, args...)})
}

// harmless lists the reasons of noEffectTable that need no warning at each load. The settings of LVS
// are among them, because virtual_server has its own. migrate names the few lines that a site can miss.
var harmless = []string{onlyVRRP, noVRRPGarp, noFirewall, noLVS, noTuning, alwaysChecked, separately, linkState, alwaysSo, firstRun,
	ownSockets, otherRouters, newChecksum, lateMaster}

// inert reports whether a keyword of known cannot change who owns an address.
func inert(keyword string, known keywords) bool {
	return known[known.index(keyword)].cosmetic || keyword == "advert_int" && !known.has("version") ||
		slices.Contains([]string{"promote_secondaries", "no_virtual_ipaddress", "sync_group_tracking_weight"}, keyword)
}

// A diagnosticRange is the part of loader.diags that one statement has added.
type diagnosticRange struct{ from, to int }

// since returns the diagnostics that were added after the first n.
func (l *loader) since(n int) diagnosticRange { return diagnosticRange{n, len(l.diags)} }

// excuse turns the errors of a statement without effect into warnings, and reports whether there
// were any.
func (l *loader) excuse(r diagnosticRange) (broken bool) {
	for i := r.from; i < r.to; i++ {
		if d := &l.diags[i]; d.Severity == SeverityError {
			d.Severity, broken = SeverityWarning, true
		}
	}
	return broken
}

// dropBrokenUnused removes the scripts and processes that have errors and that no instance tracks.
func (l *loader) dropBrokenUnused() {
	broken := func(block trackBlock, name string) bool {
		t := l.trackers[block][name]
		return !t.used && l.excuse(t.diags)
	}
	l.cfg.Scripts = slices.DeleteFunc(l.cfg.Scripts, func(s *Script) bool { return broken(trackScript, s.Name) })
	l.cfg.Processes = slices.DeleteFunc(l.cfg.Processes, func(p *Process) bool { return broken(trackProcess, p.Name) })
}
