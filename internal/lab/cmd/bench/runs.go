package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
)

// This file writes the manual's table of runs, which says where each figure comes from.

// The row of the last whole run says allSections, and otherSections once a later run has renewed some of them.
const (
	allSections   = "all"
	otherSections = "all others"
)

// renewedRuns returns the table with this run. An older run loses the sections that this run renews, and its row with the last of them.
func (r *report) renewedRuns(old string) *grid {
	t := table("Sections", "Build", "Date", "Machine and programs", "Flags", "Took", "Load at the start", "Remarks")
	if r.isManual() {
		t.add(r.runRow(allSections)...)
		return t
	}
	t.add(r.runRow(strings.Join(slices.DeleteFunc(slices.Clone(publishedAlone), func(s string) bool { return !r.renews(s) }), ", "))...)
	rows := parseTable(old).rows
	for _, row := range rows[min(1, len(rows)):] { // the first row is the heading
		if row[0] == allSections {
			row[0] = otherSections
		}
		if kept := slices.DeleteFunc(strings.Split(row[0], ", "), r.renews); len(kept) > 0 {
			row[0] = strings.Join(kept, ", ")
			t.add(row...)
		}
	}
	return t
}

func (r *report) runRow(sections string) []string {
	e := r.Env
	return []string{
		sections, e.Commit, e.Started.UTC().Format(time.DateOnly), fmt.Sprintf("Linux %s, %d processors, %s, %s", e.Kernel, e.CPUs, e.Go, e.Keepalived),
		"`" + strings.Join(publishedFlags(r.Flags), " ") + "`", short(r.Took), fmt.Sprintf("%.1f", e.Load), strings.Join(r.remarks(), "; "),
	}
}

// publishedFlags omits the flags whose columns and files the reader cannot see, and -sections, which has a column of its own.
func publishedFlags(all []string) (shown []string) {
	for i := 0; i < len(all); i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(all[i], "-"), "=")
		switch {
		case !slices.Contains([]string{"older", "out", "sections"}, name):
			shown = append(shown, all[i])
		case !hasValue:
			i++
		}
	}
	return shown
}

func (r *report) remarks() (all []string) {
	if overlap, judged := r.overlap(); r.isManual() || overlap > 0 {
		all = append(all, fmt.Sprintf("two raftvip nodes answered at once for %s ms in %d trials", trial.Millis(overlap), judged))
	}
	if !r.Complete {
		all = append(all, "the run was interrupted")
	}
	if len(r.Errors) > 0 {
		all = append(all, fmt.Sprintf("%d of its steps failed", len(r.Errors)))
	}
	return all
}
