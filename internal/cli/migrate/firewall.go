package migrate

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/network/advertise"
	"github.com/raftvip/raftvip/internal/placement"
)

// checkNAT names the NAT rules that VRRP tolerates and raftvip does not. Without --force, it refuses
// to begin if one would keep the pair from forming.
func (m *Migration) checkNAT() error {
	conflicts, err := m.Host.NATConflicts(m.file, m.Peer)
	if err != nil {
		m.tell(notice{loss: fmt.Sprint("the NAT rules were not checked: ", err)})
	}
	for _, c := range conflicts {
		m.tell(notice{loss: c.Seen, fix: c.Do})
	}
	if m.Force || m.DryRun || !slices.ContainsFunc(conflicts, func(c doctor.Problem) bool { return c.Serious }) {
		return nil
	}
	return state.Refuse(state.CodeSilences, "add the exemption above, and run this command again", "a NAT rule would keep the pair from forming; nothing was changed")
}

// checkPort refuses to begin on a first machine that the next one could not reach. The next machine
// tests both directions with real connections when it joins, so only its dry run needs the rules.
func (m *Migration) checkPort() error {
	if m.Peer != "" && !m.DryRun {
		return nil
	}
	switch closed, err := m.Host.ClosedPorts(m.file, m.Peer); {
	case err != nil:
		m.tell(notice{loss: fmt.Sprint("the firewall was not checked: ", err)})
	case len(closed) == 0:
	case m.Force, m.DryRun, !closed[0].Certain:
		m.tell(notice{loss: closed[0].Seen(), fix: closed[0].Do()})
	default:
		return state.Refuse(state.CodeSilences, closed[0].Do(), "the next machine could not join: %s; nothing was changed", closed[0].Seen())
	}
	return nil
}

func (thisHost) NATConflicts(c *config.Config, peer string) ([]doctor.Problem, error) {
	s, err := subjectOf(c, peer)
	if err != nil {
		return nil, err
	}
	return doctor.NATConflicts(s)
}

func (thisHost) ClosedPorts(c *config.Config, peer string) ([]doctor.Filter, error) {
	s, err := subjectOf(c, peer)
	if err != nil {
		return nil, err
	}
	return doctor.ClosedPorts(s)
}

// subjectOf returns the addresses that this machine would use as a node.
func subjectOf(c *config.Config, peer string) (doctor.Subject, error) {
	var peers []string
	if peer != "" {
		peers = []string{advertise.WithPort(peer)}
	}
	virtual := placement.FileAddresses(c)
	own, err := advertise.Address(advertise.Linux{}, store.Identity{}, c, peers, virtual)
	if err != nil {
		return doctor.Subject{}, err
	}
	s, err := doctor.Between(own, peers...)
	for _, a := range virtual {
		s.VIPs = append(s.VIPs, doctor.VIP{Prefix: netip.PrefixFrom(a, a.BitLen())})
	}
	return s, err
}
