package grouprunner

import (
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/health"
	"github.com/raftvip/raftvip/internal/policy"
)

// Order ranks the nodes that may own in a group by their latest health reports. The election after
// the loss of a leader uses that order.
func (s *Set) Order(group, lost string) []string {
	reports := health.In(group, s.ranked.get(time.Now(), s.Seen))
	connected := func(id string) bool { return id != lost }
	now := s.Node.State()
	candidates := health.Candidates(now, group, "", reports, votes(s.Node.SuffragesIn(group)), connected, false)
	for i := range candidates {
		// Reports travel through the leader, so none has arrived during the timeout that detected
		// its loss.
		candidates[i].ReportAge = max(0, candidates[i].ReportAge-now.Heartbeat.Promise())
	}
	return policy.Rank(candidates, "")
}

// rankedFor is how long elections share one copy of the reports. All groups of a dead node ask at
// once, and a copy for each would start the garbage collector.
const rankedFor = 5 * time.Millisecond

// rankedReports are the reports that Order last used.
type rankedReports struct {
	mu   sync.Mutex
	at   time.Time
	seen map[string]health.Seen // never modified
}

func (r *rankedReports) get(now time.Time, read func() map[string]health.Seen) map[string]health.Seen {
	r.mu.Lock()
	defer r.mu.Unlock()
	if now.Sub(r.at) >= rankedFor {
		r.at, r.seen = now, read()
	}
	return r.seen
}
