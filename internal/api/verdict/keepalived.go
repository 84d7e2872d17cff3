package verdict

import "github.com/raftvip/raftvip/internal/api"

// keepalived finds a keepalived that this node should not run, or one that it lacks.
func keepalived(j *judge) {
	if text := j.Config.Unbalanced; text != "" {
		j.add(api.Degraded, "%s", text)
	}
	if text := j.Config.Rival; text != "" {
		j.add(api.Degraded, "%s; stop either it or raftvip", text)
	}
}
