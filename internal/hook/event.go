package hook

import "fmt"

// An Event is a state change of a subject, or another event that keepalived reports, such as a
// priority change.
type Event struct {
	Subject
	What     string
	Priority int
}

// Events that are not states.
const (
	lowerPriority  = "MASTER_RX_LOWER_PRI"
	priorityChange = "_PRIORITY" // after MASTER or BACKUP
)

// Line is what keepalived 2.2.7 writes to a FIFO.
func (e Event) Line() string {
	return fmt.Sprintf("%s \"%s\" %s %d\n", e.Kind, e.Name, e.What, e.Priority)
}

// Words returns the arguments that are appended to the notify command.
func (e Event) Words() []string { return []string{e.Kind, e.Name, e.What, fmt.Sprint(e.Priority)} }

// between returns the events that lead from one state of a subject to the next.
func between(old, now Present) []Event {
	event := func(what string) []Event { return []Event{{now.Subject, what, now.Priority}} }
	switch {
	case now.State == Unknown:
		return nil
	case now.State != old.State, now.State == Master && now.Ownership != old.Ownership:
		return event(string(now.State))
	}
	var out []Event
	if now.Hooks.Priorities && now.Priority != old.Priority && now.State != Fault {
		out = event(string(now.State) + priorityChange)
	}
	if now.State == Master && now.Lower > old.Lower {
		out = append(out, event(lowerPriority)...)
	}
	return out
}
