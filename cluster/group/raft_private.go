package group

import (
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// restFor is how many heartbeat timeouts a follower's Raft rests, see Group.rest.
	restFor = 50
	// noLease is Raft's own leader's lease, which is not used: see keepInTouch.
	noLease = 24 * time.Hour
)

// A tuner changes the timeouts of a Raft while it runs. Raft v1.8.0 reads all of them anew
// whenever it sets a timer, but ReloadConfig lets nobody change the leader's lease, and
// keeps the others in an order that is of no use here. The callers take turns.
type tuner struct {
	conf *atomic.Value // of raft.Config
	// follower and leader have the loops of these roles look at the heartbeat timeout at once.
	follower, leader chan struct{}
}

// tunerOf finds these parts of a running Raft. One that keeps them elsewhere is found when
// a group is opened, and in tests long before.
func tunerOf(r *raft.Raft) (*tuner, error) {
	t := &tuner{}
	v := reflect.ValueOf(r).Elem()
	conf := v.FieldByName("conf")
	if !conf.IsValid() || conf.Type() != reflect.TypeFor[atomic.Value]() {
		return nil, fmt.Errorf("this version of Raft keeps its configuration elsewhere")
	}
	t.conf = (*atomic.Value)(conf.Addr().UnsafePointer())
	if _, ok := t.conf.Load().(raft.Config); !ok {
		return nil, fmt.Errorf("this version of Raft keeps another configuration")
	}
	for name, c := range map[string]*chan struct{}{"followerNotifyCh": &t.follower, "leaderNotifyCh": &t.leader} {
		f := v.FieldByName(name)
		if !f.IsValid() || f.Type() != reflect.TypeFor[chan struct{}]() {
			return nil, fmt.Errorf("this version of Raft has no %s", name)
		}
		*c = *(*chan struct{})(f.Addr().UnsafePointer())
	}
	return t, nil
}

// timeout is the heartbeat timeout that Raft was given.
func (t *tuner) timeout() time.Duration { return t.config().ElectionTimeout }

func (t *tuner) config() raft.Config { return t.conf.Load().(raft.Config) }

// set gives Raft a heartbeat timeout. It looks for a silent leader a little earlier: its
// clock of the last contact starts a little after this package's.
func (t *tuner) set(timeout time.Duration) { t.store(timeout, timeout-wakeEarly, noLease) }

// rest has Raft look for a silent leader rarely, and send heartbeats as rarely. It does so
// until set.
func (t *tuner) rest() { t.store(t.timeout(), restFor*t.timeout(), noLease) }

// rests tells whether it does.
func (t *tuner) rests() bool { c := t.config(); return c.HeartbeatTimeout > c.ElectionTimeout }

// plain gives Raft the timeouts that it would accept from anybody.
func (t *tuner) plain(timeout time.Duration) { t.store(timeout, timeout, timeout) }

func (t *tuner) store(election, heartbeat, lease time.Duration) {
	c := t.config()
	c.ElectionTimeout, c.HeartbeatTimeout, c.LeaderLeaseTimeout = election, heartbeat, lease
	t.conf.Store(c)
}

// wake has both loops look at the heartbeat timeout now.
func (t *tuner) wake() {
	Signal(t.follower)
	Signal(t.leader)
}
