package configfile

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/config"
	"github.com/raftvip/raftvip/internal/node/settings"
	"github.com/raftvip/raftvip/internal/placement"
)

// proposals limits the attempts to propose a file while the cluster keeps changing.
const proposals = 10

// A Configurer asks the leader to configure the cluster. A server.Server implements it.
type Configurer interface {
	Configure(context.Context, api.ConfigureRequest) (api.Configured, error)
}

// Propose submits a configuration to the cluster, applies it locally at the moment that the cluster
// does, and returns the cluster's changes. It refuses a configuration that would undo newer
// changes, unless force is set. After an error, the node and the cluster keep their previous
// configuration.
func (f *File) Propose(ctx context.Context, by Configurer, r Reading, force bool) ([]string, error) {
	before := f.cluster.LastKnownState()
	f.offer(&offer{Reading: r})
	changes, err := f.propose(ctx, by, r.Config, force)
	switch waits := f.withdraw(); {
	case waits && err != nil:
		return nil, err
	case waits:
		f.Apply(r) // the change will reach this node shortly
	default:
		f.keep(r.of)
		if err != nil { // only the answer is lost
			changes = placement.Changes(placement.ClusterContent(before), placement.ClusterContent(f.cluster.State()), nil)
		}
	}
	return changes, nil
}

// ProposePart submits a part of the due edit, and returns the cluster's changes. The rest stays due.
func (f *File) ProposePart(ctx context.Context, by Configurer, r Reading, part api.ConfigureRequest) ([]string, error) {
	done, err := by.Configure(ctx, part)
	if err != nil {
		return nil, err
	}
	f.accepted(f.cluster.LastKnownState(), part.Configuration) // so this file may take its own additions back
	r.of.Unshared = true
	f.Apply(r)
	f.Defer(r)
	return done.Changes, nil
}

// accepted records what this node has proposed to a cluster in state s as the base of later edits.
func (f *File) accepted(s *state.State, c state.Configuration) {
	f.agree(placement.ContentOf(c.Instances, cmp.Or(c.Heartbeat, s.Heartbeat.Configured)))
}

// An offer is a configuration that the cluster has been asked to take.
type offer struct {
	Reading
	seen *state.State // the last cluster state that did not include the offer
}

func (f *File) offer(o *offer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.offered = o
}

// withdraw cancels the pending offer and reports whether there was one.
func (f *File) withdraw() bool {
	f.settle()
	f.mu.Lock()
	defer f.mu.Unlock()
	was := f.offered != nil
	f.offered = nil
	return was
}

// settle applies the offered configuration once the cluster matches it. Callers read the cluster's
// state first and the file second, so the two never contradict each other.
func (f *File) settle() {
	f.mu.Lock()
	o := f.offered
	f.mu.Unlock()
	if o == nil {
		return
	}
	s := f.cluster.State()
	f.mu.Lock()
	if f.offered != o || o.seen == s {
		f.mu.Unlock()
		return
	}
	o.seen = s
	if differs(s, o.Config) {
		f.mu.Unlock()
		return
	}
	f.takeLocked(o.Reading)
	f.mu.Unlock()
	f.Applied.Notify()
}

// differs reports whether a configuration would change the cluster.
func differs(s *state.State, c *config.Config) bool {
	overridesSet := settings.Node{Cluster: s.Settings, File: c}.OverridesTimeout()
	return overridesSet || len(placement.Released(s.Instances, c)) > 0 ||
		len(placement.Difference(s.Instances, placement.InstancesIn(c, s.Instances), s.Heartbeat.Configured, placement.HeartbeatOf(c))) > 0
}

// Request returns what Propose would ask of a cluster in state s, or nil if nothing would change.
func (f *File) Request(s *state.State, c *config.Config, force bool) (*api.ConfigureRequest, error) {
	if !differs(s, c) {
		return nil, nil
	}
	instances, heartbeat := placement.InstancesIn(c, s.Instances), placement.HeartbeatOf(c)
	in := &api.ConfigureRequest{
		Configuration: state.Configuration{Heartbeat: heartbeat, Instances: instances},
		Released:      placement.Released(s.Instances, c), Force: force,
	}
	if force {
		return in, nil
	}
	judged := s
	if len(instances)+len(in.Released) == 0 { // a file without instances leaves the cluster's unchanged
		judged = &state.State{Heartbeat: s.Heartbeat}
	}
	in.Seen = placement.ClusterContent(s).Hash()
	base := maps.Clone(f.agreed())
	if s.Settings.Timeout != 0 { // a file wins over "raftvip set", however old it is
		delete(base, placement.HeartbeatKey)
	}
	return in, placement.RefuseOlder(base, judged, placement.ContentOf(instances, heartbeat))
}

func (f *File) propose(ctx context.Context, by Configurer, c *config.Config, force bool) ([]string, error) {
	for i := 1; ; i++ {
		changed, s := f.cluster.Changed(), f.cluster.LastKnownState()
		in, err := f.Request(s, c, force)
		if err != nil {
			return nil, err
		}
		if in == nil {
			f.noteAgreement(s, c) // the next reload may come before Follow has seen this one
			return nil, nil
		}
		done, err := by.Configure(ctx, *in)
		if err == nil {
			f.accepted(s, in.Configuration)
			return done.Changes, nil
		}
		if refused, ok := errors.AsType[*state.Refusal](err); !ok || refused.Code != state.CodeMoved || i == proposals {
			return nil, err
		}
		select {
		case <-changed: // this node has received the newer state
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return nil, err
		}
	}
}
