package server

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
)

const (
	// pathFiled asks a member which of the cluster's addresses its file has.
	pathFiled   = "/v1/filed-addresses"
	filedWithin = 3 * time.Second
)

// Pending lists the removals in a request that must wait for another node's file.
func (srv *Server) Pending(ctx context.Context, in api.ConfigureRequest) (lines []string) {
	if in.Force {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, filedWithin)
	defer cancel()
	s := srv.Node.Known()
	kept := instancesByAddress(&state.State{Instances: srv.proposed(s, in)})
	for _, t := range srv.Daemon.Groups() {
		// The leader counts before it reports as owner, or a move would let the removal through.
		owner, ok := s.Nodes[t.Group.Standing().LeaderID]
		removed := slices.DeleteFunc(slices.Clone(t.State().VirtualAddresses()), func(a netip.Addr) bool { _, ok := kept[a]; return ok })
		if !ok || owner.ID == srv.Node.Self().NodeID || len(removed) == 0 {
			continue
		}
		var filed []netip.Addr
		why := "its file does not agree yet"
		if err := srv.Node.Call(ctx, owner.Address, pathFiled, struct{}{}, &filed); err != nil {
			filed, why = removed, "its file cannot be checked ("+oneLine(err)+")"
		}
		held := slices.DeleteFunc(slices.Clone(removed), func(a netip.Addr) bool { return !slices.Contains(filed, a) })
		if len(held) > 0 {
			lines = append(lines, fmt.Sprintf("the cluster keeps %s, because %s is the owner and %s; "+
				`make the same change on %[2]s and run "raftvip reload" there, or run "raftvip reload --force" here`, someOf(held), owner.Name, why))
		}
	}
	return lines
}
