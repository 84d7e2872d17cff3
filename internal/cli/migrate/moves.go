package migrate

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
)

// This file decides whether a site needs a move, and guards its data if it does.

// whyFileMoves names something that neither program can take over from the other, or returns "".
func whyFileMoves(c *config.Config) string {
	hasVMAC := func(a config.Address) bool { return a.VMAC != nil }
	for _, in := range c.Instances {
		switch {
		case !c.Staged(in) && (in.VRRP == nil || in.VRRP.Mode != config.VRRPHybrid):
			return fmt.Sprintf("%s has a vrrp line", in.Name)
		case in.VMAC != nil || slices.ContainsFunc(in.Addresses, hasVMAC):
			return fmt.Sprintf("%s has an interface of its own (use_vmac)", in.Name)
		case in.NoAccept && in.Priority < 255:
			return fmt.Sprintf("%s has firewall rules (no_accept)", in.Name)
		case slices.ContainsFunc(in.Routes, func(r config.Route) bool { return r.NoTrack && strings.Contains(r.Text, " protocol ") }):
			return fmt.Sprintf("%s has a route with no_track and its own protocol", in.Name)
		}
	}
	return ""
}

// whyMoves says why keepalived cannot be replaced in place, or returns "".
func (m *Migration) whyMoves(ctx context.Context) (string, error) {
	_, unlisted := m.Host.Scripts(m.oldPIDs())
	switch why := whyFileMoves(m.file); {
	case why != "":
		return why, nil
	case m.old.Checker != nil:
		return "keepalived must restart for its virtual_server blocks", nil
	case unlisted != nil:
		return "keepalived's scripts cannot be listed: " + unlisted.Error(), nil
	case m.old.Alias && slices.ContainsFunc(m.file.Scripts, looksForKeepalived):
		return "a check looks for keepalived's service, which has no program for a moment", nil
	case m.Peer != "" && !m.invited.inPlace:
		return fmt.Sprintf(`the token is not from "raftvip migrate" of this release on %s`, hostOf(m.Peer)), nil
	}
	for _, in := range m.file.Instances {
		if has, err := m.hasStrictRules(ctx, in); has || err != nil {
			return fmt.Sprintf("keepalived drops the packets to %s (vrrp_strict) until it stops", in.Name), err
		}
	}
	return m.whyOneOwnerMoves(ctx)
}

func looksForKeepalived(s *config.Script) bool {
	return slices.ContainsFunc(reliancesOf(s.Argv), func(r reliance) bool { return !r.stops })
}

// whyOneOwnerMoves finds an instance that another machine serves, and that shares its owner with one of this machine.
func (m *Migration) whyOneOwnerMoves(ctx context.Context) (string, error) {
	here, elsewhere, err := m.locate()
	together := m.file.Raft.Ownership != config.Separate
	if err != nil || m.Peer == "" || !together || len(here) == 0 || len(elsewhere) == 0 {
		return "", err
	}
	ctx, stop := context.WithTimeout(ctx, twoAdverts(elsewhere))
	defer stop()
	master, err := m.Host.HearMaster(ctx, elsewhere, func(netip.Addr) bool { return false })
	if !master.IsValid() {
		return "", err
	}
	return fmt.Sprintf("one machine will own all instances (ownership together), and %s serves some now", master), nil
}

// promotion returns a line whose command may promote a database at a move.
func promotion(c *config.Config) (_ *config.Hook, found bool) {
	var all []*config.Hook
	for _, in := range c.Instances {
		for _, h := range c.HooksOf(in) {
			all = append(all, h.Master, h.Any)
		}
	}
	for _, f := range c.FIFOs {
		all = append(all, f.Script)
	}
	i := slices.IndexFunc(all, func(h *config.Hook) bool { return h != nil })
	if i < 0 {
		return nil, false
	}
	return all[i], true
}

// dataRisk describes what a move can cost a site with a promotion.
func dataRisk(h *config.Hook) string {
	return fmt.Sprintf("%s: %s runs at each move; if it promotes a database, writes that clients make meanwhile can be lost", h.Pos, h.Keyword)
}

// checkMove says that the addresses will move, and refuses a risk to data without --allow-move.
func (m *Migration) checkMove() error {
	if m.old.InPlace {
		return nil
	}
	moves := "the addresses move to the backup and back while the master migrates, because " + m.old.MovesBecause
	h, risky := promotion(m.file)
	if !risky {
		m.tell(notice{loss: moves + "; each move ends open connections"})
		return nil
	}
	return m.guardData(moves, h, m.AllowMove)
}

// guardData refuses a move that runs a hook, unless the operator has accepted that. moves says what will move, and why.
func (m *Migration) guardData(moves string, h *config.Hook, accepted bool) error {
	const fix = "stop the writers, if there are any, and add --allow-move; check the roles before you start the writers again"
	switch {
	case accepted:
		m.tell(notice{loss: moves}, notice{dataRisk(h), "check the roles before you start the writers again"})
		return nil
	case m.DryRun:
		m.tell(notice{loss: moves}, notice{dataRisk(h), fix})
		return nil
	}
	return state.Refuse(state.CodeSilences, fix, "%s; %s; nothing was changed", moves, dataRisk(h))
}

// checkUndoMove is checkMove for the way back. --force also accepts the risk, because it is the way out of a broken cluster.
func (m *Migration) checkUndoMove(why string, cause *config.Hook) error {
	moves := "the addresses that this machine serves will move, and its hooks will run, because " + why
	var promotes *config.Hook
	if m.file != nil { // --force goes on without a valid file
		promotes, _ = promotion(m.file)
	}
	if h := cmp.Or(promotes, cause); h != nil {
		return m.guardData(moves, h, m.AllowMove || m.Force)
	}
	m.tell(notice{loss: moves})
	return nil
}
