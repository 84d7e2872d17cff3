package slips

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

const (
	// oneAnswersWithin is the longest time for which no machine, or two, may answer after a command.
	oneAnswersWithin = 15 * time.Second
	// takeover is longer than a backup with an advert_int of up to 1 s needs to replace a silent master.
	takeover = 5 * time.Second
	// maxCommands ends an operator whom the hints send in a circle.
	maxCommands = 12
	complete    = "The migration is complete"
)

// A Result is what a command has printed on both streams, and whether it has failed.
type Result struct {
	Text   string
	Failed bool
}

// A Site has machines on which keepalived runs, and raftvip is installed.
type Site interface {
	Run(machine int, line string) Result
	// Interrupt is Run with Ctrl-C as soon as the command has printed a text.
	Interrupt(machine int, line, text string) Result
	// Expired returns a line that a machine has printed, as it is after an hour.
	Expired(machine int, line string) string
	// MachineAt returns the machine that has an address.
	MachineAt(address string) int
	// Answering lists the machines that answer for the virtual address.
	Answering() []int
	// Keepaliveds lists the machines whose keepalived runs, or starts at the next boot.
	Keepaliveds() []int
	// Voters counts the voters of a machine's cluster.
	Voters(machine int) int
}

var (
	printedLine = regexp.MustCompile(`echo \S+ \| raftvip migrate .*`)
	renewal     = regexp.MustCompile(`run "raftvip migrate" on (\S+), and paste the new line here`)
)

// An operator types commands, and judges the site after each.
type operator struct {
	t      *testing.T
	site   Site
	layout Layout
	// The last command ran on machine, and gave result.
	machine int
	line    string
	result  Result
	typed   int
}

// Play makes the slip, and then follows the printed steps to the end of the migration.
func (s Slip) Play(t *testing.T, site Site, layout Layout) {
	o := &operator{t: t, site: site, layout: layout}
	s.commands(o)
	for !strings.Contains(o.result.Text, complete) {
		if o.typed > maxCommands {
			t.Fatalf("the migration is not complete after %d commands", o.typed)
		}
		o.follow()
	}
	if got := site.Voters(o.machine); got != layout.Machines {
		t.Errorf("the cluster has %d voters after the migration; want %d", got, layout.Machines)
	}
}

// follow takes the step that the last command has printed.
func (o *operator) follow() {
	said, here, line := o.result.Text, o.machine, o.line
	switch remaining := o.site.Keepaliveds(); {
	case renewal.MatchString(said):
		o.run(here, o.lineIn(o.run(o.site.MachineAt(renewal.FindStringSubmatch(said)[1]), begin)))
	case strings.Contains(said, `run "`+undo+`" here, and paste the line again`):
		o.run(here, undo)
		o.run(here, line)
	case strings.Contains(said, `run "`+begin+`" on the backup first`):
		o.begin()
	case printedLine.MatchString(said) && len(remaining) > 0:
		o.run(remaining[0], o.lineIn(o.result))
	case strings.Contains(said, "run here: "+finish):
		o.run(here, finish)
	case o.result.Failed && strings.Contains(said, "repeat this command"):
		o.run(here, line)
	default:
		o.t.Fatalf("%q on machine %d has printed no next step", line, here)
	}
}

// last returns the third machine, or the master of two.
func (o *operator) last() int {
	if o.layout.Machines > Third {
		return Third
	}
	return Master
}

// begin migrates the backup, and returns the printed line.
func (o *operator) begin() string { return o.lineIn(o.run(Backup, begin)) }

func (o *operator) lineIn(r Result) string {
	line := printedLine.FindString(r.Text)
	if line == "" {
		o.t.Fatalf("%q on machine %d has printed no line for the next machine", o.line, o.machine)
	}
	return line
}

func (o *operator) run(machine int, line string) Result {
	return o.judge(machine, line, o.site.Run(machine, line))
}

func (o *operator) refused(machine int, line, text string) {
	if r := o.run(machine, line); !r.Failed || !strings.Contains(r.Text, text) {
		o.t.Errorf("%q on machine %d: failed is %v; want a failure with %q", line, machine, r.Failed, text)
	}
}

// interrupt gives a keepalived the time to take over, because nothing watches for it any more.
func (o *operator) interrupt(machine int, line, step string) {
	r := o.site.Interrupt(machine, line, step)
	if r.Failed && !strings.Contains(r.Text, "error: interrupted") {
		o.t.Errorf("%q on machine %d fails after Ctrl-C without saying that it was interrupted", line, machine)
	}
	time.Sleep(takeover)
	o.judge(machine, line, r)
}

func (o *operator) judge(machine int, line string, r Result) Result {
	o.machine, o.line, o.result = machine, line, r
	o.typed++
	o.t.Logf("machine %d# %s\n%s", machine, line, r.Text)
	if remaining := o.site.Keepaliveds(); strings.Contains(r.Text, complete) && len(remaining) > 0 {
		o.t.Fatalf("the command says %q, but keepalived can serve on the machines %v", complete, remaining)
	}
	for began := time.Now(); ; time.Sleep(100 * time.Millisecond) {
		answering := o.site.Answering()
		if len(answering) == 1 {
			return r
		}
		if time.Since(began) > oneAnswersWithin {
			o.t.Fatalf("the machines %v answer %v after the command; want one", slices.Sorted(slices.Values(answering)), oneAnswersWithin)
		}
	}
}
