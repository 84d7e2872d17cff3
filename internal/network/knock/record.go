package knock

import (
	"time"

	"github.com/raftvip/raftvip/internal/api"
	"github.com/raftvip/raftvip/internal/sys/tcpport"
)

const (
	// timeout is how long a knock waits, and the pause between two that fail.
	timeout = 400 * time.Millisecond
	// maxMisses is how many knocks in a row must fail. Fewer can be a reload, a move or packet loss.
	maxMisses = 5
	// ClosedAfter is for how long a port has failed when it is reported as closed.
	ClosedAfter = maxMisses * timeout
	// probation is how many knocks a port must answer in quick succession. A firewall that limits the rate of
	// connections then shows at once, and does not pass for an outage later. iptables' "recent" counts up to 20.
	probation = 21
	// rarely is how often a port is tested that has such a limit, or has long been closed.
	rarely = 30 * time.Second
	// After hopefulMisses, a port that has stopped is tested only every patiently. The knocks themselves
	// may keep a new rate limit in force.
	hopefulMisses, patiently = 20, 8 * time.Second
)

// A record is what this node has learnt about one target. Its methods have no effects.
type record struct {
	// answers counts the answers up to probation, and misses the failures since the last answer.
	answers, misses int
	// limited is set if the port has stopped during its probation, and stopped if it has at another time.
	limited, stopped bool
	// onlyVirtual is set for a member's own address that has never answered, if a virtual one has answered there since.
	onlyVirtual bool
	// neverOpen is set from the second miss until the first answer, and outlasts a rest.
	neverOpen bool
	// last is the result of the latest knock, which was at a time. It is "" if there has been none since the
	// target was planned, or if obstacle has prevented it.
	last     tcpport.Answer
	at       time.Time
	obstacle string
}

// step takes the result of a knock that began at a time.
func (r record) step(answer tcpport.Answer, obstacle error, at time.Time) record {
	r.last, r.at, r.obstacle = answer, at, ""
	switch {
	case obstacle != nil:
		r.obstacle = obstacle.Error()
	case answer == tcpport.Accepted && r.stopped:
		r = record{answers: 1, last: answer, at: at} // a new rate limit may have stopped it
	case answer == tcpport.Accepted:
		r.answers, r.misses = min(r.answers+1, probation), 0
	case r.misses+1 < maxMisses, r.answers == 0, r.stopped:
		r.misses++
	case r.onProbation():
		r.limited, r.misses = true, 0
	default:
		r.stopped, r.misses = true, maxMisses
	}
	r.neverOpen = r.answers == 0 && (r.neverOpen || r.unanswered())
	return r
}

func (r record) onProbation() bool { return 0 < r.answers && r.answers < probation && !r.limited }

// unanswered allows for one knock that is lost in a move.
func (r record) unanswered() bool { return r.obstacle == "" && r.answers == 0 && r.misses > 1 }

// endsComparison reports whether a knock that only compares firewalls has missed twice.
func (r record) endsComparison() bool { return r.neverOpen || r.misses > 1 }

// resting returns the record of a target that is not planned now.
func (r record) resting() record {
	return record{answers: r.answers, limited: r.limited, stopped: r.stopped, onlyVirtual: r.onlyVirtual, neverOpen: r.neverOpen}
}

// due returns when the next knock should be sent. Regular ones are aligned, so that they wake the daemon together.
func (r record) due(every time.Duration) time.Time {
	switch {
	case r.obstacle != "":
	case r.limited:
		every = rarely
	case r.stopped && r.misses >= hopefulMisses:
		every = max(every, patiently)
	case r.stopped:
		every = min(every, ownerEvery)
	case r.answers == 0:
		every = min(time.Duration(r.misses)*ownerEvery, rarely)
	case r.misses > 0:
		return r.at.Add(timeout)
	case r.onProbation():
		return r.at
	}
	return r.at.Add(r.at.Truncate(every).Add(every).Sub(r.at)) // keeps the monotonic clock
}

// state returns the verdict on the target, and its reason.
func (r record) state() (api.PortState, string) {
	switch {
	case r.obstacle != "":
		return api.PortUnverified, r.obstacle
	case r.last == "", r.onProbation():
		return api.PortUnverified, "the test has only just begun"
	case r.stopped:
		return api.PortClosed, "connections are " + string(r.last)
	case r.answers == 0:
		return api.PortUnverified, "it has never answered; connections are " + string(r.last)
	case r.limited:
		return api.PortUnverified, "a firewall seems to limit the rate of connections, so it is tested rarely"
	}
	return api.PortOpen, ""
}
