package connections

import (
	"slices"
	"time"
)

// inUseFresh lets all groups share one listing.
const inUseFresh = 100 * time.Millisecond

// InUse reports whether an address of a group has a connection on this node that it can list.
func (s *Service) InUse(group string) bool {
	all, _ := s.census.list(s.cfg.Now()-inUseFresh, true) // a move reports the error
	return slices.ContainsFunc(s.cfg.Node.Addresses(group), func(a Address) bool { return len(all.conns[a.Addr()]) > 0 })
}
