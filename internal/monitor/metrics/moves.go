package metrics

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/policy/cause"
)

// moves counts the entries of the history as they appear.
type moves struct {
	takeovers *prometheus.CounterVec
	gaps      *prometheus.HistogramVec

	mu      sync.Mutex
	seen    map[string]uint64 // by group: the highest number of an entry
	counted map[takeover]bool
}

// A takeover identifies a move. Its number cannot, because a stand-in's move is listed before it has its final one.
type takeover struct {
	group, to string
	at        time.Time
}

func newMoves() *moves {
	return &moves{
		seen: make(map[string]uint64),
		takeovers: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "raftvip_group_takeovers_total", Help: "Takeovers of the group by any node since this daemon started.",
		}, []string{"group", "reason"}),
		gaps: prometheus.NewHistogramVec(prometheus.HistogramOpts{
			Name: "raftvip_move_gap_seconds", Help: "Upper bound on the outage that clients saw when an address moved.",
			Buckets: []float64{0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 60},
		}, []string{"group", "kind"}),
	}
}

// collect counts what is new in the history. Moves from before the daemon started are left out:
// after a restart Prometheus would take them for new ones.
func (c *moves) collect(out chan<- prometheus.Metric, put putter, history func() []api.Move, started time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	newest, counted := make(map[string]uint64), make(map[takeover]bool)
	for _, m := range history() {
		newest[m.Group] = max(newest[m.Group], m.Seq)
		if m.Loss || m.To == "" || m.At.Before(started) {
			continue
		}
		id := takeover{m.Group, m.To, m.At.UTC().Round(0)}
		if counted[id] = true; c.counted[id] {
			continue
		}
		why := cause.Of(m.Reason)
		c.takeovers.WithLabelValues(m.Group, why.Label()).Inc()
		if m.Gap > 0 {
			c.gaps.WithLabelValues(m.Group, string(why.Kind())).Observe(m.Gap)
		}
	}
	for group := range c.seen {
		if _, exists := newest[group]; !exists {
			c.takeovers.DeletePartialMatch(prometheus.Labels{"group": group})
			c.gaps.DeletePartialMatch(prometheus.Labels{"group": group})
		}
	}
	c.seen, c.counted = newest, counted
	for group, seq := range newest {
		put(groupMoves, float64(seq), group)
		// increase() misses the first move unless its series was there before, with 0.
		for _, why := range cause.All() {
			c.takeovers.WithLabelValues(group, why.Label())
			c.gaps.WithLabelValues(group, string(why.Kind()))
		}
	}
	c.takeovers.Collect(out)
	c.gaps.Collect(out)
}
