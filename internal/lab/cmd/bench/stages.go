package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/lab/trial"
	"github.com/raftvip/raftvip/internal/testutil/netlab"
)

// This file shows where the gap of a killed service passes. The machines of a lab share one clock.

const killLine = "Sent signal SIGKILL to main process"

// killStages follow the kill in this order. Each has a line in a journal.
var killStages = [...]struct{ title, line string }{
	{"systemd sees the exit", "haproxy.service: Main process exited"},
	{"the daemon hears of it", "msg_id=RV0256"},
	{"the peer has the address", "msg_id=RV0181"},
}

// stageTimes has the times since the kill, by stage and trial.
type stageTimes [len(killStages)][]time.Duration

func readStages(ctx context.Context, machines []*netlab.Machine) (stageTimes, error) {
	var journals strings.Builder
	for _, m := range machines {
		journal, err := m.Must(ctx, "journalctl --quiet --output short-unix --unit haproxy --unit raftvip")
		if err != nil {
			return stageTimes{}, err
		}
		journals.WriteString(journal)
	}
	return parseStages(journals.String()), nil
}

// parseStages takes the first line of each stage after each kill.
func parseStages(journals string) (times stageTimes) {
	var killedAt time.Duration
	var seen [len(killStages)]bool
	for _, line := range slices.Sorted(strings.Lines(journals)) {
		seconds, _, _ := strings.Cut(line, " ")
		at, err := time.ParseDuration(seconds + "s")
		if err != nil {
			continue // the rest of a message with several lines
		}
		if strings.Contains(line, killLine) {
			killedAt = at
			clear(seen[:])
		}
		for i, stage := range killStages {
			if awaited := killedAt != 0 && !seen[i]; awaited && strings.Contains(line, stage.line) {
				times[i], seen[i] = append(times[i], at-killedAt), true
			}
		}
	}
	return times
}

func (events serviceResults) writeStages(w io.Writer) {
	for _, e := range events {
		if len(e.Stages[0]) == 0 {
			continue
		}
		t := table("HAProxy is killed, and", "after")
		for i, stage := range killStages {
			t.add(stage.title, fmt.Sprintf("%s (n %d)", pair(trial.Summarize(e.Stages[i])), len(e.Stages[i])))
		}
		t.write(w)
	}
}
