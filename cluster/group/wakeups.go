package group

import (
	"github.com/raftvip/raftvip/internal/pair"
	"github.com/raftvip/raftvip/internal/wait"
)

// wakeups are the channels that wake the loops of Run. All but leadership are used with Signal.
type wakeups struct {
	leadership chan bool     // Raft's NotifyCh
	observed   chan struct{} // the role, the leader or the peers have changed: Run
	role       chan struct{} // Raft's role or leader may have changed: detectLeaderFailure
	renew      chan struct{} // this node began to lead, or was fenced out: Run
	pace       chan struct{} // extra heartbeats may be needed: sendExtraHeartbeats
	lease      chan struct{} // a lease may have begun: watchLease
	released   chan struct{} // voters may have to renew their promises: retryPromiseRenewal
	campaign   chan struct{} // this node has started an election: extendCampaigns
}

func newWakeups() wakeups {
	signal := func() chan struct{} { return make(chan struct{}, 1) }
	return wakeups{
		leadership: make(chan bool, 16),
		observed:   signal(),
		role:       signal(), renew: signal(), pace: signal(), lease: signal(), released: signal(), campaign: signal(),
	}
}

// Signal sends on c without blocking. If c is full, the pending signal has the same meaning.
func Signal(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// contactTimers wake a loop when heartbeats stop. In a healthy group they are reset before they fire.
type contactTimers struct {
	leader wait.Timer // one promise length after the leader was last heard
	lease  wait.Timer // when the lease ends
	peer   wait.Timer // when the other node of a pair is overdue
}

func newContactTimers(deadlines *wait.Deadlines, wake wakeups, vote *pair.Vote) contactTimers {
	return contactTimers{
		leader: deadlines.NewTimer(func() { Signal(wake.role) }),
		lease:  deadlines.NewTimer(func() { Signal(wake.lease) }),
		peer:   deadlines.NewTimer(vote.Alarm),
	}
}
