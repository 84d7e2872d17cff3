package verdict

import "github.com/raftvip/raftvip/internal/api"

// tiebreak finds why one node of a pair could not go on without the other.
func tiebreak(j *judge) {
	if t := j.Tiebreak; t != nil && !t.Ready {
		for _, p := range t.Problems {
			j.add(api.Degraded, "%s", p.What)
		}
	}
}
