package server

import (
	"fmt"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
)

// cleanAnnouncers are what another member says of its own, fit to be shown.
func cleanAnnouncers(all []api.Announcer) []api.Announcer {
	out := make([]api.Announcer, len(all))
	for i, a := range all {
		a.Instance, a.Announcer, a.Holder = doctor.Clean(a.Instance), doctor.Clean(a.Announcer), doctor.Clean(a.Holder)
		a.Error, a.Unready, a.Warning = doctor.Clean(a.Error), doctor.Clean(a.Unready), doctor.Clean(a.Warning)
		out[i] = a
	}
	return out
}

// announcerTrouble says what is wrong with an announcer of a node, or "". serious: it is the
// owner's.
func announcerTrouble(a api.Announcer) (text string, serious bool) {
	switch {
	case a.Wanted && a.Error != "":
		return fmt.Sprintf("%s fails for %s: %s", a.Announcer, a.Instance, a.Error), true
	case a.Wanted && a.Holder != "":
		return fmt.Sprintf("%s: the network delivers the addresses of %s to %s", a.Announcer, a.Instance, a.Holder), true
	case !a.Wanted && a.Unready != "":
		return fmt.Sprintf("%s could not have the addresses of %s delivered there: %s", a.Announcer, a.Instance, a.Unready), false
	case a.Warning != "":
		return fmt.Sprintf("%s: %s", a.Announcer, a.Warning), false
	}
	return "", false
}

// announcerWarnings tell of announcers that fail, or would, where nothing else says so yet.
func announcerWarnings(n api.Node) (w []string) {
	for _, a := range n.Announcers {
		text, _ := announcerTrouble(a)
		said := a.Error != "" && strings.Contains(n.MissingWhy, a.Error) || a.Unready != "" && strings.Contains(n.MissingWhy, a.Unready)
		if text != "" && !said {
			w = append(w, n.Name+": "+text)
		}
	}
	return w
}

// announcerTroubles are what a doctor is told of them.
func announcerTroubles(all []api.Announcer) (out []doctor.Trouble) {
	for _, a := range all {
		if text, serious := announcerTrouble(a); text != "" {
			out = append(out, doctor.Trouble{Serious: serious, Seen: doctor.Clean(text), Do: "mend that, then raftvip announce check there"})
		}
	}
	return out
}
