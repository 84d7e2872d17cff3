package migrate

import (
	"context"
	"fmt"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/machine"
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

// tiebreakNotices predicts the test of the tie-breaker, which needs both daemons and so comes too late.
// A prediction refuses nothing, and each fix also works after the migration.
func (m *Migration) tiebreakNotices(ctx context.Context) []notice {
	if _, told := lostFailover(m.file, m.Host.Platform()); told || m.KeepVRRP {
		return nil
	}
	r := m.file.Raft
	t, _ := config.ParseTiebreak(r.Tiebreak) // reliesOnLAN covers a file without one
	switch {
	case reliesOnLAN(m.file):
		return m.lanNotices(ctx, t.Gateway)
	case t.Mode == state.TiebreakOff, t.Mode == state.TiebreakOwner:
		return []notice{{fmt.Sprintf(noFailover+"%s says tiebreak %s", r.TiebreakPos, t), `write "tiebreak lan" there on both machines, and run raftvip reload where raftvip runs`}}
	case t.Mode == state.TiebreakRegister:
		m.step("testing the register")
		if err := m.Host.ReadRegister(ctx, m.file, t.Register); err != nil {
			return []notice{{fmt.Sprint(noFailover+"this machine cannot use the register: ", err),
				"give it access (docs/registers.md); after the migration, in a root shell, run: raftvip reload && raftvip tiebreak show"}}
		}
	}
	return nil
}

func (m *Migration) lanNotices(ctx context.Context, gateway string) (all []notice) {
	var examined []string
	for _, in := range m.file.Instances {
		if in.Interface == "" || len(in.Addresses) == 0 || slices.Contains(examined, in.Interface) {
			continue
		}
		examined = append(examined, in.Interface)
		var n notice
		switch lan, err := m.Host.LAN(ctx, m.file, in, gateway); {
		case err != nil:
			all = append(all, notice{loss: fmt.Sprintf("the LAN on %s was not checked: %s", in.Interface, err)})
			continue
		case lan.NoARP:
			n = notice{fmt.Sprintf(noFailover+"interface %s does not use ARP", in.Interface), setRegister}
		case lan.RoutedPeer.IsValid():
			n = notice{fmt.Sprintf("a pair may not fail over when its owner loses power, because the peer %s is behind a router", lan.RoutedPeer),
				setRegister + `; or see "In a cloud" in docs/migration-reference.md`}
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
	return all
}
