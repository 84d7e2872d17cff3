package server

import (
	"fmt"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/hint"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/health"
)

// findDetours reports a node that is not reached where it advertises. All other findings about paths assume that it is.
func findDetours(found *verdict.List, s *state.State, live []state.NodeRecord, reports map[string]health.Seen) {
	for _, to := range live {
		for _, from := range live {
			detour, exists := reports[from.ID].Path.DetourTo(to.ID)
			if !exists || detour.At == to.Address { // the state may be newer than the report
				continue
			}
			p := found.Add(verdict.NotAtAdvertised, to.Name, "%s advertises %s, but %s reaches it only at %s, so a failover may fail",
				to.Name, to.Address, from.Name, display.Clean(detour.At))
			mayBeNAT := !detour.Former && !reports[to.ID].Path.Untranslated
			p.Fix = hint.Plain(detourFix(from, to, reports, mayBeNAT))
			if mayBeNAT || len(s.Nodes) > 2 { // a further voter can often bridge the loss of the detour
				p.Severity = api.Warning
			}
			break
		}
	}
}

// detourFix names the likeliest place of the fault. A node that has lost its own link has a detour to every healthy node.
func detourFix(from, to state.NodeRecord, reports map[string]health.Seen, mayBeNAT bool) string {
	for _, n := range []state.NodeRecord{to, from} {
		if link := reports[n.ID].Path.DownLink; link != "" {
			return fmt.Sprintf("%s is down on %s; check its cable and its switch port", display.Clean(link), n.Name)
		}
	}
	fix := fmt.Sprintf(`on %s, check that "advertise" names its address and the port of "listen", and that its firewall and that LAN let %s in; `+
		`a change of "listen" needs a restart`, to.Name, from.Name)
	if _, mutual := reports[to.ID].Path.DetourTo(from.ID); mutual {
		fix = fmt.Sprintf(`check the LAN between them, because %s does not reach the address of %s either; `+
			`if that LAN works, check "advertise", "listen" and the firewall on both`, to.Name, from.Name)
	}
	if mayBeNAT {
		return "behind NAT that can be intended; otherwise, " + fix
	}
	return fix
}
