package vrrpcompat

import (
	"fmt"
	"net/netip"
	"slices"
	"time"
)

// A State is a state of RFC 9568 section 6.3. The zero State is Initialize.
type State uint8

// The states.
const (
	Initialize State = iota
	Backup
	Master // "Active" in RFC 9568
)

// String returns the name of the state in lower case.
func (s State) String() string {
	switch s {
	case Initialize:
		return "initialize"
	case Backup:
		return "backup"
	case Master:
		return "master"
	}
	return fmt.Sprintf("state %d", uint8(s))
}

// DefaultDownTimerAdverts is the number of missed advertisements after which a
// master is dead: RFC 9568 section 6.1.
const DefaultDownTimerAdverts = 3

// MachineConfig configures a [Machine]. The terms are those of RFC 9568 section 6.1 and of
// keepalived.
type MachineConfig struct {
	Version  Version
	Priority uint8         // 1 to 255
	Interval time.Duration // between advertisements, see Advertisement
	Source   netip.Addr    // this router's source address; breaks ties
	// NoPreempt leaves a live master of lower priority in place.
	NoPreempt bool
	// PreemptDelay leaves such a master in place for this long after its first advertisement.
	PreemptDelay time.Duration
	// Accept makes a master that is not the address owner accept packets sent to the virtual
	// addresses.
	Accept bool
	// DownTimerAdverts is the number of missed advertisements after which the
	// master is dead; 0 means DefaultDownTimerAdverts.
	DownTimerAdverts int
	// LowerPrioNoAdvert stops a master from answering an advertisement of lower priority at once.
	LowerPrioNoAdvert bool
	// HigherPrioSendAdvert makes a master send one more advertisement when it yields.
	HigherPrioSendAdvert bool
	// Hybrid lets the machine become master only while it is entitled (see Machine.BecomeOwner).
	Hybrid bool
}

// A Machine is the state machine of one virtual router on one interface. It is not safe for
// concurrent use. The times passed to it must not go backwards. Every call that takes a time may
// change Deadline.
type Machine struct {
	config   MachineConfig
	state    State
	entitled bool
	members  []netip.Addr
	// continues makes the next Startup enter Master; see BecomeOwner.
	continues bool

	// deadline is the end of the running timer: Adver_Timer of a Master,
	// Active_Down_Timer of a Backup. ticking tells whether one is running.
	deadline time.Duration
	ticking  bool
	// interval is Active_Adver_Interval: our own, or learnt from the master.
	interval time.Duration
	// master is the master that was accepted last, while we are Backup.
	master speaker
	// vacant means that no other router has been master since this one was, or for a whole down
	// interval. It is false after start-up, when that is unknown.
	vacant bool
	// preemptAt is the end of the preempt delay while delaying.
	preemptAt time.Duration
	delaying  bool
	duplicate duplicate
}

// A speaker is another router that was heard as master.
type speaker struct {
	known    bool
	resigned bool // its last advertisement had priority 0
	// outranked is set if it resigned when this machine could have preempted it.
	outranked bool
	addr      netip.Addr
	priority  uint8
	heardAt   time.Duration
}

// NewMachine returns a machine in state Initialize. It panics if the version, priority or interval
// is invalid, so the caller must validate them.
func NewMachine(c MachineConfig) *Machine {
	if c.Version != V2 && c.Version != V3 {
		panic(fmt.Sprintf("vrrpcompat: version %d: must be 2 or 3", c.Version))
	}
	if c.Priority == PriorityLeaving {
		panic("vrrpcompat: priority 0: must be between 1 and 255")
	}
	if err := ValidInterval(c.Version, c.Interval); err != nil {
		panic("vrrpcompat: " + err.Error())
	}
	if c.DownTimerAdverts <= 0 {
		c.DownTimerAdverts = DefaultDownTimerAdverts
	}
	c.Source = bare(c.Source)
	return &Machine{config: c, entitled: !c.Hybrid, interval: c.Interval}
}

// State returns the state of the machine.
func (m *Machine) State() State { return m.state }

// Entitled reports whether the machine may become master. It is always true without Hybrid.
func (m *Machine) Entitled() bool { return m.entitled }

// Priority returns the priority with which a master advertises.
func (m *Machine) Priority() uint8 { return m.config.Priority }

// Accepts reports whether packets to the virtual addresses are accepted now. That needs a master
// that is the address owner or has Accept set (RFC 9568 section 6.4.3).
func (m *Machine) Accepts() bool {
	return m.state == Master && (m.config.Priority == PriorityOwner || m.config.Accept)
}

// Deadline returns when Expire must be called next. ok is false if no timer is running.
func (m *Machine) Deadline() (at time.Duration, ok bool) { return m.deadline, m.ticking }

// Master returns the other router that is known to be master, with its advertisement interval and
// the time of its last advertisement. ok is false if that router has resigned or has been silent
// for the down interval, and while this machine is master.
func (m *Machine) Master() (addr netip.Addr, priority uint8, interval, heardAt time.Duration, ok bool) {
	if s := m.master; m.state == Backup && s.known && !s.resigned {
		return s.addr, s.priority, m.interval, s.heardAt, true
	}
	return netip.Addr{}, 0, 0, 0, false
}

// SkewTime returns Skew_Time, the extra wait after missed advertisements that lets the router of
// highest priority take over first. It is a fraction of a second in version 2 (RFC 3768 section
// 6.1), and of the master's interval in version 3 (RFC 9568 section 6.1). As in keepalived, it is
// not rounded to centiseconds, which would merge priorities at short intervals.
func SkewTime(version Version, priority uint8, interval time.Duration) time.Duration {
	if version == V2 {
		interval = time.Second
	}
	return time.Duration(256-int(priority)) * interval / 256
}

// skew returns Skew_Time for the interval of the current master.
func (m *Machine) skew() time.Duration {
	return SkewTime(m.config.Version, m.config.Priority, m.interval)
}

// DownInterval returns Active_Down_Interval: how long a Backup waits for the
// master's next advertisement.
func (m *Machine) DownInterval() time.Duration {
	return time.Duration(m.config.DownTimerAdverts)*m.interval + m.skew()
}

func (m *Machine) startTimer(at time.Duration) { m.deadline, m.ticking = at, true }

func (m *Machine) stopTimer() { m.deadline, m.ticking = 0, false }

// SetMembers sets the source addresses of the other cluster members. Only a hybrid machine uses
// them.
func (m *Machine) SetMembers(addrs []netip.Addr) {
	m.members = m.members[:0]
	for _, a := range addrs {
		m.members = append(m.members, bare(a))
	}
}

func (m *Machine) isMember(addr netip.Addr) bool {
	return m.config.Hybrid && slices.Contains(m.members, addr)
}

// SetSource changes this router's source address.
func (m *Machine) SetSource(addr netip.Addr) { m.config.Source = bare(addr) }

// Reconfigure changes all settings except Source and keeps the state. A Master advertises at once,
// because its interval may have changed. A machine that stops being hybrid becomes entitled. One
// that becomes hybrid stays entitled.
func (m *Machine) Reconfigure(now time.Duration, c MachineConfig) []Action {
	next := NewMachine(c).config
	next.Source = m.config.Source
	m.config = next
	if !next.Hybrid && !m.entitled {
		if m.entitled = true; m.state == Backup && !m.ticking {
			m.startTimer(now + m.DownInterval())
		}
	}
	if m.state == Master {
		m.interval = next.Interval
		return m.assert(now)
	}
	return m.SetPriority(now, next.Priority)
}

// SetPriority changes the priority, 1 to 255; 0 counts as 1. A Master uses it in its next
// advertisement, and a Backup for the next one that it receives. An entitled Backup that becomes
// the address owner (255) becomes master at once.
func (m *Machine) SetPriority(now time.Duration, p uint8) []Action {
	m.config.Priority = max(p, 1)
	if p == PriorityOwner && m.state == Backup && m.entitled {
		return m.becomeMaster(now, "is the address owner now (priority 255)")
	}
	return nil
}
