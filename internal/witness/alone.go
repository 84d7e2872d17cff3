package witness

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/wait"
)

// What the commands do where no witness runs.

// leaderWithin bounds how long a witness that runs for a moment looks for its cluster.
const leaderWithin = 15 * time.Second

// ListAlone reads the directory of a witness that does not run.
func ListAlone(s Settings) (api.WitnessStatus, error) {
	ids, err := clusters(s.DataDir)
	if err != nil {
		return api.WitnessStatus{}, err
	}
	st := api.WitnessStatus{API: api.Version, Program: s.Program, Clusters: []api.WitnessCluster{}}
	for _, id := range ids {
		st.Clusters = append(st.Clusters, stopped(s.DataDir, id))
	}
	return st, nil
}

// AddAlone joins a cluster, in which the witness votes once it runs.
func AddAlone(ctx context.Context, s Settings, in api.WitnessAdd) (api.WitnessCluster, error) {
	r, err := openRoot(s.DataDir)
	if err != nil {
		return api.WitnessCluster{}, err
	}
	defer r.Close()
	id, err := r.join(ctx, in, s, false)
	if err := errors.Join(err, r.handBack()); err != nil {
		return api.WitnessCluster{}, err
	}
	return stopped(s.DataDir, id), nil
}

// RemoveAlone leaves a cluster: the witness takes part in it for that moment.
func RemoveAlone(ctx context.Context, s Settings, in api.WitnessRemove) (done api.Done, err error) {
	ids, err := clusters(s.DataDir)
	if err != nil {
		return done, err
	}
	id, err := find(ids, in.Cluster)
	if err != nil {
		return done, err
	}
	w, err := New(s, slog.New(slog.DiscardHandler))
	if err != nil {
		return done, err
	}
	defer func() { err = errors.Join(err, w.root.handBack()) }()
	err = w.run(ctx, &id, func(ctx context.Context) error {
		w.mu.Lock()
		m := w.members[id]
		w.mu.Unlock()
		if err := m.awaitLeader(ctx); err != nil && !in.Force {
			return api.WithHint(err, fmt.Sprintf("try again when the cluster has a leader; to delete it from this witness anyway, use --force and run on a member: raftvip node remove %s", m.status().Name))
		}
		done, err = w.Remove(ctx, in)
		return err
	})
	return done, err
}

// awaitLeader waits until the cluster can be asked.
func (m *member) awaitLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, leaderWithin)
	defer cancel()
	for {
		st := m.status()
		switch {
		case st.Leader != "", st.State == api.WitnessRemoved:
			return nil
		case st.State == api.WitnessFault:
			return fmt.Errorf("cluster %s: %s", m.cluster, st.Faults[0])
		}
		if wait.Sleep(ctx, 20*time.Millisecond) != nil {
			return fmt.Errorf("cannot reach cluster %s: no leader was heard within %s", m.cluster, leaderWithin)
		}
	}
}
