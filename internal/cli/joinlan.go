package cli

import (
	"fmt"
	"io"
	"slices"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/display"
	"github.com/raftvip/raftvip/internal/network/advertise"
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

// warnOfLayout tells the operator of a node that has joined if one LAN or one cable can now cost the service.
func warnOfLayout(talk io.Writer, id store.Identity, c *config.Config, got cluster.JoinAnswer) {
	others := slices.DeleteFunc(slices.Clone(got.Nodes), func(m state.NodeRecord) bool { return m.ID == id.NodeID })
	lans, err := advertise.OtherLANs(advertise.Linux{}, id.Chosen, others, placement.FileAddresses(c))
	if err != nil {
		fmt.Fprintln(talk, "warning: the members' LANs were not compared:", err)
	}
	if w, found := otherLANWarning(id, others, lans); found {
		// The leader's hints would move the other nodes towards this one. An operator must not follow both.
		for _, consequence := range got.Warnings {
			fmt.Fprintln(talk, "warning:", display.Line(consequence.Text))
		}
		got.Warnings = []cluster.JoinWarning{w}
	}
	var said []string
	for _, w := range got.Warnings {
		fmt.Fprintf(talk, "warning: %s\nhint: %s\n", display.Line(w.Text), display.Line(w.Hint))
		said = append(said, w.Text, w.Hint)
	}
	display.PrintManualNote(talk, said...)
}

func otherLANWarning(id store.Identity, others []state.NodeRecord, lans []advertise.OtherLAN) (w cluster.JoinWarning, found bool) {
	// With direct links, this node has another address for each member.
	onOneLAN := len(lans) == len(others) && !slices.ContainsFunc(lans, func(l advertise.OtherLAN) bool { return l.Own != lans[0].Own })
	if len(lans) == 0 || !onOneLAN {
		return w, false
	}
	member, own := others[0], lans[0].Own
	// Under Vagrant, each machine has the same address behind a NAT of its own.
	if theirs, _ := state.AddressIP(member.Address); theirs == own {
		w.Text = fmt.Sprintf("%s advertises %s, which is an address of this machine too, so this node cannot reach it there", member.Name, own)
		w.Hint = fmt.Sprintf(`in the raft block of %s, write "advertise" and its ADDRESS:PORT on the LAN of %s, and reload that node; %s`,
			member.Name, id.Chosen, config.ListenAdvice)
		return w, true
	}
	w.Text = fmt.Sprintf("%s (%s) and %s (%s) advertise addresses on different LANs, so a failover may fail while either LAN is down",
		member.Name, member.Address, id.Name, id.Chosen)
	w.Hint = fmt.Sprintf(`let all nodes advertise on one LAN (docs/cards.md); to move this node, allow raftvip's port `+
		`at %s, write %q in its raft block, and reload it; %s`, own, config.AdvertiseLine(id.Chosen, own), config.ListenAdvice)
	return w, true
}
