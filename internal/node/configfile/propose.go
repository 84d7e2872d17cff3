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
	"github.com/raftvip/raftvip/internal/placement"
)

// proposals is how often a file is judged anew when the cluster changes meanwhile.
const proposals = 10

// A Configurer has the leader configure the cluster: an operate.Server.
type Configurer interface {
	Configure(context.Context, api.ConfigureRequest) (api.Configured, error)
}

// Propose has the cluster do what a configuration says, puts it in force at that instant, and
// returns what was changed in the cluster. It refuses one that would undo newer changes of the
// cluster, unless force is set. After an error what was in force still is, here and there.
func (f *File) Propose(ctx context.Context, by Configurer, r Reading, force bool) ([]string, error) {
	before := f.cluster.Known()
	f.offer(&offer{Reading: r})
	changes, err := f.propose(ctx, by, r.Config, force)
	switch waits := f.withdraw(); {
	case waits && err != nil:
		return nil, err
	case waits:
		f.Take(r) // this node is about to hear of it
	default:
		f.keep(r.of)
		if err != nil { // only the answer is lost
			changes = placement.Changes(placement.ClusterContent(before), placement.ClusterContent(f.cluster.State()), nil)
		}
	}
	return changes, nil
}

// An offer is a configuration that the cluster has been asked to take.
type offer struct {
	Reading
	seen *state.State // the last one in which it was not taken
}

func (f *File) offer(o *offer) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.offered = o
}

// withdraw ends an offer, and tells whether there was still one.
func (f *File) withdraw() bool {
	f.settle()
	f.mu.Lock()
	defer f.mu.Unlock()
	was := f.offered != nil
	f.offered = nil
	return was
}

// settle puts what was offered in force if the cluster does what it says. Whoever acts on the
// cluster's state reads the file after it, so that the two never contradict each other.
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
	heartbeat := placement.HeartbeatOf(o.Config)
	if len(placement.Difference(s.Instances, placement.InstancesIn(o.Config, s.Instances), s.Heartbeat.Configured, heartbeat)) > 0 {
		f.mu.Unlock()
		return
	}
	f.takeLocked(o.Reading)
	f.mu.Unlock()
	if f.inForce != nil {
		f.inForce(o.Config)
	}
}

func (f *File) propose(ctx context.Context, by Configurer, c *config.Config, force bool) ([]string, error) {
	heartbeat := placement.HeartbeatOf(c)
	for i := 1; ; i++ {
		changed, s := f.cluster.Changed(), f.cluster.Known()
		instances := placement.InstancesIn(c, s.Instances)
		file := placement.ContentOf(instances, heartbeat)
		in := api.ConfigureRequest{Configuration: state.Configuration{Heartbeat: heartbeat, Instances: instances}, Force: force}
		if len(placement.Difference(s.Instances, instances, s.Heartbeat.Configured, heartbeat)) == 0 {
			return nil, nil
		}
		// A leader of an older version would take a group for a word without meaning.
		if _, err := state.EncodeCommand(state.Command{Configure: &in.Configuration}, s.FeatureLevel()); err != nil {
			return nil, err
		}
		if !force {
			judged := s
			if len(instances) == 0 { // the file has no say in them
				judged = &state.State{Heartbeat: s.Heartbeat}
			}
			if err := placement.RefuseOlder(f.agreed(), judged, file); err != nil {
				return nil, err
			}
			in.Seen = placement.ClusterContent(s).Hash()
		}
		done, err := by.Configure(ctx, in)
		if err == nil {
			agreed := maps.Clone(file)
			if heartbeat == 0 {
				agreed[placement.HeartbeatKey] = s.Heartbeat.Configured.String()
			}
			f.agree(agreed)
			if len(done.Changes) == 0 { // an older leader does not tell
				want := placement.Proposal(s.Instances, instances)
				done.Changes = placement.Changes(placement.ContentOf(s.Instances, s.Heartbeat.Configured), placement.ContentOf(want, cmp.Or(heartbeat, s.Heartbeat.Configured)), nil)
			}
			return done.Changes, nil
		}
		if refused, ok := errors.AsType[*state.Refusal](err); !ok || refused.Code != state.CodeMoved || i == proposals {
			return nil, err
		}
		select {
		case <-changed: // the news have come here too
		case <-time.After(200 * time.Millisecond):
		case <-ctx.Done():
			return nil, err
		}
	}
}
