package server

import (
	"fmt"
	"strings"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
)

// cleanAnnouncers makes another member's announcer states safe to display.
func cleanAnnouncers(all []api.Announcer) []api.Announcer {
	out := make([]api.Announcer, len(all))
	for i, a := range all {
		a.Instance, a.Announcer, a.Holder = doctor.Clean(a.Instance), doctor.Clean(a.Announcer), doctor.Clean(a.Holder)
		a.Error, a.Unready, a.Warning = doctor.Clean(a.Error), doctor.Clean(a.Unready), doctor.Clean(a.Warning)
		out[i] = a
	}
	return out
}

// announcerProblem words what is wrong with an announcer of the named node; ok is false if
// nothing is. A problem is serious on the owner.
func announcerProblem(node string, a api.Announcer) (p problem, ok bool) {
	p.fix = "fix the cause, then run raftvip announce check on " + node
	switch {
	case a.Wanted && a.Error != "":
		p.what, p.serious = fmt.Sprintf("%s fails for %s: %s", a.Announcer, a.Instance, a.Error), true
	case a.Wanted && a.Holder != "":
		p.what, p.serious = fmt.Sprintf("%s: the network delivers the addresses of %s to %s", a.Announcer, a.Instance, a.Holder), true
	case !a.Wanted && a.Unready != "":
		p.what = fmt.Sprintf("%s is not ready to take over the addresses of %s: %s", a.Announcer, a.Instance, a.Unready)
	case a.Warning != "":
		p.what = fmt.Sprintf("%s: %s", a.Announcer, a.Warning)
	}
	return p, p.what != ""
}

// announcerWarnings returns a node's announcer problems, except those that its missing
// addresses already explain.
func announcerWarnings(n api.Node) (w []string) {
	for _, a := range n.Announcers {
		p, ok := announcerProblem(n.Name, a)
		said := a.Error != "" && strings.Contains(n.MissingWhy, a.Error) || a.Unready != "" && strings.Contains(n.MissingWhy, a.Unready)
		if ok && !said {
			w = append(w, n.Name+": "+p.warning())
		}
	}
	return w
}

// announcerTroubles returns the named node's announcer problems, for doctor.
func announcerTroubles(node string, all []api.Announcer) (out []doctor.Trouble) {
	for _, a := range all {
		if p, ok := announcerProblem(node, a); ok {
			out = append(out, p.trouble())
		}
	}
	return out
}
