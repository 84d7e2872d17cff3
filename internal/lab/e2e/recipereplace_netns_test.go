package e2e

import (
	"regexp"
	"strings"
	"time"
)

// replacementEvent replaces the preferred machine by one that has neither its service running nor raftvip's file.
// Its priority without a file must be above that of the survivor.
func replacementEvent() recipeEvent {
	var hint string
	wipe := func(s *site) {
		s.run(s.first, "raftvip set --prefer "+s.first.Name)
		s.run(s.first, "systemctl stop raftvip "+s.recipe.service+" && rm -r /var/lib/raftvip && "+
			"mv "+ownFile+" "+keepalivedFile+" && cp /usr/share/raftvip/raftvip.conf "+ownFile)
	}
	join := func(s *site) {
		printed := s.run(s.second, "raftvip token create --replace "+s.first.Name)
		if !strings.Contains(printed, ownFile) {
			s.t.Errorf("token create does not name the file:\n%s", printed)
		}
		joined := s.run(s.first, regexp.MustCompile(joinCommand.String()+".*").FindString(printed)+" 2>&1")
		hint = regexp.MustCompile("echo include .*").FindString(joined)
		s.prints(s.second, "raftvip status --check", "degraded: "+s.second.Name+" serves 192.0.2.10; the file of "+s.first.Name+" lacks")
		s.prints(s.first, "raftvip doctor", "copy "+ownFile)
		time.Sleep(8 * time.Second) // it would have preempted by then
	}
	mend := func(s *site) { s.run(s.first, "systemctl start "+s.recipe.service+" && "+hint) }
	return recipeEvent{name: "replace", under: []manager{byRaftvip}, steps: []eventStep{
		{name: "a machine is wiped", do: wipe, outage: plannedOutage, cuts: true},
		{name: "it joins without its file", do: join, outage: plannedOutage},
		{name: "it takes the file that join has offered", do: mend, outage: plannedOutage},
	}}
}
