package policy

import "fmt"

// An Outage is what a node must not own of a group, though it may own the rest: the instances
// that have a fault there while others have none. The zero value is none.
type Outage struct {
	Instances []string
	Addresses int // that these instances have, of Total in the group
	Total     int
	Reason    string // such as "instance B: script chk failed"
}

// In adds the outage to what the node has up, or could put up, of the rest. So the group goes to
// a node that can own all of it, and if there is none, to the one that can own most.
func (o Outage) In(t Coverage) Coverage {
	if o.Addresses == 0 {
		return t
	}
	reason := o.Reason
	if t.Missing > 0 {
		reason = fmt.Sprintf("%s; %s", reason, t.Reason)
	}
	return Coverage{Wanted: o.Total, Missing: min(t.Missing+o.Addresses, o.Total), Reason: reason}
}
