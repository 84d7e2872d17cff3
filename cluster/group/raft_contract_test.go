package group

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/raftvip/raftvip/cluster/internal/raftlog"
	"github.com/raftvip/raftvip/internal/testutil"
	"github.com/raftvip/raftvip/internal/transport/identity"
)

// Each test here is a behaviour of hashicorp/raft on which this package relies. If one fails after an
// upgrade, its comment names the code to revisit. outbound_test.go does the same for the wire format.

// A bareRaft is server a of the voters a, b and c, without any wrapper of this package. The test plays its peers.
type bareRaft struct {
	*raft.Raft
	turn
	t    *testing.T
	disk *bareDisk
	net  *bareNet
}

// A bareDisk records the keys that Raft writes.
type bareDisk struct {
	*memStore
	keys chan string
}

func (d *bareDisk) Set(key, value []byte) error {
	d.keys <- string(key)
	return d.memStore.Set(key, value)
}

func (d *bareDisk) SetUint64(key []byte, value uint64) error {
	d.keys <- string(key)
	return d.memStore.SetUint64(key, value)
}

func (d *bareDisk) StoreLogs(logs []*raft.Log) error {
	if logs[0] == restated {
		return nil
	}
	return d.memStore.StoreLogs(logs)
}

func (d *bareDisk) written() (keys []string) {
	for len(d.keys) > 0 {
		keys = append(keys, <-d.keys)
	}
	return keys
}

// A bareNet has peers that agree to everything, or are down.
type bareNet struct {
	*raft.InmemTransport
	loop              *mainLoop
	up                atomic.Bool
	votes, heartbeats atomic.Int64
	fastPath          func(raft.RPC)
}

func (n *bareNet) Consumer() <-chan raft.RPC                 { return n.loop.requests }
func (n *bareNet) SetHeartbeatHandler(handle func(raft.RPC)) { n.fastPath = handle }

func (n *bareNet) RequestVote(_ raft.ServerID, _ raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	n.votes.Add(1)
	resp.Term, resp.Granted = req.Term, n.up.Load()
	return nil
}

func (n *bareNet) AppendEntries(_ raft.ServerID, _ raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(req) {
		n.heartbeats.Add(1)
	}
	if !n.up.Load() {
		return io.EOF
	}
	resp.Term, resp.Success = req.Term, true
	return nil
}

func withBareRaft(t *testing.T, script func(r bareRaft)) {
	testutil.Synctest(t, func(t *testing.T) {
		config, snapshots := raftConfig("a"), &memSnapshots{}
		config.Logger = raftlog.New(nil)
		_, inmem := raft.NewInmemTransport("a")
		r := bareRaft{turn: turn{newMainLoop(nil)}, t: t, disk: &bareDisk{newMemStore(), make(chan string, 64)}}
		r.net = &bareNet{InmemTransport: inmem, loop: r.loop}
		voters := raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "a"}, {ID: "b", Address: "b"}, {ID: "c", Address: "c"}}}
		err := raft.BootstrapCluster(config, r.disk, r.disk, snapshots, r.net, voters)
		testutil.Must(t, err)
		r.Raft, err = raft.NewRaft(config, &raft.MockFSM{}, r.disk, r.disk, snapshots, r.net)
		testutil.Must(t, err)
		defer func() { testutil.Must(t, r.Shutdown().Error()) }()
		r.disk.written()
		script(r)
	})
}

func (r bareRaft) is(role raft.RaftState, term uint64, leader raft.ServerID) {
	r.t.Helper()
	synctest.Wait()
	if _, id := r.LeaderWithID(); r.State() != role || r.CurrentTerm() != term || id != leader {
		r.t.Fatalf("%v in term %d with leader %q, want %v in term %d with leader %q", r.State(), r.CurrentTerm(), id, role, term, leader)
	}
}

func (r bareRaft) elect() {
	r.t.Helper()
	term := r.CurrentTerm()
	r.net.up.Store(true)
	r.startElection()
	r.is(raft.Leader, term+1, "a")
}

func bareHeader(id, address string) raft.RPCHeader {
	return raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(id), Addr: []byte(address)}
}

// appends reports whether Raft takes n entries of term from b, which follow the first entry of the log.
func (r bareRaft) appends(term, n uint64) bool {
	req := &raft.AppendEntriesRequest{RPCHeader: bareHeader("b", "b"), Term: term, PrevLogEntry: 1, PrevLogTerm: 1}
	for i := range n {
		req.Entries = append(req.Entries, &raft.Log{Index: 2 + i, Term: term})
	}
	return r.ask(raft.RPC{Command: req}).Response.(*raft.AppendEntriesResponse).Success
}

// raftConfig
func TestRaftTimersDoNotFire(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		time.Sleep(time.Hour)
		r.is(raft.Follower, 1, "")
		r.startElection()
		time.Sleep(time.Hour)
		r.is(raft.Candidate, 2, "")
		r.concede(r.Raft)
		r.elect()
		r.net.up.Store(false)
		time.Sleep(time.Hour)
		r.is(raft.Leader, 3, "a")
		if n := r.net.heartbeats.Load(); n > 0 {
			t.Errorf("%d heartbeats", n)
		}
	})
}

// turn.startElection, campaignStore
func TestRaftStoresTheTermAndThenItsOwnVote(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		r.disk.block = sync.OnceFunc(func() {
			time.Sleep(time.Second)
			if r.State() != raft.Candidate || r.CurrentTerm() != 1 || r.net.votes.Load() > 0 {
				t.Errorf("at the first write: %v in term %d, %d vote requests", r.State(), r.CurrentTerm(), r.net.votes.Load())
			}
		})
		r.startElection()
		if got, want := r.disk.written(), []string{keyTerm, "LastVoteTerm", keyCandidate}; !slices.Equal(got, want) {
			t.Errorf("wrote %v, want %v", got, want)
		}
	})
}

// turn.concede
func TestRaftConcedesInItsTerm(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		r.startElection()
		r.concede(r.Raft)
		r.is(raft.Follower, 2, "")
		r.appends(2, 1)
		r.is(raft.Follower, 2, "b")
	})
}

// turn.followNobody, Group.untilNextRound
func TestRaftStepsDownAtALeaderlessAppend(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		r.elect()
		r.followNobody(1)
		r.is(raft.Leader, 2, "a")
		r.followNobody(2)
		r.is(raft.Follower, 2, "")
		time.Sleep(time.Second)
		r.followNobody(5)
		r.is(raft.Follower, 5, "")
		if ago := time.Since(r.LastContact()); ago != time.Second {
			t.Errorf("the last contact was %v ago, want the end of the leadership", ago)
		}
	})
}

// Group.dropStaleLeader
func TestRaftGrantsPreVotesOnceItHasForgottenItsLeader(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		r.appends(2, 0)
		r.followNobody(2)
		req := &raft.RequestPreVoteRequest{RPCHeader: bareHeader("c", "c"), Term: 3, LastLogIndex: 1, LastLogTerm: 1}
		if !r.ask(raft.RPC{Command: req}).Response.(*raft.RequestPreVoteResponse).Granted {
			t.Error("refused")
		}
		r.is(raft.Follower, 2, "")
	})
}

// leaseTransport.vote, voteKey, proxyFor
func TestRaftVotesOnceForAnAddressDespiteTheTransferFlag(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		r.appends(2, 1)
		for _, c := range []struct {
			name, id, address string
			term, lastTerm    uint64
			want              bool
		}{
			{"an older log", "c", "x", 2, 1, false},
			{"while Raft knows a leader", "c", "x", 3, 2, true},
			{"the same address under another ID", "b", "x", 3, 2, true},
			{"the same ID with another address", "c", "y", 3, 2, false},
		} {
			req := &raft.RequestVoteRequest{RPCHeader: bareHeader(c.id, c.address), Term: c.term, LeadershipTransfer: true}
			req.LastLogIndex, req.LastLogTerm = 2, c.lastTerm
			if got := r.ask(raft.RPC{Command: req}).Response.(*raft.RequestVoteResponse).Granted; got != c.want {
				t.Errorf("%s: granted %t", c.name, got)
			}
		}
	})
}

// Group.finishWriting
func TestRaftWritesAcceptedEntriesBeforeTheNextRequest(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		r.elect()
		r.disk.syncTime.Store(int64(time.Second))
		r.Apply(nil, 0)
		r.flush()
		if last := r.LastIndex(); last != 3 {
			t.Errorf("the log ends at %d", last)
		}
	})
}

// turn.restate
func TestRaftTakesTheEndOfItsLogFromAnAppend(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		r.appends(2, 3)
		r.disk.full.Store(true)
		r.appends(3, 1)
		testutil.Must(r.t, r.restate(r.Raft, identity.Position{Term: 1, Index: 1}, nil))
		if last := r.LastIndex(); last != 1 || !r.appends(3, 1) {
			t.Errorf("the log ended at %d, and after an append at %d", last, r.LastIndex())
		}
	})
}

// turn.restate
func TestRaftTakesItsConfigurationFromAnAppend(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		r.elect()
		r.disk.full.Store(true)
		r.RemoveServer("c", 0, 0)
		r.is(raft.Follower, 2, "")
		testutil.Must(r.t, r.restate(r.Raft, identity.Position{Term: 2, Index: 2}, r.disk.logs[1]))
		if voters := votersOf(r.GetConfiguration().Configuration()); len(voters) != 3 {
			t.Errorf("the voters are %v", voters)
		}
		r.elect()
		testutil.Must(r.t, r.RemoveServer("c", 0, time.Second).Error())
	})
}

// leaseTransport.heartbeat, markStandIn
func TestRaftAnswersAHeartbeatBeforeItsHandlerReturns(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		replies := make(chan raft.RPCResponse, 1)
		r.net.fastPath(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: bareHeader("b", "b"), Term: 1}, RespChan: replies})
		if len(replies) == 0 {
			r.t.Fatal("no reply")
		}
		if resp := (<-replies).Response.(*raft.AppendEntriesResponse); !resp.Success || fromStandIn(resp) {
			t.Errorf("%+v", resp)
		}
	})
}

// Group.end
func TestRaftStatsHaveTheEndOfTheLog(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		r.elect()
		for _, step := range []func() raft.Future{func() raft.Future { return r.Apply(nil, 0) }, func() raft.Future { return r.Snapshot() }} {
			testutil.Must(r.t, step().Error())
			if term, index := (&Group{raft: r.Raft}).end(); term != 2 || index != 3 {
				t.Errorf("entry %d of term %d in %v", index, term, r.Stats())
			}
		}
		if got := r.Stats()["last_snapshot_index"]; got != "3" {
			t.Errorf("the snapshot ends at %q", got)
		}
	})
}

// Group.shareHeartbeat, Group.endStalledTransfer
func TestRaftVerifiesByHeartbeatsAndShowsItsTransfer(t *testing.T) {
	withBareRaft(t, func(r bareRaft) {
		r.elect()
		testutil.Must(r.t, r.VerifyLeader().Error())
		if r.net.heartbeats.Load() == 0 || transfers(r.Raft) || r.LastIndex() != 2 {
			t.Errorf("%d heartbeats; transfers: %t; the log ends at %d", r.net.heartbeats.Load(), transfers(r.Raft), r.LastIndex())
		}
		r.net.up.Store(false)
		r.Apply(nil, 0)
		transfer := r.LeadershipTransfer()
		synctest.Wait()
		if !transfers(r.Raft) {
			t.Error("the transfer is not found")
		}
		r.followNobody(2)
		testutil.Must(r.t, transfer.Error())
	})
}
