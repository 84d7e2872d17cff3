package server

import (
	"fmt"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/api/verdict"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/node/health"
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
			p.Fix = fmt.Sprintf(`on %s, check that "advertise" names its address and the port of "listen", and that its firewall and that LAN let %s in; `+
				`a change of "listen" needs a restart`, to.Name, from.Name)
			mayBeNAT := !detour.Former && !reports[to.ID].Path.Untranslated
			if mayBeNAT {
				p.Fix = "behind NAT that can be intended; otherwise, " + p.Fix
			}
			if mayBeNAT || len(s.Nodes) > 2 { // a further voter can often bridge the loss of the detour
				p.Severity = api.Warning
			}
			break
		}
	}
}
