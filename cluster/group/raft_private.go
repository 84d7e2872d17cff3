package group

// Only this file and raft_repair.go touch private fields of hashicorp/raft. DESIGN.md, "Private
// fields", explains why the public API is not enough and what to check before an upgrade.

import (
	"fmt"
	"reflect"
	"strings"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// raftVersion is the version of hashicorp/raft whose private fields this file knows.
	raftVersion = "v1.8.0"
	// relaxFactor multiplies the heartbeat timeout of a follower while its leader is healthy.
	relaxFactor = 50
	// noLease is long enough to disable Raft's own leader lease. checkQuorum replaces it.
	noLease = 24 * time.Hour
)

// raftTimers changes the timeouts of a running Raft, which reads its configuration again whenever it
// sets a timer. Raft.ReloadConfig cannot do this: it does not change LeaderLeaseTimeout, and it
// requires LeaderLeaseTimeout <= HeartbeatTimeout <= ElectionTimeout.
// A caller must hold the lock while it changes a timeout.
type raftTimers struct {
	raft *raft.Raft
	conf *atomic.Value // Raft.conf, which holds a raft.Config
	// follower and leader are Raft.followerNotifyCh and Raft.leaderNotifyCh.
	follower, leader chan struct{}
	// token is the lock. A goroutine that waits on a sync.Mutex would stop the virtual clock of
	// testing/synctest, and Bootstrap holds this lock while it waits for Raft.
	token chan struct{}
	// current is the group's heartbeat timeout.
	current atomic.Int64
	// restarts counts the calls of restartElectionTimer.
	restarts int
}

// newRaftTimers finds the private fields of r. It detects a field that was renamed or changed its type.
// It cannot detect a field that changed its meaning.
func newRaftTimers(r *raft.Raft) (*raftTimers, error) {
	conf, err := privateField[atomic.Value](r, "conf")
	if err != nil {
		return nil, err
	}
	if _, ok := conf.Load().(raft.Config); !ok {
		return nil, fmt.Errorf("hashicorp/raft %s is required: the field conf of this version holds no raft.Config", raftVersion)
	}
	follower, err := privateField[chan struct{}](r, "followerNotifyCh")
	if err != nil {
		return nil, err
	}
	leader, err := privateField[chan struct{}](r, "leaderNotifyCh")
	if err != nil {
		return nil, err
	}
	return &raftTimers{raft: r, conf: conf, follower: *follower, leader: *leader, token: make(chan struct{}, 1)}, nil
}

// privateField returns a pointer to the named field of r, which must have type T. A dot selects a field of a field.
func privateField[T any](r *raft.Raft, name string) (*T, error) {
	f, want := reflect.ValueOf(r).Elem(), reflect.TypeFor[T]()
	for part := range strings.SplitSeq(name, ".") {
		if f.Kind() != reflect.Struct {
			f = reflect.Value{}
			break
		}
		f = f.FieldByName(part)
	}
	if !f.IsValid() || f.Type() != want {
		return nil, fmt.Errorf("hashicorp/raft %s is required: this version has no field %s of type %v", raftVersion, name, want)
	}
	return (*T)(f.Addr().UnsafePointer()), nil
}

// bindField sets to to the result of privateField.
func bindField[T any](r *raft.Raft, name string, to **T) (err error) {
	*to, err = privateField[T](r, name)
	return err
}

func (t *raftTimers) lock()   { t.token <- struct{}{} }
func (t *raftTimers) unlock() { <-t.token }

// timeout returns the group's heartbeat timeout.
func (t *raftTimers) timeout() time.Duration { return time.Duration(t.current.Load()) }

func (t *raftTimers) config() raft.Config { return t.conf.Load().(raft.Config) }

// set applies a heartbeat timeout. Raft's follower timeout is slightly shorter, because Raft
// records contact with the leader slightly later than the fence does.
func (t *raftTimers) set(timeout time.Duration) { t.store(timeout, timeout-wakeEarly, noLease) }

// relax lengthens Raft's HeartbeatTimeout until the next call of set. Raft then rarely checks for
// leader failure, and would send heartbeats just as rarely.
func (t *raftTimers) relax() { t.store(t.timeout(), relaxFactor*t.timeout(), noLease) }

// relaxed reports whether the longer HeartbeatTimeout is in effect.
func (t *raftTimers) relaxed() bool {
	c := t.raft.ReloadableConfig()
	return c.HeartbeatTimeout > c.ElectionTimeout
}

// setValid applies timeouts that pass raft.ValidateConfig.
func (t *raftTimers) setValid(timeout time.Duration) { t.store(timeout, timeout, timeout) }

func (t *raftTimers) store(election, heartbeat, lease time.Duration) {
	c := t.config()
	c.ElectionTimeout, c.HeartbeatTimeout, c.LeaderLeaseTimeout = election, heartbeat, lease
	t.conf.Store(c)
	t.current.Store(int64(election))
}

// restartElectionTimer gives a candidate another one to two timeouts. Raft restarts the timer when
// it finds ElectionTimeout changed, and some nanoseconds are enough.
func (t *raftTimers) restartElectionTimer() {
	t.restarts++
	c := t.config()
	c.ElectionTimeout = t.timeout() + time.Duration(1+t.restarts%1000)
	t.conf.Store(c)
	Signal(t.follower)
}

// wake makes a follower check its timeout now, and a leader send heartbeats now.
func (t *raftTimers) wake() {
	Signal(t.follower)
	Signal(t.leader)
}
