package policy

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/raftvip/raftvip/internal/policy/cause"
)

// A Source is a kind of health signal. Its value is the word that operators read.
type Source string

// The sources.
const (
	Script  Source = "script"
	Process Source = "process"
	File    Source = "file"
	Link    Source = "interface"
	Service Source = "service"
	URL     Source = "check"
)

// An Effect is what a failure means for its node.
type Effect int

// The effects.
const (
	MayNotOwn Effect = iota + 1
	// Unselected is MayNotOwn by design: the signal selects the one node with a role.
	Unselected
	// RanksLast lets the node own, but only if no node has fewer such failures.
	RanksLast
	LowersPriority
)

// A Failure is a health signal that fails on a node.
type Failure struct {
	Source Source
	Name   string
	Effect Effect
	// Unnoticed is how long before it counted a service or URL was last seen to work.
	Unnoticed time.Duration
}

func (f Failure) String() string { return string(f.Source) + " " + f.Name }

// Failures are those of one node.
type Failures []Failure

// Down returns those that rank the node last.
func (all Failures) Down() Failures {
	return slices.DeleteFunc(slices.Clone(all), func(f Failure) bool { return f.Effect != RanksLast })
}

// Names returns the names of those from a source.
func (all Failures) Names(source Source) (names []string) {
	for _, f := range all {
		if f.Source == source {
			names = append(names, f.Name)
		}
	}
	return names
}

// maxNamed limits the failures in a message.
const maxNamed = 8

// unexpected names the failures that a takeover may have caused, or returns "". A move takes no link down.
func (all Failures) unexpected() string {
	var names []string
	for _, f := range all {
		if f.Source != Link && f.Effect != Unselected && len(names) < maxNamed {
			names = append(names, f.String())
		}
	}
	return strings.Join(names, ", ")
}

// whyDown says what ranks the node last, as the reason of a move.
func (n Node) whyDown() string {
	var parts []string
	if units := n.Failures.Names(Service); len(units) > 0 {
		parts = append(parts, cause.ServiceDown.Text(strings.Join(units, ", "), n.name()))
	}
	for _, url := range n.Failures.Down().Names(URL) {
		parts = append(parts, cause.CheckFails.Text(url, n.name()))
	}
	return strings.Join(parts, ", and ")
}

// A shortfall is how many more addresses and services one node lacks than another. It is the only measure of
// "serves better". A failover goes by order, because some node must own. A move that nothing forces must
// fall short in neither number.
type shortfall struct{ addresses, services int }

func (n Node) shortOf(other Node) shortfall {
	return shortfall{n.Coverage.Missing - other.Coverage.Missing, len(n.Failures.Down()) - len(other.Failures.Down())}
}

// order is negative if the first node serves better. Addresses count before services.
func (s shortfall) order() int { return cmp.Or(s.addresses, s.services) }
