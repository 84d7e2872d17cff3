package migrate

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/machine"
	"github.com/raftvip/raftvip/internal/placement"
)

const setRegister = "after the migration, name a register: raftvip tiebreak set ssh://USER@HOST/DIR (docs/registers.md)"

// reliesOnLAN reports whether a file has the tie-breaker lan, or leaves the choice to the pair.
func reliesOnLAN(c *config.Config) bool {
	t, err := config.ParseTiebreak(c.Raft.Tiebreak)
	return err != nil || t.Mode == state.TiebreakLAN
}

// suitsDriver reports whether "set --cloud" would give a pair its failover. A single writer needs a register.
func suitsDriver(c *config.Config, cloud machine.Platform) bool {
	return cloud.Driver() != "" && !c.SelectsWriter()
}

// whyNoLAN says why the file or the platform rules out the tie-breaker lan, or returns "".
func whyNoLAN(c *config.Config, cloud machine.Platform) string {
	if why := whyAddressless(c); why != "" && len(placement.FileAddresses(c)) == 0 {
		return why
	}
	if cloud != "" {
		return fmt.Sprintf("the %s network ignores ARP", cloud)
	}
	return ""
}

// whyAddressless names an instance that lan gives no failover, or returns "".
func whyAddressless(c *config.Config) string {
	if names := config.Addressless(placement.InstancesOf(c)); len(names) > 0 {
		return fmt.Sprintf("vrrp_instance %s has no address to look for on the LAN", names[0])
	}
	return ""
}

// WantsRouted says why the new pair needs tiebreak routed to fail over as keepalived did, or returns "".
func (m *Migration) WantsRouted(t api.Tiebreak) (why string) {
	switch {
	case m.file.Raft.Tiebreak != "", !t.Unchosen, m.file.SelectsWriter():
		return ""
	case t.NoLAN != "":
		return t.NoLAN
	}
	return whyNoLAN(m.file, m.Host.Platform()) // its test may have failed for another reason first
}

// expectedTiebreak says what the finished pair gets if its file names no tie-breaker.
func (m *Migration) expectedTiebreak() string {
	if m.file.SelectsWriter() {
		return "lan"
	}
	return "lan, or routed if its machines share no LAN"
}

// forbidsRouted reports whether two owners would lose a database's writes, and the operator has not accepted that.
// Three machines need no tie-breaker. present are this machine's addresses.
func (m *Migration) forbidsRouted(present []netip.Addr) bool {
	return m.file.SelectsWriter() && m.file.Raft.Tiebreak == "" && !namesSeveralPeers(m.file, present)
}

// refuseRouted names the two ways on for a single writer without a LAN.
func refuseRouted(why string) error {
	return state.Refuse(state.CodeSilences,
		`write "tiebreak ssh://USER@HOST/DIR" `+intoRaftBlock+`, to use a register (docs/registers.md); or write "tiebreak routed" there, to accept two owners as under keepalived`,
		"%s, so the pair would need tiebreak routed; a check with selects_owner shows a single writer, which loses writes when a network split has two owners; nothing was changed", why)
}

// routedNotice says beforehand that the pair gets the weaker tie-breaker.
func (m *Migration) routedNotice(why string) notice {
	n := notice{
		loss: why + "; unless the LAN passes its test, the pair gets tiebreak routed, which has two owners in a network split, as keepalived has",
		fix:  "to rule out two owners, " + setRegister,
	}
	if cloud := m.Host.Platform(); suitsDriver(m.file, cloud) {
		n.fix += fmt.Sprintf(`; or replace the hook by "raftvip set --cloud %s" (%s)`, cloud.Driver(), cloud.Page())
	}
	return n
}

// tiebreakNotices predicts the test of the tie-breaker, which needs both daemons and so comes too late. routed says
// why the pair will have that tie-breaker, or is "". Each fix also works after the migration.
func (m *Migration) tiebreakNotices(ctx context.Context) (_ []notice, routed string) {
	if _, told := lostFailover(m.file, m.Host.Platform()); told || m.KeepVRRP {
		return nil, ""
	}
	r := m.file.Raft
	t, _ := config.ParseTiebreak(r.Tiebreak) // reliesOnLAN covers a file without one
	switch {
	case reliesOnLAN(m.file):
		if why := whyNoLAN(m.file, m.Host.Platform()); why != "" {
			return []notice{m.routedNotice(why)}, why
		}
		all, routed := m.lanNotices(ctx, t.Gateway)
		if why := whyAddressless(m.file); why != "" && routed == "" {
			all = append(all, notice{"one group would not fail over when its owner loses power, because " + why,
				`after the migration, name a register; or run "raftvip tiebreak set routed", which gives all groups two owners in a split`})
		}
		return all, routed
	case t.Mode == state.TiebreakOff, t.Mode == state.TiebreakOwner:
		return []notice{{fmt.Sprintf(noFailover+"%s says tiebreak %s", r.TiebreakPos, t), "remove that line on both machines before you go on"}}, ""
	case t.Mode == state.TiebreakRegister:
		m.step("testing the register")
		if err := m.Host.ReadRegister(ctx, m.file, t.Register); err != nil {
			return []notice{{fmt.Sprint(noFailover+"this machine cannot use the register: ", err),
				"give it access (docs/registers.md); after the migration, in a root shell, run: raftvip reload && raftvip tiebreak show"}}, ""
		}
	case t.Mode == state.TiebreakRouted:
		return nil, "the file says so"
	}
	return nil, ""
}

func (m *Migration) lanNotices(ctx context.Context, gateway string) (all []notice, routed string) {
	var examined []string
	for _, in := range m.file.Instances {
		if in.Interface == "" || len(in.Addresses) == 0 || slices.Contains(examined, in.Interface) {
			continue
		}
		examined = append(examined, in.Interface)
		lan, err := m.Host.LAN(ctx, m.file, in, gateway)
		var n notice
		switch why := lan.whyNone(in.Interface); {
		case err != nil:
			all = append(all, notice{loss: fmt.Sprintf("the LAN on %s was not checked: %s", in.Interface, err)})
			continue
		case why != "" && m.file.Raft.Tiebreak == "":
			return []notice{m.routedNotice(why)}, why
		case why != "":
			n = notice{noFailover + why, "migrate then sets tiebreak routed"}
		case lan.SilentGateway.IsValid():
			n = notice{fmt.Sprintf(noFailover+"the gateway %s does not answer on %s", lan.SilentGateway, in.Interface),
				"repair the gateway; or after the migration, run: raftvip tiebreak set lan gateway none"}
		default:
			continue
		}
		if r := m.file.Raft; r.Tiebreak != "" {
			n.fix = fmt.Sprintf("remove the line %s on both machines; %s", r.TiebreakPos, n.fix)
		}
		all = append(all, n)
	}
	return all, ""
}

// whyNone says why the nodes share no LAN on an interface, or returns "".
func (l LAN) whyNone(link string) string {
	switch {
	case l.NoARP:
		return fmt.Sprintf("interface %s does not use ARP", link)
	case l.RoutedPeer.IsValid():
		return fmt.Sprintf("the peer %s is behind a router", l.RoutedPeer)
	}
	return ""
}
