package conflict

import (
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/display"
)

// Claims converts claims for the API. It cleans their text, which may come from another node.
func Claims(list []api.Conflict) []api.Claim {
	var out []api.Claim
	for _, c := range list[:min(len(list), maxReportedConflicts)] {
		out = append(out, api.Claim{
			Address: c.Addr, MAC: display.Clean(c.MAC), Link: display.Clean(c.Link), Port: display.Clean(c.Port), Member: display.Clean(c.Member),
			Count: c.Count, First: c.First, Last: c.Last, Seen: display.Clean(c.Text()),
		})
	}
	return out
}

// DuplicateIPClaims converts duplicates for the API. It cleans their text, which may come from
// another node.
func DuplicateIPClaims(node, itself string, list []api.Conflict) []api.Claim {
	out := Claims(list)
	for i := range out {
		out[i].Seen = display.Clean(list[i].DuplicateIPText(node, itself))
	}
	return out
}
