package server

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/service"
)

// This file finds applications that work on a LAN, and fail or lose data in a cloud.

// hookAdvice warns that notify_master may promote a database while the provider still delivers to the previous one.
func hookAdvice(file *config.Config, instances []state.Instance) []doctor.Problem {
	provider := file.ByProviderUnasked(instances)
	if provider == "" || !health.DutiesOf(file, instances).MasterHook {
		return nil
	}
	return []doctor.Problem{{
		Seen: "notify_master runs while the provider still delivers to the previous owner, so a single writer such as a database can lose acknowledged writes",
		Do: fmt.Sprintf(`on all nodes, write a block "cloud %s" with "driver %[1]s" and "fencing fast"; `+
			`if both nodes may serve at once, with "fencing provider" (docs/cloud/README.md#single-writers)`, provider),
	}}
}

// HookWarnings is hookAdvice for init and set.
func HookWarnings(file *config.Config, instances []state.Instance) []string {
	return warningsOf(hookAdvice(file, instances))
}

func warningsOf(problems []doctor.Problem) (warnings []string) {
	for _, p := range problems {
		warnings = append(warnings, p.Seen+"; "+p.Do)
	}
	return warnings
}

// cloudAdvice is for doctor. bound are the sockets on virtual addresses, of which the status judges only the tracked ones.
func (srv *Server) cloudAdvice(bound []netip.AddrPort) []doctor.Problem {
	file, s := srv.file(), srv.Node.LastKnownState()
	out, translated, tracked := hookAdvice(file, s.Instances), file.Translated(s.Instances), srv.Services.Ports(s)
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
func (srv *Server) fencingAdvice() (out []doctor.Problem) {
	file := srv.file()
	if file.SelectsWriter() || len(file.Delivered(srv.Node.LastKnownState().Instances, config.ByCloud)) == 0 {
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
