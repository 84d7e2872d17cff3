package cli

import (
	"fmt"
	"io"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/advertise"
	"github.com/raftvip/raftvip/internal/placement"
)

// preferMembersLAN returns the HOST:PORT that a joining node should advertise. callBack makes a member connect to an address.
func preferMembersLAN(id store.Identity, c *config.Config, members []state.NodeRecord, test portTest, callBack func(address string) error) string {
	beside := advertise.Beside(advertise.Linux{}, id, c, members, placement.FileAddresses(c))
	if beside == "" {
		return id.Chosen
	}
	if err := test.whileListening(func() error { return callBack(beside) }); err != nil {
		fmt.Fprintf(test.talk, "warning: this node advertises %s, because it was not reached on the members' LAN: %v\n", id.Chosen, err)
		return id.Chosen
	}
	fmt.Fprintf(test.talk, "this node advertises %s, on the LAN that the members use\n", beside)
	return beside
}

// warnOfOtherLAN tells the operator of a node that has joined if the cluster now depends on two LANs.
func warnOfOtherLAN(talk io.Writer, id store.Identity, c *config.Config, members []state.NodeRecord) {
	others := slices.DeleteFunc(slices.Clone(members), func(m state.NodeRecord) bool { return m.ID == id.NodeID })
	lans, err := advertise.OtherLANs(advertise.Linux{}, id.Chosen, others, placement.FileAddresses(c))
	if err != nil {
		fmt.Fprintln(talk, "warning: the members' LANs were not compared:", err)
	}
	// With direct links, this node has another address for each member.
	onOneLAN := len(lans) == len(others) && !slices.ContainsFunc(lans, func(l advertise.OtherLAN) bool { return l.Own != lans[0].Own })
	if len(lans) == 0 || !onOneLAN {
		return
	}
	fmt.Fprintf(talk, "warning: %s (%s) and %s (%s) advertise addresses on different LANs, so a failover may fail while either LAN is down\n",
		others[0].Name, others[0].Address, id.Name, id.Chosen)
	fmt.Fprintf(talk, "hint: let all nodes advertise on one LAN, if possible that of the clients; to move this node, allow raftvip's port "+
		"at %s, write \"advertise %[1]s\" in its raft block, and reload it\n", lans[0].Own)
}
