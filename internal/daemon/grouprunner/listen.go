package grouprunner

import (
	"errors"
	"net"
	"net/netip"
)

var errGroupEnded = errors.New("the ownership group has ended")

// Listen opens a socket that the kernel silences when this node's lease of a group ends.
func (s *Set) Listen(group string, at netip.AddrPort) (net.Listener, error) {
	t := s.get(group)
	if t == nil {
		return nil, errGroupEnded
	}
	ln, err := s.kernel.Guard.Listen(t.gate.Group(), at)
	if err == nil && s.get(group) != t { // another group may have its gate's number by now
		return nil, errors.Join(errGroupEnded, ln.Close())
	}
	return ln, err
}

// TryListen finds out whether Listen could succeed.
func (s *Set) TryListen(group string, at netip.AddrPort) error {
	t := s.get(group)
	if t == nil {
		return errGroupEnded
	}
	return s.kernel.Guard.TryListen(t.gate.Group(), at)
}
