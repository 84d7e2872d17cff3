package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/raftvip/raftvip/cluster"
	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/doctor"
	"github.com/raftvip/raftvip/internal/doctor/dialerr"
	"github.com/raftvip/raftvip/internal/network/advertise"
)

// A portTest tries raftvip's port in both directions before a node joins. Its addresses are HOST:PORT.
type portTest struct {
	listen, own, member string
	talk                io.Writer
}

// outward connects to the member.
func (p portTest) outward(ctx context.Context) error {
	err := waiting(p.talk, func() error { return cluster.Reach(ctx, p.member) })
	if err == nil {
		return nil
	}
	if own, dialled := p.dialledItself(err); dialled {
		return api.WithHint(err, p.ownAddressAdvice(own))
	}
	for _, rule := range closedPorts(p.own, p.member) {
		if rule.Certain && rule.Outgoing() {
			return api.WithHint(fmt.Errorf("%w; %s", err, rule.Seen()), rule.Do())
		}
	}
	return api.WithHint(err, dialerr.CauseOf(err).Advice(p.member))
}

// advertised refuses a join if this node reaches no member where its daemon will call it. The operator may have given
// another address. ask repeats the test of the join with one member, which also proves that it is that cluster.
func (p portTest) advertised(ctx context.Context, members []state.NodeRecord, peers []string, ask func(ctx context.Context, member string) error) error {
	addresses := slices.Clone(peers)
	for _, m := range members {
		addresses = append(addresses, m.Address)
	}
	if len(members) == 0 || slices.Contains(addresses, p.member) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, advertisedWithin)
	results := make(chan error, len(addresses))
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	for _, address := range addresses {
		asking.Go(func() { results <- ask(ctx, address) })
	}
	for range addresses {
		err := <-results
		if _, refused := errors.AsType[*state.Refusal](err); err == nil || refused { // this node does not listen meanwhile
			return nil
		}
	}
	first := members[0]
	return api.WithHint(fmt.Errorf("%s advertises %s, and this machine does not reach it there; nothing was changed", first.Name, first.Address),
		fmt.Sprintf(`open that port; or write "advertise %s" in the raft block of the node at that address, and run raftvip reload there; then repeat this command`, p.member))
}

// advertisedWithin allows for a lost packet.
const advertisedWithin = 5 * time.Second

// dialledItself reports whether a connection has failed at an address where this node is going to listen.
func (p portTest) dialledItself(err error) (own netip.Addr, dialled bool) {
	dial, isDial := errors.AsType[*net.OpError](err)
	if !isDial {
		return own, false
	}
	to, isTCP := dial.Addr.(*net.TCPAddr)
	listen, err := net.ResolveTCPAddr("tcp", p.listen)
	if !isTCP || err != nil || to.Port != listen.Port {
		return own, false
	}
	own = to.AddrPort().Addr().Unmap()
	listensThere := listen.IP == nil || listen.IP.IsUnspecified() || listen.IP.Equal(to.IP)
	return own, listensThere && (own.IsLoopback() || advertise.Local(advertise.Linux{}, own.String()))
}

func (p portTest) ownAddressAdvice(own netip.Addr) string {
	host, _, _ := net.SplitHostPort(p.member) // join has checked it
	if _, err := netip.ParseAddr(host); err != nil {
		return fmt.Sprintf("%s resolves to %s, an address of this machine (see /etc/hosts); give the IP address of a member", host, own)
	}
	return fmt.Sprintf("%s is an address of this machine; give the address of a member, or change this machine's if a member has it too", own)
}

// inward listens on the daemon's port while callBack makes the member connect to it.
func (p portTest) inward(callBack func() error) error {
	ln, err := net.Listen("tcp", p.listen)
	if err != nil { // the address may come later
		fmt.Fprintln(p.talk, "warning: connections to this node were not tested:", err)
		return nil
	}
	defer ln.Close()
	err = callBack()
	refusal, refused := errors.AsType[*state.Refusal](err)
	switch {
	case refused && refusal.Code == cluster.CodeUnreachable:
		return p.explain(err)
	case refused && refusal.Code == state.CodeExpiredToken: // the leader's clock decides that
		return nil
	}
	return err
}

// whileListening is inward without its advice, for an address that the node can do without.
func (p portTest) whileListening(callBack func() error) error {
	ln, err := net.Listen("tcp", p.listen)
	if err != nil {
		return err
	}
	defer ln.Close()
	return callBack()
}

// explain adds the cause and the fix to the member's failure to connect.
func (p portTest) explain(err error) error {
	const unchanged = "nothing was changed; repeat this command when the port is open"
	if rules := closedPorts(p.own, p.member); len(rules) > 0 {
		return api.WithHint(fmt.Errorf("%w\n%s\n%s", err, rules[0].Seen(), unchanged), rules[0].Do())
	}
	_, port, _ := net.SplitHostPort(p.own) // the member has accepted the address
	elsewhere := "allow TCP and UDP port " + port + " to this machine in each firewall or security group on the path; if its address is wrong, give --advertise"
	return api.WithHint(fmt.Errorf("%w\n%s", err, unchanged), cmp.Or(doctor.LegacyOpening(port), elsewhere))
}

// closedPorts returns the rules of this machine that drop the port. They only select advice, so
// rules that cannot be read count as none.
func closedPorts(own string, peers ...string) (rules []doctor.Filter) {
	if s, err := doctor.Between(own, peers...); err == nil {
		rules, _ = doctor.ClosedPorts(s)
	}
	return rules
}

// closedPortWarnings tells the first node of a cluster that its firewall keeps the others out.
func closedPortWarnings(own string) []string {
	if rules := closedPorts(own); len(rules) > 0 && rules[0].Certain {
		return []string{"no node can join, because " + rules[0].Seen() + "\nhint: " + rules[0].Do()}
	}
	return nil
}
