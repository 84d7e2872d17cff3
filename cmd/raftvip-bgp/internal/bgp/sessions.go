package bgp

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/osrg/gobgp/v4/api"
	"github.com/osrg/gobgp/v4/pkg/packet/bgp"

	"github.com/raftvip/raftvip/internal/announce/driver"
	"github.com/raftvip/raftvip/internal/announce/message"
	"github.com/raftvip/raftvip/internal/wait"
)

// maxPassword is the length of the longest key of TCP MD5 in bytes (tcp(7),
// TCP_MD5SIG_MAXKEYLEN).
const maxPassword = 80

const (
	// pollDown is how often a session that is down is checked.
	pollDown = time.Second
	// recheckDelay is the delay of a second check after a session event. The library reports an
	// event just before its state shows it.
	recheckDelay = 10 * time.Millisecond
	// bfdGrace is how long after the BGP session its BFD session may come up.
	bfdGrace = 3 * time.Second
)

// sessions holds the BGP sessions with all neighbors.
type sessions struct {
	wake chan struct{} // something has happened to one of them

	all []*session // what is in them changes

	mu    sync.Mutex    // of the sessionStatus of each, and of risen
	risen chan struct{} // closed when the next one is up
}

// A session is the BGP session with one neighbor. Only keep uses it, apart from its status.
type session struct {
	sessionStatus
	password  string
	begun     bool // the library opens it again and again
	discovery discovery
}

// A sessionStatus is the state of a session.
type sessionStatus struct {
	message.Neighbor
	up    bool
	since time.Time // of the last change of up
	// problem is why the session is down.
	problem string
}

func newSessions(all []message.Neighbor) *sessions {
	s := &sessions{wake: make(chan struct{}, 1), risen: make(chan struct{})}
	for _, n := range all {
		s.all = append(s.all, &session{sessionStatus: sessionStatus{Neighbor: n, problem: "the session is being opened"}})
	}
	return s
}

// recheck requests a check of the sessions.
func (s *sessions) recheck() {
	wait.Notify(s.wake)
}

// blame notes why the session with a neighbor is not up.
func (s *sessions) blame(neighbor, problem string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.all {
		if one.Address.String() == neighbor || one.Name() == neighbor {
			one.problem = problem
		}
	}
}

// locate notes a neighbor's present address.
func (s *sessions) locate(one *session, address netip.Addr) {
	s.mu.Lock()
	defer s.mu.Unlock()
	one.Address = address
}

// mark notes whether a session is up, and returns why it is not.
func (s *sessions) mark(one *session, up bool) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	one.up, one.since = up, time.Now()
	if up {
		close(s.risen)
		s.risen = make(chan struct{})
	}
	return one.problem
}

// next is closed when a session comes up.
func (s *sessions) next() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.risen
}

// list returns the status of every session.
func (s *sessions) list() []sessionStatus {
	s.mu.Lock()
	defer s.mu.Unlock()
	var all []sessionStatus
	for _, one := range s.all {
		all = append(all, one.sessionStatus)
	}
	return all
}

// reach returns an error if an address cannot be announced to any neighbor now. The warning names
// the neighbors whose sessions or BFD sessions are down.
func (s *speaker) reach(all []netip.Addr) (warning string, err error) {
	var down []string
	up := make(map[bgp.Family]bool) // whether a neighbor that is told of such addresses is up
	for _, one := range s.sessions.list() {
		for _, f := range s.families(one.Neighbor) {
			up[f] = up[f] || one.up
		}
		if !one.up {
			down = append(down, fmt.Sprintf("neighbor %s is not up: %s", one.Name(), one.problem))
		}
	}
	warning = strings.Join(append(down, s.withoutBFD()...), "; ")
	if len(down) == len(s.settings.Neighbors) {
		return "", errors.New(warning)
	}
	for _, a := range all {
		now, ever := up[familyOf(a)]
		switch {
		case !ever:
			return "", &message.Error{Class: message.Config, Text: fmt.Sprintf("cannot announce %v: no neighbor has an IPv6 address", a)}
		case !now:
			return "", fmt.Errorf("%v is not announced to any neighbor: %s", a, warning)
		}
	}
	return warning, nil
}

// bfdDown says what can keep BFD from coming up.
func bfdDown(n message.Neighbor) string {
	return fmt.Sprintf("BFD with neighbor %s is not up: enable it on the router, open UDP port 3784, and run no other BFD daemon or bgp block with bfd here", n.Name())
}

// withoutBFD describes the neighbors whose BFD has not come up. Their BGP sessions work, but the
// router would keep a dead node's route for the whole hold time.
func (s *speaker) withoutBFD() (problems []string) {
	up := make(map[string]bool)
	s.server.ListBfdPeer(context.Background(), func(address string, state *api.BfdPeerState) {
		up[address] = state.SessionState == api.BfdSessionState_BFD_SESSION_STATE_UP
	})
	for _, one := range s.sessions.list() {
		if one.BFD != nil && one.up && !up[one.Address.String()] && time.Since(one.since) > bfdGrace+2*one.BFD.Interval {
			problems = append(problems, bfdDown(one.Neighbor))
		}
	}
	return problems
}

// await is like reach, but waits up to patience for a usable session.
func (s *speaker) await(ctx context.Context, all []netip.Addr) (warning string, err error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for ctx.Err() == nil {
		next := s.sessions.next()
		warning, err = s.reach(all)
		if fault := (*message.Error)(nil); err == nil || errors.As(err, &fault) {
			return warning, err
		}
		select {
		case <-next:
		case <-ctx.Done():
		}
	}
	return s.reach(all)
}

// keep maintains the sessions until ctx ends.
func (s *speaker) keep(ctx context.Context) {
	again := time.NewTimer(0)
	defer again.Stop()
	for {
		next := time.Duration(0)
		select {
		case <-ctx.Done():
			for _, one := range s.sessions.all {
				one.discovery.close()
			}
			return
		case <-s.sessions.wake:
			next = recheckDelay
		case <-again.C:
		}
		for _, one := range s.sessions.all {
			if d := s.tend(ctx, one); d > 0 && (next == 0 || d < next) {
				next = d
			}
		}
		if next > 0 {
			again.Reset(next)
		}
	}
}

// tend maintains one session and returns the delay until its next check, or 0 to wait for an event.
func (s *speaker) tend(ctx context.Context, one *session) time.Duration {
	address := one.Address.String()
	state := api.PeerState_SESSION_STATE_UNSPECIFIED
	// The only error is that there is no such session, or no server any more.
	_ = s.server.ListPeer(ctx, &api.ListPeerRequest{Address: address}, func(p *api.Peer) { state = p.State.SessionState })
	up, was := state == api.PeerState_SESSION_STATE_ESTABLISHED, one.up
	switch {
	case up && !was:
		// A route announced just as a session comes up can be lost, so resend all routes.
		all := &api.ResetPeerRequest{Address: address, Soft: true, Direction: api.ResetPeerRequest_DIRECTION_OUT}
		if err := s.server.ResetPeer(ctx, all); err != nil {
			s.log.Printf("cannot resend the routes to neighbor %s: %v", address, err)
		}
		s.sessions.mark(one, true)
		one.discovery.close()
		s.log.Printf("neighbor %s is up", address)
	case !up && was:
		s.log.Printf("neighbor %s is not up any more: %s", address, s.sessions.mark(one, false))
	}
	if up {
		return 0
	}
	// The library would wait 5 s before it reconnects.
	if err := s.open(ctx, one, was); err != nil {
		s.sessions.blame(one.Name(), err.Error())
	}
	return pollDown
}

// open makes the library keep trying to open a session, with the password that is in its file now.
// With restart, it aborts the current attempts and starts at once.
func (s *speaker) open(ctx context.Context, one *session, restart bool) error {
	password, err := passwordOf(one.Neighbor)
	if err != nil {
		return err
	}
	address := one.Address
	if one.Interface != "" {
		if address, err = one.discovery.router(one.Interface); err != nil {
			return err
		}
	}
	if one.begun && !restart && password == one.password && address == one.Address {
		return nil
	}
	if one.begun {
		if err := s.server.DeletePeer(ctx, &api.DeletePeerRequest{Address: one.Address.String()}); err != nil {
			return err
		}
	}
	one.begun, one.password = false, password
	s.sessions.locate(one, address)
	if err := s.server.AddPeer(ctx, &api.AddPeerRequest{Peer: s.peer(one)}); err != nil {
		return err
	}
	one.begun = true
	return nil
}

// passwordOf reads a neighbor's password. It returns "" if there is none.
func passwordOf(n message.Neighbor) (string, error) {
	if n.PasswordFile == "" {
		return "", nil
	}
	p, err := driver.ReadSecret(n.PasswordFile)
	if err == nil && len(p) > maxPassword {
		err = &message.Error{Class: message.Config, Text: fmt.Sprintf("the password in %s is longer than %d bytes", n.PasswordFile, maxPassword)}
	}
	return p, err
}

// peer returns the library's configuration for a neighbor.
func (s *speaker) peer(one *session) *api.Peer {
	hold := uint64(s.settings.HoldTime / time.Second)
	p := &api.Peer{
		Conf: &api.PeerConf{NeighborAddress: one.Address.String(), PeerAsn: one.RemoteAS, AuthPassword: one.password},
		// 2 s is the shortest connect retry interval that the library supports.
		Timers:    &api.Timers{Config: &api.TimersConfig{ConnectRetry: 2, HoldTime: hold, KeepaliveInterval: hold / 3}},
		Transport: &api.Transport{RemotePort: uint32(one.Port)},
	}
	if one.Source.IsValid() {
		p.Transport.LocalAddress = one.Source.String()
	}
	if one.Multihop > 0 {
		p.EbgpMultihop = &api.EbgpMultihop{Enabled: true, MultihopTtl: uint32(one.Multihop)}
	}
	if one.TTLSecurity > 0 {
		// A packet leaves with 255, and each router on its way takes one off (RFC 5082 3).
		p.TtlSecurity = &api.TtlSecurity{Enabled: true, TtlMin: 256 - uint32(one.TTLSecurity)}
	}
	if one.BFD != nil {
		interval := uint32(one.BFD.Interval / time.Microsecond)
		p.Bfd = &api.BfdPeerConfig{
			Enabled: true, DesiredMinimumTxInterval: interval, RequiredMinimumReceive: interval, DetectionMultiplier: uint32(one.BFD.Multiplier),
		}
	}
	for _, f := range s.families(one.Neighbor) {
		p.AfiSafis = append(p.AfiSafis, &api.AfiSafi{Config: &api.AfiSafiConfig{
			Family: &api.Family{Afi: api.Family_Afi(f.Afi()), Safi: api.Family_Safi(f.Safi())}, Enabled: true,
		}})
	}
	return p
}

// families returns the address families announced to a neighbor: its own, and also IPv4 over IPv6
// (RFC 8950) if it is link-local or no neighbor has an IPv4 address.
func (s *speaker) families(n message.Neighbor) []bgp.Family {
	switch {
	case n.Address.Is4():
		return []bgp.Family{bgp.RF_IPv4_UC}
	case n.Link() == "" && slices.ContainsFunc(s.settings.Neighbors, func(o message.Neighbor) bool { return o.Address.Is4() }):
		return []bgp.Family{bgp.RF_IPv6_UC}
	}
	return []bgp.Family{bgp.RF_IPv6_UC, bgp.RF_IPv4_UC}
}
