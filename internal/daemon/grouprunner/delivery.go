package grouprunner

import (
	"context"
	"maps"
	"net/netip"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/dataplane/loopback"
	"github.com/raftvip/raftvip/internal/placement"
	"github.com/raftvip/raftvip/internal/wait"
)

// loopbackPoll is how soon an address returns to lo after another program has removed it.
const loopbackPoll = time.Second

// removedPoll is how often a removed node asks the provider, and how long the network then gets to follow its API.
const removedPoll = 10 * time.Second

// adoptSettings gives the file the cluster's settings, and returns their state. While a restarted node replays
// its log, that is the state at the end of the log: an older one could add or remove an address on lo.
func (s *Set) adoptSettings() *state.State {
	known := s.Node.LastKnownState()
	if replays := s.logged != nil && known.Version < s.logged.Version && !s.Node.Group(state.DefaultGroup).UpToDate(); replays {
		known = s.logged
	}
	s.file.Adopt(known.Settings)
	return known
}

// FollowDelivery applies the cluster's settings to the file, and keeps the addresses with config.ByProvider on lo,
// until ctx ends.
func (s *Set) FollowDelivery(ctx context.Context, dataDir string) {
	woken := make(wait.Token, 1)
	s.Inputs.Subscribe(woken)
	s.ClusterChanged.Subscribe(woken)
	var (
		file      *config.Config
		instances []state.Instance
		poll      <-chan time.Time
		failed    bool
	)
	defer func() {
		if kept := s.keptAfterLeave.Load(); kept != nil {
			s.trimLoopback(dataDir, *kept)
		}
	}()
	for {
		if s.Node.Removed() && s.adoptSettings().Founded() && !s.file.Config().OnlyARP() {
			s.retireLoopback(ctx, dataDir)
			return
		}
		known, now := s.adoptSettings(), s.file.Config()
		if changed := now != file || !placement.Same(known.Instances, instances); changed && known.Founded() {
			file, instances, poll = now, known.Instances, nil
			wanted := file.Delivered(instances, config.ByProvider)
			_, missing, err := loopback.Set(s.kernel.Host, dataDir, wanted)
			if err != nil && !failed {
				s.log.Error("cannot change a route, rule or address in the kernel", "item", "addresses on lo", "reason", err)
			}
			if failed = err != nil; failed || len(wanted) > 0 {
				poll = time.After(wait.UntilAligned(loopbackPoll))
			}
			if !maps.Equal(missing, s.missingOnLoopback()) {
				s.notOnLoopback.Store(&missing)
				s.Inputs.Notify()
			}
		}
		select {
		case <-woken:
		case <-poll:
			file = nil
		case <-ctx.Done():
			return
		}
	}
}

// retireLoopback removes a former member's copies as the provider stops delivering to it, until ctx ends.
// They would cut the machine's programs off from the addresses.
func (s *Set) retireLoopback(ctx context.Context, dataDir string) {
	for {
		arriving := s.Announcers.Arriving(ctx)
		if wait.Sleep(ctx, removedPoll) != nil {
			return
		}
		if s.trimLoopback(dataDir, arriving); len(arriving) == 0 {
			<-ctx.Done()
			return
		}
	}
}

// KeepAfterLeave names the only copies on lo that outlive this daemon, whose node has left the cluster.
func (s *Set) KeepAfterLeave(arriving []netip.Addr) { s.keptAfterLeave.Store(&arriving) }

func (s *Set) trimLoopback(dataDir string, kept []netip.Addr) {
	if _, _, err := loopback.Set(s.kernel.Host, dataDir, kept); err != nil {
		s.log.Error("cannot change a route, rule or address in the kernel", "item", "addresses on lo", "reason", err)
	}
}

func (s *Set) missingOnLoopback() map[netip.Addr]string {
	if why := s.notOnLoopback.Load(); why != nil {
		return *why
	}
	return nil
}
