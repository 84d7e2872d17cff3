package grouprunner

import (
	"net/netip"
	"slices"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy"
	"github.com/raftvip/raftvip/internal/sys/boottime"
	"github.com/raftvip/raftvip/vip"
)

// mute applies muted, and logs when that begins or ceases to affect clients. Only the owner's loop calls it.
func (s *Set) mute(t *Runner, instances []state.Instance, ungated map[netip.Addr]bool) {
	addresses := s.muted(t, instances, ungated)
	t.holding.Mute(addresses)
	wasSilent := t.silent
	t.silent = len(addresses) > 0 && s.kernel.Fence != nil && !t.gate.Valid(boottime.Now())
	switch {
	case t.silent && !wasSilent:
		s.log.Info("this node stops answering, because its failed service could return as a primary", "group", s.Node.GroupName(t.ID))
	case wasSilent && !t.silent:
		s.log.Info("this node answers again for what the provider delivers to it", "group", s.Node.GroupName(t.ID))
	}
}

// muted returns the ungated addresses while a database could confirm writes beside its promoted replica. It returns
// from a crash as a primary, and the provider delivers to it until the move has ended.
func (s *Set) muted(t *Runner, instances []state.Instance, ungated map[netip.Addr]bool) []vip.Address {
	if len(ungated) == 0 {
		return nil
	}
	// The services come first, because the hooks learn of a return before it shows.
	now := time.Now()
	writers := s.Services.LostWriters(instances, now)
	awaitsDemotion := mayReturn(writers, now) || len(writers) > 0 && s.Demoting()
	if !awaitsDemotion && !s.Services.DatabaseLoops(instances, now) {
		return nil
	}
	translated := s.file.Config().Translated(instances) // no packet has these addresses, so a fence would do nothing
	return slices.DeleteFunc(slices.Clone(s.Resolver.Listed(t.ID)), func(a vip.Address) bool {
		return !ungated[a.Addr()] || slices.Contains(translated, a.Addr())
	})
}

// mayReturn reports whether a service has just failed. One that is being stopped or restarted still serves.
func mayReturn(services []api.Service, now time.Time) bool {
	return slices.ContainsFunc(services, func(s api.Service) bool {
		servesNobody := s.Failed() || s.State == api.ServiceDown && (s.Cause == api.ServiceEnded || s.Cause == api.ServiceStarting)
		return servesNobody && now.Sub(s.Since) < policy.RestartWithin
	})
}
