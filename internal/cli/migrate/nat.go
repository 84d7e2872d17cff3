package migrate

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/cluster/store"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/node/advertise"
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

func (thisHost) NATConflicts(c *config.Config, peer string) ([]doctor.Problem, error) {
	var s doctor.Subject
	var peers []string
	if peer != "" {
		peers = []string{advertise.WithPort(peer)}
	}
	virtual := placement.FileAddresses(c)
	for _, a := range virtual {
		s.VIPs = append(s.VIPs, doctor.VIP{Prefix: netip.PrefixFrom(a, a.BitLen())})
	}
	own, err := advertise.Address(advertise.Linux{}, store.Identity{}, c, peers, virtual)
	if err != nil {
		return nil, err
	}
	var members []netip.AddrPort
	for _, address := range append([]string{own}, peers...) {
		at, err := net.ResolveTCPAddr("tcp", address)
		if err != nil {
			return nil, err
		}
		members = append(members, netip.AddrPortFrom(at.AddrPort().Addr().Unmap(), at.AddrPort().Port()))
	}
	s.Local, s.Peers = members[0], members[1:]
	return doctor.NATConflicts(s)
}
