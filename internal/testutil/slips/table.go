// Package slips has the mistakes of an operator who migrates from keepalived, and judges a site by what it then
// prints and serves. The same table runs against a model in virtual time, and against the real programs.
package slips

import (
	"fmt"
	"strings"
)

// The machines of a site, by falling priority.
const (
	Master = iota
	Backup
	Third
)

// A Layout is a site before its migration.
type Layout struct {
	Machines int
	Unicast  bool
	// Moves is true for a site that cannot migrate in place.
	Moves bool
}

// Layouts are the columns of the table.
var Layouts = []Layout{{Machines: 2}, {Machines: 2, Unicast: true}, {Machines: 3}, {Machines: 3, Unicast: true}}

func (l Layout) String() string {
	if l.Moves {
		l.Moves = false
		return l.String() + " with a move"
	}
	if l.Unicast {
		return fmt.Sprint(l.Machines, " by unicast")
	}
	return fmt.Sprint(l.Machines, " by multicast")
}

// A Slip is a row of the table. After its commands, the operator does only what the last one has printed.
type Slip struct {
	Name string
	// Overrules is true if the operator tells migrate that no keepalived remains.
	Overrules bool
	commands  func(o *operator)
}

const (
	begin    = "raftvip migrate"
	undo     = "raftvip migrate --undo"
	finish   = "raftvip migrate --finish"
	keepVRRP = " --keep-vrrp"
)

// The steps at which a command is interrupted, by the beginning of their progress lines.
var (
	firstSteps  = []string{"stopping keepalived", "starting raftvip", "waiting until raftvip is ready"}
	secondSteps = []string{"asking ", "has taken over", "stopping keepalived", "starting raftvip", "waiting until this node is a full member", "waiting until VRRP is off", "watching for"}
	// A migration in place has these instead.
	firstStepsInPlace  = []string{"starting raftvip", "without its scripts", "disabling keepalived", "waiting until raftvip is ready"}
	secondStepsInPlace = []string{"asking ", "starting raftvip", "may serve what", "without its scripts", "disabling keepalived", "waiting until VRRP is off", "watching for"}
)

// All returns the rows.
func All(layout Layout) []Slip {
	first, second := firstStepsInPlace, secondStepsInPlace
	if layout.Moves {
		first, second = firstSteps, secondSteps
	}
	all := []Slip{
		{Name: "no flag for a third machine", commands: func(o *operator) { o.run(Master, o.begin()) }},
		{Name: "a flag for a further machine", commands: func(o *operator) { o.run(Master, o.begin()+keepVRRP) }},
		{Name: "no flag for the token", commands: func(o *operator) {
			line := o.begin()
			o.refused(Master, strings.TrimSuffix(line, " --token-file -"), "--token-file is missing")
			o.run(Master, line)
		}},
		{Name: "the line where it was printed", commands: func(o *operator) { o.refused(Backup, o.begin(), "is for another machine") }},
		{Name: "the line where it was printed, with force", commands: func(o *operator) { o.refused(Backup, o.begin()+" --force", "is for another machine") }},
		{Name: "the second line on the first machine", commands: func(o *operator) {
			o.refused(Backup, o.lineIn(o.run(Master, o.begin()+keepVRRP)), "is for another machine")
		}},
		{Name: "the master first", commands: func(o *operator) { o.refused(Master, begin, "on the backup first") }},
		{Name: "the master last", commands: func(o *operator) { o.run(o.last(), o.begin()) }},
		{Name: "the first command twice", commands: func(o *operator) {
			line := o.begin()
			o.begin()
			o.run(Master, line)
		}},
		{Name: "the first command on two machines", commands: func(o *operator) {
			line := o.begin()
			o.run(o.last(), begin+" --force")
			if o.last() != Master {
				line = o.lineIn(o.run(Master, line))
			}
			o.refused(o.last(), line, "a migration of its own")
		}},
		{Name: "the line twice", commands: func(o *operator) {
			line := o.begin()
			o.run(Master, line)
			o.run(Master, line)
		}},
		{Name: "one line on all machines", commands: func(o *operator) {
			line := o.begin()
			o.run(Master, line)
			o.run(o.last(), line)
		}},
		{Name: "finish on the first machine", commands: func(o *operator) {
			o.begin()
			o.refused(Backup, finish, "the only one that runs raftvip")
		}},
		{Name: "finish on the second machine", Overrules: true, commands: func(o *operator) {
			o.run(Master, o.begin()+keepVRRP)
			o.run(Master, finish)
		}},
		{Name: "an expired token", commands: func(o *operator) { o.refused(Master, o.site.Expired(Backup, o.begin()), "paste the new line") }},
		{Name: "undo on the first machine", commands: func(o *operator) {
			line := o.begin()
			o.run(Backup, undo)
			o.refused(Master, line, "paste the new line")
		}},
		{Name: "undo on the second machine", commands: func(o *operator) {
			line := o.begin()
			o.run(Master, line)
			o.run(Master, undo)
			o.refused(Master, line, "paste the new line")
		}},
	}
	for _, step := range first {
		all = append(all, Slip{Name: "the first command ends at " + step, commands: func(o *operator) { o.interrupt(Backup, begin, step) }})
	}
	for _, step := range second {
		all = append(all, Slip{Name: "the line ends at " + strings.TrimSpace(step), commands: func(o *operator) { o.interrupt(Master, o.begin(), step) }})
	}
	return all
}
