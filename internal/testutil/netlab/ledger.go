package netlab

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// A Silence is a time in which nobody answered for an address.
type Silence struct {
	VIP      netip.Addr
	From, To time.Duration
}

// String gives the silence on one line.
func (s Silence) String() string {
	return fmt.Sprintf("%v was silent from %v for %v", s.VIP, s.From.Round(time.Millisecond), (s.To - s.From).Round(time.Millisecond))
}

// Silences returns the times between from and to, longer than least, without an answer for one
// of the addresses. The order of the answers does not matter.
func Silences(answers []Answer, vips []netip.Addr, from, to, least time.Duration) []Silence {
	var all []Silence
	for _, vip := range vips {
		instants := []time.Duration{from, to}
		for _, a := range answers {
			if a.VIP == vip && from < a.At && a.At < to {
				instants = append(instants, a.At)
			}
		}
		slices.Sort(instants)
		for i, at := range instants[1:] {
			if at-instants[i] > least {
				all = append(all, Silence{vip, instants[i], at})
			}
		}
	}
	return all
}

// An Excuse is a fault that was injected, and what it may cost.
type Excuse struct {
	Fault string
	// From and To are when a silence may begin.
	From, To time.Duration
	// Budget is how long each address may be silent for it in all.
	Budget time.Duration
}

// A Charge is what the faults of one name have cost.
type Charge struct {
	Fault string
	Count int
	// Total and Longest are of the silences of all addresses.
	Total, Longest time.Duration
}

// Attribute is the ledger of availability, promise P2: it charges each silence to the fault
// during which it began. The charges are sorted by name. A silence without a fault, or beyond
// its budget, is unexcused.
func Attribute(silences []Silence, excuses []Excuse) (charges []Charge, unexcused []Silence) {
	unexcused = slices.Clone(silences)
	for _, e := range excuses {
		i, found := slices.BinarySearchFunc(charges, e.Fault, func(c Charge, name string) int { return cmp.Compare(c.Fault, name) })
		if !found {
			charges = slices.Insert(charges, i, Charge{Fault: e.Fault})
		}
		c, spent := &charges[i], map[netip.Addr]time.Duration{}
		c.Count++
		unexcused = slices.DeleteFunc(unexcused, func(s Silence) bool {
			length := s.To - s.From
			if s.From < e.From || s.From > e.To || spent[s.VIP]+length > e.Budget {
				return false
			}
			spent[s.VIP] += length
			c.Total, c.Longest = c.Total+length, max(c.Longest, length)
			return true
		})
	}
	return charges, unexcused
}
