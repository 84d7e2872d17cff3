package cloudfake

import (
	"slices"
	"strconv"
)

// An action is a change that goes on after its answer, and is over when it was asked after often
// enough.
type action struct {
	id       int
	kind     string
	on       string // what takes part in no other action until this is over
	left     int
	over     bool
	carryOut func()
}

type actions []*action

// start returns nil where something else is done on the same.
func (l *actions) start(steps int, kind, on string, carryOut func()) *action {
	if slices.ContainsFunc(*l, func(a *action) bool { return a.on == on && !a.over }) {
		return nil
	}
	a := &action{id: len(*l) + 1, kind: kind, on: on, left: steps, carryOut: carryOut}
	*l = append(*l, a)
	a.step()
	return a
}

// ask returns the action with an ID, a step further, or nil.
func (l actions) ask(id string) *action {
	n, err := strconv.Atoi(id)
	if err != nil || n < 1 || n > len(l) {
		return nil
	}
	l[n-1].step()
	return l[n-1]
}

func (a *action) step() {
	if !a.over && a.left == 0 {
		a.over = true
		a.carryOut()
	}
	a.left--
}

// as is the action in JSON, with the words of a cloud for its status.
func (a *action) as(running, over string) object {
	status := running
	if a.over {
		status = over
	}
	return object{"id": a.id, "status": status, "command": a.kind, "type": a.kind}
}
