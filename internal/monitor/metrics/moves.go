package metrics

import (
	"regexp"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/raftvip/raftvip/internal/api"
)

// A cause is a class of moves. The history has their reasons as sentences (internal/owner and
// internal/policy write them), which as a label would have no bound.
type cause struct {
	reason string
	// kind is "planned" where the last owner gave the addresses up, else "failure".
	kind string
	text *regexp.Regexp
}

// causes are tried in order; the last one takes everything.
var causes = []cause{
	{"first", "planned", regexp.MustCompile(`^first owner`)},
	{"election", "failure", regexp.MustCompile(`^(election|handed over by \S+ which led without owning)`)},
	{"quorum", "failure", regexp.MustCompile(`^quorum is back`)},
	{"regained", "failure", regexp.MustCompile(`^(owns again|lease regained)`)},
	{"fault", "planned", regexp.MustCompile(`^fault of `)},
	{"service", "planned", regexp.MustCompile(`^service .* is down on`)},
	{"priority", "planned", regexp.MustCompile(`^\S+ has priority \d+, higher`)},
	{"transfer", "planned", regexp.MustCompile(`^requested with`)},
	{"drill", "planned", regexp.MustCompile(`^drill`)},
	{"drain", "planned", regexp.MustCompile(`^\S+ is drained`)},
	{"stop", "planned", regexp.MustCompile(`^\S+ (is stopping|leaves the cluster)`)},
	{"other", "planned", regexp.MustCompile(``)},
}

func causeOf(m api.Move) (c cause) {
	for _, c = range causes {
		if c.text.MatchString(m.Reason) {
			break
		}
	}
	return c
}

// moves counts the entries of the history as they appear.
type moves struct {
	takeovers *prometheus.CounterVec
	gaps      *prometheus.HistogramVec

	mu   sync.Mutex
	seen map[string]uint64 // by group: the newest entry that is counted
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
	newest := make(map[string]uint64)
	for _, m := range history() {
		newest[m.Group] = max(newest[m.Group], m.Seq)
		if m.Seq <= c.seen[m.Group] || m.Loss || m.To == "" || m.At.Before(started) {
			continue
		}
		cause := causeOf(m)
		c.takeovers.WithLabelValues(m.Group, cause.reason).Inc()
		if m.Gap > 0 {
			c.gaps.WithLabelValues(m.Group, cause.kind).Observe(m.Gap)
		}
	}
	for group := range c.seen {
		if _, exists := newest[group]; !exists {
			c.takeovers.DeletePartialMatch(prometheus.Labels{"group": group})
			c.gaps.DeletePartialMatch(prometheus.Labels{"group": group})
		}
	}
	c.seen = newest
	for group, seq := range newest {
		put(groupMoves, float64(seq), group)
		// increase() misses the first move unless its series was there before, with 0.
		for _, cause := range causes {
			c.takeovers.WithLabelValues(group, cause.reason)
			c.gaps.WithLabelValues(group, cause.kind)
		}
	}
	c.takeovers.Collect(out)
	c.gaps.Collect(out)
}
