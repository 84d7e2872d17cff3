package check

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/display"
)

// Kinds of trackers.
const (
	KindScript    = "script"
	KindInterface = "interface"
	KindProcess   = "process"
	KindFile      = "file"
	KindStatic    = "static"
)

// defaultPriority is the priority of a node whose file names no instance.
const defaultPriority = 100

// A Term is the effect of one tracker on one instance.
type Term struct {
	Kind string `json:"kind"` // KindScript, KindInterface, KindProcess, KindFile or KindStatic
	Name string `json:"name"`
	// Weight is as configured. With 0, a failure is a fault and does not change the priority.
	// Reverse inverts the sign of the applied weight, and with weight 0 makes OK the fault.
	Weight  int  `json:"weight"`
	Reverse bool `json:"reverse,omitempty"`
	// SelectsOwner: the script is expected to pass only on the node that should own.
	SelectsOwner bool `json:"selects_owner,omitempty"`
	// Known is false before the first result; then OK is false too.
	Known bool `json:"known"`
	// OK: the script succeeds (after rise and fall), the interface is up, as many processes
	// run as should (all after their delays), or the number in the file is 0 or, with a
	// weight, does not lower the priority.
	OK bool `json:"ok"`
	// Value is the number in a file. It is multiplied with the weight.
	Value int `json:"value,omitempty"`
	// Applied is what is added to the priority now; nothing before the first result.
	Applied int `json:"applied"`
	// Detail is the last result in words, such as "failed (exited with status 1)".
	Detail string `json:"detail,omitempty"`
	// Output is the end of what the failing script wrote.
	Output string `json:"output,omitempty"`
	// Stale explains why the script could not run or the process or file could not be watched, or
	// is "". It implies no failure of the checked service, so the last result still counts.
	Stale string `json:"stale,omitempty"`
	// Since is when OK last changed or, before the first result, when the wait began. It is
	// wall-clock time, for display only.
	Since time.Time `json:"since,omitzero"`
	// LastPassed is when a script that fails last started a successful run. It is for display too.
	LastPassed time.Time `json:"last_passed,omitzero"`
}

// Failing reports whether the tracker is known to be in its worse state.
func (t Term) Failing() bool {
	if t.Kind == KindFile && t.Weight != 0 {
		return t.Known && !t.OK
	}
	return t.Known && t.OK == t.Reverse
}

// product is the number in a file times the weight. Below minProduct it is a fault; above
// maxProduct it is capped (observed with keepalived 2.2.7).
func (t Term) product() int {
	p := t.Value * t.Weight
	if t.Reverse {
		p = -p
	}
	return min(p, maxProduct)
}

const minProduct, maxProduct = -253, 253

// gain is what the tracker adds to the priority in the state given by ok.
// A positive weight counts while OK, a negative one while not, and reverse turns
// the sign of what is counted (observed with keepalived 2.2.7: weight 6 reverse
// takes 6 off while the script succeeds).
func (t Term) gain(ok bool) int {
	switch {
	case t.Kind == KindFile && ok == t.OK:
		return max(t.product(), minProduct)
	case t.Kind == KindFile:
		return 0
	case ok != (t.Weight > 0):
		return 0
	case t.Reverse:
		return -t.Weight
	}
	return t.Weight
}

// fault returns the reason for which the tracker puts its instance in fault, or
// "".
func (t Term) fault() string {
	switch {
	case t.Kind == KindFile && t.Weight != 0 && t.Known && t.product() < minProduct:
		return fmt.Sprintf("%s %s %s: with its weight less than %d", t.Kind, t.Name, t.Detail, minProduct)
	case t.Weight != 0 || !t.Failing():
		return ""
	case t.Reverse:
		return fmt.Sprintf("%s %s %s (reverse: that is the fault)", t.Kind, t.Name, t.Detail)
	}
	s := fmt.Sprintf("%s %s %s", t.Kind, t.Name, t.Detail)
	if line := lastLine(t.Output); line != "" {
		s += ": " + line
	}
	return s
}

// An InstanceReport is the state of one vrrp_instance on this node.
type InstanceReport struct {
	Name string `json:"name"`
	// Unfiled: the node's file lacks the instance, so its priority does not count.
	Unfiled bool `json:"unfiled,omitempty"`
	// Base is the configured priority. Effective is that with all weights, limited
	// to 1..254; a base of 255 is never changed. Total is the sum before the limit.
	Base      int    `json:"base"`
	Effective int    `json:"effective"`
	Total     int    `json:"total"`
	Terms     []Term `json:"terms,omitempty"`
	// Faults says why the instance cannot be owned here; empty if it can.
	Faults []string `json:"faults,omitempty"`
	// Degraded: a weighted tracker is known to be in its worse state.
	Degraded bool `json:"degraded"`
	// Ready: each tracker has given a first result.
	Ready bool `json:"ready"`
	// NoPreempt and PreemptDelay are as configured.
	NoPreempt    bool          `json:"nopreempt"`
	PreemptDelay time.Duration `json:"preempt_delay"` // nanoseconds
}

// finish calculates everything that follows from Base and Terms.
func (r *InstanceReport) finish() {
	r.Total, r.Ready, r.Degraded, r.Faults = r.Base, true, false, nil
	for i := range r.Terms {
		t := &r.Terms[i]
		t.Applied = 0
		if !t.Known {
			r.Ready = false
		}
		// At 255 nothing that has a weight counts.
		if f := t.fault(); f != "" && (t.Weight == 0 || r.Base != 255) && !slices.Contains(r.Faults, f) {
			r.Faults = append(r.Faults, f)
		}
		if t.Weight != 0 && t.Known && r.Base != 255 {
			t.Applied = t.gain(t.OK)
			r.Total += t.Applied
			r.Degraded = r.Degraded || t.Failing()
		}
	}
	r.Effective = r.Base
	if r.Base != 255 {
		r.Effective = min(max(r.Total, 1), 254)
	}
}

// Healthy returns the effective priority while no tracker fails.
func (r InstanceReport) Healthy() int {
	if r.Base == 255 {
		return r.Base
	}
	total := r.Base
	for _, t := range r.Terms {
		total += t.gain(t.Kind == KindFile || !t.Reverse)
	}
	return min(max(total, 1), 254)
}

// Arithmetic shows how the effective priority comes about: the base, the terms
// that are applied, and in parentheses what is missing. Examples:
//
//	101
//	107 = 101 + 6 chk_lb
//	97 = 101 - 4 chk_sshd (chk_lb is failing, would add 6)
//	254 = 250 + 50 chk_lb (300, limited to 254)
func (r InstanceReport) Arithmetic() string {
	var b strings.Builder
	fmt.Fprint(&b, r.Effective)
	if slices.ContainsFunc(r.Terms, func(t Term) bool { return t.Applied != 0 }) {
		fmt.Fprintf(&b, " = %d", r.Base)
	}
	var notes []string
	weighted := false
	for _, t := range r.Terms {
		weighted = weighted || t.Weight != 0
		switch missing := t.gain(!t.OK); {
		case t.Applied > 0:
			fmt.Fprintf(&b, " + %d %s", t.Applied, t.Name)
		case t.Applied < 0:
			fmt.Fprintf(&b, " - %d %s", -t.Applied, t.Name)
		case t.Weight == 0 || r.Base == 255:
		case !t.Known:
			notes = append(notes, t.Name+" has no result yet")
		case missing <= 0:
		case t.OK:
			notes = append(notes, fmt.Sprintf("%s ok (reverse), would add %d if it failed", t.Name, missing))
		case t.Kind == KindInterface:
			notes = append(notes, fmt.Sprintf("%s is down, would add %d", t.Name, missing))
		default:
			notes = append(notes, fmt.Sprintf("%s is failing, would add %d", t.Name, missing))
		}
	}
	switch {
	case r.Base == 255 && weighted:
		notes = append(notes, "255 is the address owner: weights do not count")
	case r.Effective != r.Total:
		notes = append(notes, fmt.Sprintf("%d, limited to %d", r.Total, r.Effective))
	}
	if len(notes) > 0 {
		fmt.Fprintf(&b, " (%s)", strings.Join(notes, "; "))
	}
	return b.String()
}

// Lowered names the weighted trackers that are in their worse state and says what they
// cost, such as "chk_lb failing: 106 to 101"; "" if there is none.
func (r InstanceReport) Lowered() string {
	var bad []string
	full := r.Total
	for _, t := range r.Terms {
		if t.Weight == 0 || !t.Failing() || r.Base == 255 {
			continue
		}
		full += t.gain(!t.OK) - t.gain(t.OK)
		word := " failing"
		switch {
		case t.Kind == KindFile:
			word = " " + t.Detail
		case t.Reverse:
			word = " ok (reverse)"
		case t.Kind == KindInterface:
			word = " down"
		}
		bad = append(bad, t.Name+word)
	}
	if len(bad) == 0 {
		return ""
	}
	return fmt.Sprintf("%s: %d to %d", strings.Join(bad, ", "), min(max(full, 1), 254), r.Effective)
}

// Awaited names the trackers that have no result yet, or "" if there are none, and returns when the
// wait began.
func (r Report) Awaited() string {
	var names []string
	var since time.Time
	for _, in := range r.Instances {
		for _, t := range in.Terms {
			if t.Known || slices.Contains(names, t.Name) {
				continue
			}
			names = append(names, t.Name)
			if since.IsZero() || !t.Since.IsZero() && t.Since.Before(since) {
				since = t.Since
			}
		}
	}
	if len(names) == 0 || since.IsZero() {
		return strings.Join(names, ", ")
	}
	return strings.Join(names, ", ") + " since " + since.UTC().Format("15:04:05 MST")
}

// A Report is the health of one ownership group on this node, as sent to the leader. It is
// immutable once published.
type Report struct {
	// Ready is true if all instances are ready.
	Ready bool `json:"ready"`
	// Faults are the reasons why the node cannot own, of all instances, each once.
	Faults []string `json:"faults,omitempty"`
	// Degraded is true if any instance is degraded.
	Degraded bool `json:"degraded"`
	// Priority is the effective priority of the group on this node; see [Combine].
	Priority int `json:"priority"`
	// Preferred is true if Priority includes the cluster's preference for this node.
	Preferred bool `json:"preferred,omitempty"`
	// NoPreempt: some instance has nopreempt. PreemptDelay is the longest one.
	NoPreempt    bool             `json:"nopreempt"`
	PreemptDelay time.Duration    `json:"preempt_delay"` // nanoseconds
	Instances    []InstanceReport `json:"instances,omitempty"`
	// Omitted counts the instances that were left out to shorten a health report.
	Omitted int `json:"omitted,omitempty"`
}

// Combine joins the reports of instances that move together.
//
// A fault of one is a fault of all. The priority is that of the instance if
// there is one, else the sum of all: then the loss of any of them counts, and
// when the files of two nodes agree on which node is better, so does the sum.
// (With the minimum the loss of all others would go unseen, with the maximum that
// of the worst.) Sums can be above 255. Package health compares those of files
// with different instances. A node without instances has priority 100.
func Combine(instances []InstanceReport) Report {
	r := Report{Ready: true, Instances: instances}
	for _, in := range instances {
		r.Ready = r.Ready && in.Ready
		r.Degraded = r.Degraded || in.Degraded
		r.Priority += in.Effective
		r.NoPreempt = r.NoPreempt || in.NoPreempt
		r.PreemptDelay = max(r.PreemptDelay, in.PreemptDelay)
		for _, f := range in.Faults {
			if !slices.Contains(r.Faults, f) {
				r.Faults = append(r.Faults, f)
			}
		}
	}
	if len(instances) == 0 {
		r.Priority = defaultPriority
	}
	return r
}

// Lowered joins the Lowered texts of the instances, with their names if there are several.
func (r Report) Lowered() string {
	var parts []string
	for _, in := range r.Instances {
		if text := in.Lowered(); text != "" {
			if len(r.Instances) > 1 {
				text = in.Name + ": " + text
			}
			parts = append(parts, text)
		}
	}
	return strings.Join(parts, "; ")
}

// Arithmetic shows how Priority comes about, in one line.
func (r Report) Arithmetic() string {
	if r.Preferred {
		return fmt.Sprintf("%d = %d + %d preferred", r.Priority, r.Priority-preference, preference)
	}
	if r.Omitted > 0 {
		return fmt.Sprintf("%d = sum of %d instances", r.Priority, len(r.Instances)+r.Omitted)
	}
	r.Instances = r.Filed()
	switch len(r.Instances) {
	case 0:
		return fmt.Sprintf("%d (default)", r.Priority)
	case 1:
		return r.Instances[0].Arithmetic()
	}
	isMany := len(r.Instances) > mostListed
	var parts []string
	for _, in := range r.Instances {
		if text := in.Arithmetic(); !isMany || text != fmt.Sprint(in.Effective) {
			parts = append(parts, in.Name+": "+text)
		}
	}
	switch {
	case !isMany:
		return fmt.Sprintf("%d = sum of %s", r.Priority, strings.Join(parts, ", "))
	case len(parts) == 0:
		return fmt.Sprintf("%d = sum of %d instances", r.Priority, len(r.Instances))
	}
	return fmt.Sprintf("%d = sum of %d instances, with %s", r.Priority, len(r.Instances), strings.Join(parts[:min(len(parts), mostListed)], ", "))
}

// mostListed is how many instances Arithmetic shows. Of more, it shows only some that a check affects.
const mostListed = 16

// maxLine is the greatest length in bytes of a line of output in a reason.
const maxLine = 120

// lastLine returns the last line of s, shortened to maxLine bytes.
func lastLine(s string) string {
	s = strings.TrimSpace(s[strings.LastIndexByte(s, '\n')+1:])
	if len(s) <= maxLine {
		return s
	}
	return display.Cut(s, maxLine) + "..."
}
