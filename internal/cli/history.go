package cli

import (
	"cmp"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

func historyCommand(g *globals) *cobra.Command {
	var filter historyFilter
	var since string
	c := &cobra.Command{
		Use:   "history",
		Short: "Show which node owned the addresses, when and why",
		Args:  cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if filter.last < 0 {
				return usageError{fmt.Errorf("--last %d: must not be negative; 0 shows all", filter.last)}
			}
			if cmd.Flags().Changed("since") {
				if filter.since, err = display.ParseSince(since, time.Now()); err != nil {
					return usageError{fmt.Errorf("--since %w", err)}
				}
			}
			var moves []api.Move
			if err := ask(cmd, g, api.PathHistory, struct{}{}, &moves); err != nil {
				return err
			}
			// A misspelt group must not look like one that has never moved.
			if filter.group != "" && !slices.ContainsFunc(moves, func(m api.Move) bool { return m.Group == filter.group }) {
				if _, err := askStatus(cmd, g, filter.group); err != nil {
					return err
				}
			}
			if g.json {
				return printJSON(cmd.OutOrStdout(), filter.apply(moves))
			}
			several := slices.ContainsFunc(moves, func(m api.Move) bool { return m.Group != moves[0].Group })
			printHistory(cmd.OutOrStdout(), filter.apply(moves), several)
			return nil
		},
	}
	g.jsonFlag(c)
	c.Flags().IntVarP(&filter.last, "last", "n", 0, "show only the last `N` entries (default all)")
	c.Flags().StringVar(&since, "since", "", "show only entries since `TIME`: an age (90m, 7d), a local time (2026-03-01, \"2026-03-01 14:05\"), or RFC 3339")
	groupFlag(c, &filter.group)
	return c
}

// A historyFilter selects moves. Its zero value selects all.
type historyFilter struct {
	group string
	since time.Time
	last  int // of those that group and since leave
}

// apply never returns nil, which JSON would print as null.
func (f historyFilter) apply(moves []api.Move) []api.Move {
	out := []api.Move{}
	for _, m := range moves {
		if (f.group == "" || m.Group == f.group) && !m.At.Before(f.since) {
			out = append(out, m)
		}
	}
	if f.last > 0 && len(out) > f.last {
		return out[len(out)-f.last:]
	}
	return out
}

// printHistory leaves out the terms and the sequence numbers, which are not in the order of time: each
// group has its own, and a quorum loss is recorded after it has ended.
func printHistory(w io.Writer, moves []api.Move, withGroup bool) {
	head := "WHEN\tOWNER\tGAP\tWHY"
	if withGroup {
		head = "GROUP\t" + head
	}
	var rows, details [][]string
	for _, m := range moves {
		why, more := splitReason(m.Reason)
		details = append(details, more)
		row := []string{
			display.TimeMillis(m.At), ownerChange(m), gapText(m) + delayText(m), why,
		}
		if withGroup {
			row = append([]string{m.Group}, row...)
		}
		rows = append(rows, row)
	}
	var text strings.Builder
	table(&text, head, rows)
	for i, line := range slices.Collect(strings.Lines(text.String())) {
		fmt.Fprint(w, line)
		if i > 0 {
			printLines(w, "    ", details[i-1])
		}
	}
}

// whyWidth keeps a row with short names within historyWidth.
const whyWidth, historyWidth = 56, 116

// splitReason returns the part of a reason that stands in its row, and the lines below that.
func splitReason(reason string) (why string, lines []string) {
	clauses := strings.Split(display.Line(cause.Plain(reason)), "; ")
	// What happened to a service is added late, but says most.
	if i := slices.Index(clauses, cause.Parse(reason).Fate); i > 0 {
		clauses = slices.Concat(clauses[i:i+1], clauses[:i], clauses[i+1:])
	}
	why, rest := cutClause(clauses[0], whyWidth)
	for _, clause := range slices.Concat(rest, clauses[1:]) {
		if last := len(lines) - 1; last >= 0 && len(lines[last]+"; "+clause) <= historyWidth {
			lines[last] += "; " + clause
		} else {
			lines = append(lines, wrapClause(clause)...)
		}
	}
	return why, lines
}

// wrapClause breaks a clause into the lines below a row.
func wrapClause(clause string) []string {
	first, rest := cutClause(clause, historyWidth)
	if rest == nil {
		return wrapRow(first, historyWidth) // it may be one long word
	}
	return append([]string{first}, wrapClause(rest[0])...)
}

// shortestRest keeps a name or a time zone from standing alone on a line.
const shortestRest = 16

// cutClause breaks a clause that is wider than its column, at a pause in the sentence if it has one.
func cutClause(clause string, width int) (first string, rest []string) {
	if len(clause) <= width {
		return clause, nil
	}
	fits := clause[:min(width, len(clause)-shortestRest)]
	at := max(strings.LastIndex(fits, " ("), strings.LastIndex(fits, ", ")+1, strings.LastIndex(fits, ": ")+1)
	if at < width/2 {
		at = strings.LastIndex(fits, " ")
	}
	if at <= 0 {
		return clause, nil
	}
	return clause[:at], []string{clause[at+1:]}
}

// ownerChange shows who owned before and after an entry. A quorum loss or a recovery names no new owner.
func ownerChange(m api.Move) string {
	switch {
	case m.Outage, m.Overlap, m.Restart:
		return m.From
	case m.Loss && !m.VRRP:
		return "-"
	case m.From == "", m.From == m.To:
		return cmp.Or(m.To, "nobody")
	}
	return m.From + " -> " + cmp.Or(m.To, "nobody")
}

// gapText is how long clients were without an answer, from the least to the most that
// it can have been.
func gapText(m api.Move) string {
	most, least := seconds(m.Gap), seconds(m.GapLeast)
	switch {
	case m.Outage:
		return "about " + seconds(math.Round(10*m.GapLeast)/10)
	case m.To == "" || m.From == "" && m.Gap == 0:
		return "-"
	case m.Gap == 0:
		return "unknown"
	case m.GapLeast == 0:
		return "up to " + most
	case most == least:
		return most
	}
	return least + " to " + most
}

// delayText is a bound, because raftvip does not know whether clients waited in the time beside the gap. The reason has its parts.
func delayText(m api.Move) string {
	if sum := m.Failing + max(m.Hooks, m.Delivery); sum > 0 {
		return " (+ up to " + seconds(sum) + ")"
	}
	return ""
}
