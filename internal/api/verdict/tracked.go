package verdict

import (
	"github.com/raftvip/raftvip/internal/api"
)

// trackedServices reports each tracked service that is down. On an owner that is an outage.
func trackedServices(j *judge) {
	for _, g := range j.Groups {
		for _, n := range g.Nodes {
			for _, s := range n.Services {
				if s.State != api.ServiceDown || !j.member(n.Name).Alive {
					continue
				}
				kind, where := serviceDown, n.Name
				if n.Name == g.Owner {
					kind, where = ownerServiceDown, "the owner "+n.Name
				}
				text, fix := "is down", "on "+n.Name+", run: systemctl start "+s.Name
				if s.Error != "" {
					text, fix = "cannot be tracked", s.Error+"; fix that on "+n.Name+", or track another service"
				}
				p := j.Add(kind, n.Name, "service %s %s on %s", s.Name, text, where)
				p.Groups, p.Fix = []string{g.Name}, fix
			}
		}
	}
}
