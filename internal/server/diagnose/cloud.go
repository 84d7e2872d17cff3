package diagnose

import (
	"fmt"
	"net/netip"
	"os"
	"slices"

	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/doctor/guest"
	"github.com/raftvip/raftvip/internal/server/preflight"
	"github.com/raftvip/raftvip/internal/service"
)

// cloudAdvice is for doctor. bound are the sockets on virtual addresses, of which the status judges only the tracked ones.
func (sc *SelfCheck) cloudAdvice(bound []netip.AddrPort) []doctor.Problem {
	file, s := sc.View.File(), sc.Node.LastKnownState()
	out, translated, tracked := preflight.HookAdvice(file, s.Instances), file.Translated(s.Instances), sc.Services.Ports(s)
	for _, at := range bound {
		judged := slices.ContainsFunc(tracked, func(p service.Port) bool { return p.Number == at.Port() })
		if slices.Contains(translated, at.Addr()) && !judged {
			text, fix := verdict.DescribeTranslated(at)
			out = append(out, doctor.Problem{Seen: "a socket " + text, Do: fix})
		}
	}
	return out
}

// fencingAdvice names the keyword with which a cloud's planned moves are no outage.
func (sc *SelfCheck) fencingAdvice() (out []doctor.Problem) {
	file := sc.View.File()
	if file.SelectsWriter() || len(file.Delivered(sc.Node.LastKnownState().Instances, config.ByCloud)) == 0 {
		return nil
	}
	for _, c := range file.Clouds {
		if c.Fencing == "" {
			out = append(out, doctor.Problem{
				Seen: fmt.Sprintf("%s: with cloud %s, even a planned move is an outage until the provider has finished", c.Pos, c.Settings.Name),
				Do:   `write "fencing provider" in that block on all nodes, or "fencing fast" for a single writer such as a database (docs/cloud/README.md)`,
			})
		}
	}
	return out
}

// guestProblems names the agents of a cloud image that interfere with this node's addresses.
func (sc *SelfCheck) guestProblems() []doctor.Problem {
	plans := sc.Announcers.Plan()
	if len(plans) == 0 {
		return nil
	}
	routes, err := guest.GoogleRoutes()
	onLoopback := sc.View.File().Delivered(sc.Node.LastKnownState().Instances, config.ByProvider)
	problems := preflight.GuestProblems(os.DirFS("/"), sc.Platform, routes, plans, onLoopback)
	if err != nil {
		problems = append(problems, doctor.Problem{Seen: "cannot " + err.Error(), Do: "run raftvip doctor again"})
	}
	return problems
}
