// Package logid gives each log message an ID that stays the same when its wording changes, so that
// alerts and runbooks need not match sentences.
//
// The IDs are in messages.txt rather than at the calls, which keeps plain log/slog in all other
// packages. A test compares that file with the calls in the source. After adding a message run
// "go generate"; after rewording one change its line first; after removing one leave its ID alone
// on the line, so that it is never given out again.
package logid

//go:generate go test -run TestCatalog -update

import (
	"context"
	_ "embed"
	"log/slog"
	"slices"
	"strings"
)

// Key is the attribute that holds the ID.
const Key = "msg_id"

// wildcard stands for any text in a message.
const wildcard = "*"

//go:embed messages.txt
var messages string

// A Message is a line "ID LEVELS TEXT" of messages.txt. Commas separate its levels. A retired ID
// has no levels and no text.
type Message struct{ ID, Levels, Text string }

// Messages returns all lines of messages.txt.
func Messages() (entries []Message) {
	for line := range strings.Lines(messages) {
		id, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		levels, text, _ := strings.Cut(rest, " ")
		entries = append(entries, Message{id, levels, text})
	}
	return entries
}

// A catalog finds the ID of a message.
type catalog struct {
	exact    map[string]string
	patterns []Message // the longest first, since it says most
}

func newCatalog(entries []Message) *catalog {
	c := &catalog{exact: make(map[string]string)}
	for _, e := range entries {
		if strings.Contains(e.Text, wildcard) {
			c.patterns = append(c.patterns, e)
		} else if e.Text != "" {
			c.exact[e.Text] = e.ID
		}
	}
	slices.SortStableFunc(c.patterns, func(a, b Message) int { return len(b.Text) - len(a.Text) })
	return c
}

// idOf returns "" for a message that is not listed.
func (c *catalog) idOf(message string) string {
	if id, ok := c.exact[message]; ok {
		return id
	}
	for _, e := range c.patterns {
		if matches(e.Text, message) {
			return e.ID
		}
	}
	return ""
}

// matches reports whether a pattern with at least one wildcard describes the whole message.
func matches(pattern, message string) bool {
	part, pattern, _ := strings.Cut(pattern, wildcard)
	message, ok := strings.CutPrefix(message, part)
	for ok && strings.Contains(pattern, wildcard) {
		part, pattern, _ = strings.Cut(pattern, wildcard)
		_, message, ok = strings.Cut(message, part)
	}
	return ok && strings.HasSuffix(message, pattern)
}

// Handler returns a handler that adds the ID to each record of level info and above, and passes
// the record on. What libraries log has no ID.
func Handler(next slog.Handler) slog.Handler { return handler{next, newCatalog(Messages())} }

type handler struct {
	slog.Handler
	catalog *catalog
}

// Handle implements slog.Handler.
func (h handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level >= slog.LevelInfo {
		if id := h.catalog.idOf(r.Message); id != "" {
			r = r.Clone()
			r.AddAttrs(slog.String(Key, id))
		}
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{h.Handler.WithAttrs(attrs), h.catalog}
}

// WithGroup implements slog.Handler.
func (h handler) WithGroup(name string) slog.Handler {
	return handler{h.Handler.WithGroup(name), h.catalog}
}
