package config

import (
	"fmt"
	"slices"
)

// This file keeps diagnostics in proportion: a line that needs no action is no warning, and a slip
// that cannot change what raftvip does is no error.

// SeverityNote marks a remark that needs no action. It is shown only on request.
const SeverityNote = SeverityWarning + 1

func (l *loader) notef(pos Pos, format string, args ...any) {
	l.diags = append(l.diags, Diagnostic{Pos: pos, Severity: SeverityNote, Message: fmt.Sprintf(format, args...)})
}

// harmless lists the reasons of noEffectTable by which the user loses no function. The settings
// of LVS are among them, because virtual_server has its own warning.
var harmless = []string{onlyVRRP, noVRRPGarp, noFirewall, noLVS, noTuning, alwaysChecked, separately, linkState, alwaysSo, firstRun}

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
