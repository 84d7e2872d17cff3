package configfile

import (
	"context"
	"errors"
	"log/slog"
	"testing"

	"github.com/raftvip/raftvip/cluster/state"
	"github.com/raftvip/raftvip/internal/api"
)

// A leader takes what is proposed, or refuses it.
type leader struct {
	state   *state.State
	refuses error
	lost    bool // its answer is
	f       *File
	inForce []int // priorities in force before and after the change
}

func (l *leader) State() *state.State          { return l.state }
func (l *leader) LastKnownState() *state.State { return l.state }
func (*leader) Changed() <-chan struct{}       { return nil }

func (l *leader) Configure(_ context.Context, in api.ConfigureRequest) (api.Configured, error) {
	if l.refuses != nil {
		return api.Configured{}, l.refuses
	}
	l.inForce = append(l.inForce, l.f.Config().Instances[0].Priority)
	next := *l.state
	next.Instances = in.Configuration.Instances
	l.state = &next
	l.inForce = append(l.inForce, l.f.Config().Instances[0].Priority)
	if l.lost {
		return api.Configured{}, errors.New("no answer")
	}
	return api.Configured{Changes: []string{"a change"}}, nil
}

// TestFileAppliesAtomicallyWithTheClusterChange: a file is in force as a whole, at the instant at which the cluster does what it
// says, or not at all.
func TestFileAppliesAtomicallyWithTheClusterChange(t *testing.T) {
	const old = "vrrp_instance A {\nvirtual_router_id 1\npriority 90\n}\n"
	for _, tt := range []struct {
		name    string
		leader  leader
		file    string
		failed  bool
		want    int // priority in force
		changes int
	}{
		{"taken", leader{}, "vrrp_instance A {\nvirtual_router_id 2\npriority 80\n}\n", false, 80, 1},
		{"taken, and the answer is lost", leader{lost: true}, "vrrp_instance A {\nvirtual_router_id 2\npriority 80\n}\n", false, 80, 1},
		{"refused", leader{refuses: errors.New("no")}, "vrrp_instance A {\nvirtual_router_id 2\npriority 80\n}\n", true, 90, 0},
		{"none of the cluster's business", leader{refuses: errors.New("no")}, "vrrp_instance A {\nvirtual_router_id 1\npriority 80\n}\n", false, 80, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			path := writeFile(t, old)
			f := Open(Settings{ConfigPath: path}, slog.New(slog.DiscardHandler))
			f.Keep(&memory{}, true)
			l := tt.leader
			l.state, l.f = &state.State{ClusterID: "c"}, f
			f.Join(&l)
			first, err := f.Read()
			if err != nil {
				t.Fatal(err)
			}
			refuses, lost := l.refuses, l.lost
			l.refuses, l.lost = nil, false
			if _, err := f.Propose(t.Context(), &l, first, false); err != nil {
				t.Fatal(err)
			}
			l.refuses, l.lost, l.inForce = refuses, lost, nil

			write(t, path, tt.file)
			r, err := f.Read()
			if err != nil {
				t.Fatal(err)
			}
			changes, err := f.Propose(t.Context(), &l, r, false)
			if (err != nil) != tt.failed || len(changes) != tt.changes || f.Config().Instances[0].Priority != tt.want {
				t.Errorf("%v, %v, priority %d", changes, err, f.Config().Instances[0].Priority)
			}
			if l.inForce != nil && (l.inForce[0] != 90 || l.inForce[1] != 80) {
				t.Errorf("not in force with the change: %v", l.inForce)
			}
		})
	}
}
