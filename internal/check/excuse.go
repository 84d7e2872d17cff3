package check

import (
	"sync"
	"time"

	"github.com/raftvip/raftvip/internal/config"
)

// excuses records when the failures of each script did not count. The zero value has none.
type excuses struct {
	mu       sync.Mutex
	byScript map[string]excuse
}

type excuse struct {
	open    int // calls of Excuse that have not ended
	changed time.Time
}

// Excuse keeps the passing scripts of some instances from failing, in all runs that begin before end is
// called. A script may demand of an owner what a hook starts, and the daemon can hold that hook back.
func (k *Checks) Excuse(instances []*config.Instance) (end func()) {
	k.excuses.count(instances, 1)
	return func() { k.excuses.count(instances, -1) }
}

func (e *excuses) count(instances []*config.Instance, change int) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.byScript == nil {
		e.byScript = make(map[string]excuse)
	}
	for _, in := range instances {
		for _, s := range in.TrackScripts {
			e.byScript[s.Name] = excuse{e.byScript[s.Name].open + change, time.Now()}
		}
	}
}

// covers reports whether a failed run is excused. A role is lost whatever the hooks do.
func (e *excuses) covers(s *config.Script, started time.Time) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	x := e.byScript[s.Name]
	return !s.SelectsOwner && (x.open > 0 || started.Before(x.changed))
}
