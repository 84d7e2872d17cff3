package announce

import (
	"cmp"
	"log/slog"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/announce/schedule"
	"github.com/raftvip/raftvip/internal/api"
)

// diagnostics are the parts of a driver's answers that only people read.
type diagnostics struct {
	errors                         map[string]uint64 // by class
	preflightWarning, ownerWarning string
}

func (d *diagnostics) warning() string { return cmp.Or(d.ownerWarning, d.preflightWarning) }

// record logs and counts a reply. before is the status without it.
func (d *diagnostics) record(log *slog.Logger, before api.Announcer, r schedule.Reply) {
	warned := d.warning()
	switch r.To.Purpose {
	case schedule.ForOwner:
		logOwnerReply(log, before, r)
		d.ownerWarning = r.Warning
	case schedule.ForPreflight:
		logPreflight(log, before, r.Error)
		d.preflightWarning = r.Warning
		if r.Loss != "" {
			d.preflightWarning = strings.TrimSuffix(r.Loss+"; "+LossAdvice+"; "+r.Warning, "; ")
		}
		if !before.Wanted {
			d.ownerWarning = ""
		}
	default:
		return
	}
	if text := d.warning(); text != "" && text != warned {
		log.Warn("announcer warns", "reason", text)
	}
	if r.Error != nil {
		if d.errors == nil {
			d.errors = make(map[string]uint64)
		}
		d.errors[string(r.Error.Class)]++
	}
}

func logPreflight(log *slog.Logger, before api.Announcer, e *message.Error) {
	switch {
	case e != nil && e.Text != before.Unready:
		log.Warn("announcer preflight check failed; the addresses could not be moved to this node", "reason", e.Text, "class", e.Class)
	case e == nil && before.Unready != "":
		log.Info("announcer preflight check passed")
	}
}

func logOwnerReply(log *slog.Logger, before api.Announcer, r schedule.Reply) {
	switch verb, took := r.To.Verb, r.Took.Round(time.Millisecond); {
	case r.Error != nil:
		if r.Error.Text != before.Error {
			log.Warn("announcer failed", "asked", verb, "reason", r.Error.Text, "class", r.Error.Class)
		}
	case verb == message.Ensure && !r.Pending:
		log.Info("the network delivers the addresses here", "changed", r.Changed, "took", took)
	case verb == message.Observe && !r.Here:
		log.Warn("the network does not deliver the addresses here; moving them back", "holder", r.Holder)
	case verb == message.Release:
		log.Info("the announcer released the addresses", "took", took)
	}
}
