package beat

import (
	"bytes"
	"errors"
	"net"
	"reflect"
	"testing"
	"testing/synctest"
	"time"
)

func TestOneBeatForAllGroupsAndNodesAtOnce(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b", "c")
		g1, g2 := &leader{term: 3}, &leader{term: 9}
		l.sender.Follow("g1", g1)
		l.sender.Follow("g2", g2)
		for _, node := range []string{"b", "c"} {
			l.raft("g1", node, 3)
			time.Sleep(7 * time.Millisecond)
			l.raft("g2", node, 9)
			time.Sleep(7 * time.Millisecond)
		}
		time.Sleep(5 * pace)
		l.voters["b"].took()
		l.voters["c"].took()
		g1.took()
		time.Sleep(10 * pace)
		b, at := l.voters["b"].took()
		_, others := l.voters["c"].took()
		if len(b) != 10 {
			t.Errorf("%d beats in ten intervals", len(b))
		}
		for i, m := range b {
			if len(m.Groups) != 2 {
				t.Errorf("beat %d is about %v", i, m.Groups)
			}
		}
		if !reflect.DeepEqual(at, others) {
			t.Errorf("b got beats at %v, c at %v", at, others)
		}
		if e := g1.took(); len(e) != 20 {
			t.Errorf("%d answers of two nodes in ten intervals", len(e))
		}
		l.end()
	})
}

// TestRetransmittedBeatKeepsItsFirstSendTime: the first copy is lost. The answer to the second one is
// evidence of the moment before the first.
func TestRetransmittedBeatKeepsItsFirstSendTime(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		defer l.end()
		g, v := &leader{term: 3}, l.voters["b"]
		l.sender.Follow("g", g)
		if _, err := l.sender.Exchange("g", "b", "b", 3); err != nil {
			t.Fatal(err)
		}
		v.took()
		g.took()
		v.silent = true
		done := make(chan error, 1)
		go func() { _, err := l.sender.Exchange("g", "b", "b", 3); done <- err }()
		time.Sleep(pace)
		synctest.Wait()
		sent := l.now() / pace * pace
		time.Sleep(pace/repeatShare + time.Millisecond)
		synctest.Wait()
		beats, at := v.took()
		if len(beats) != 2 || beats[0].Seq != beats[1].Seq || at[1]-at[0] != pace/repeatShare {
			t.Fatalf("%+v at %v", beats, at)
		}
		v.mu.Lock()
		c, copies := v.conns[0], v.kept
		v.mu.Unlock()
		c.reply(copies[1]) // and the first copy arrives too, later
		c.reply(copies[0])
		if err := <-done; err != nil {
			t.Error(err)
		}
		synctest.Wait()
		if e := g.took(); len(e) != 1 || e[0].sent != sent || e[0].sent != at[0] {
			t.Errorf("evidence %+v, sent at %v", e, at)
		}
	})
}

// TestLateReplyDoesNotAcknowledgeALaterBeat: an answer to an earlier beat is no evidence of a later one.
func TestLateReplyDoesNotAcknowledgeALaterBeat(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		defer l.end()
		g, v := &leader{term: 3}, l.voters["b"]
		l.sender.Follow("g", g)
		l.raft("g", "b", 3)
		time.Sleep(pace + time.Millisecond)
		synctest.Wait()
		v.took()
		g.took()
		v.mu.Lock()
		v.silent = true
		v.mu.Unlock()
		time.Sleep(2 * pace)
		synctest.Wait()
		beats, at := v.took()
		v.mu.Lock()
		c, kept := v.conns[0], v.kept
		v.mu.Unlock()
		last := len(beats) - 1
		if beats[0].Seq == beats[last].Seq {
			t.Fatalf("%+v", beats)
		}
		c.reply(kept[0])
		synctest.Wait()
		if e := g.took(); len(e) != 1 || e[0].sent != at[0] {
			t.Errorf("evidence %+v, sent at %v", e, at)
		}
		c.reply(kept[last])
		c.reply(kept[0]) // once more, and older than what is known
		synctest.Wait()
		first := 0
		for beats[first].Seq != beats[last].Seq {
			first++
		}
		if e := g.took(); len(e) != 1 || e[0].sent != at[first] {
			t.Errorf("evidence %+v, sent at %v", e, at)
		}
	})
}

func TestHeartbeatOfAnEarlierTermDoesNotEndTheBeats(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		defer l.end()
		l.sender.Follow("g", &leader{term: 4})
		if _, err := l.sender.Exchange("g", "b", "b", 4); err != nil {
			t.Fatal(err)
		}
		current := make(chan error, 1)
		go func() { _, err := l.sender.Exchange("g", "b", "b", 4); current <- err }()
		synctest.Wait()
		if _, err := l.sender.Exchange("g", "b", "b", 2); !errors.Is(err, ErrNotLed) {
			t.Errorf("the earlier term: %v", err)
		}
		if err := <-current; err != nil {
			t.Errorf("the current term: %v", err)
		}
	})
}

func TestBeatListsOnlyGroupsThatTheNodeLeads(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		defer l.end()
		g, v := &leader{term: 3}, l.voters["b"]
		l.sender.Follow("g", g)
		if _, err := l.sender.Exchange("g", "b", "b", 3); err != nil {
			t.Fatal(err)
		}
		v.took()
		g.mu.Lock()
		g.term = 4 // another one's term
		g.mu.Unlock()
		if _, err := l.sender.Exchange("g", "b", "b", 3); !errors.Is(err, ErrNotLed) {
			t.Error(err)
		}
		time.Sleep(3 * pace)
		if b, _ := v.took(); len(b) > 0 {
			t.Errorf("%+v", b)
		}
	})
}

// TestBeatOmitsAGroupWhoseRaftHangs: it asks for nothing any more, while another group on the
// same node does.
func TestBeatOmitsAGroupWhoseRaftHangs(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		hangs, lives, v := &leader{term: 3}, &leader{term: 5}, l.voters["b"]
		l.sender.Follow("hangs", hangs)
		l.sender.Follow("lives", lives)
		l.raft("lives", "b", 5)
		if _, err := l.sender.Exchange("hangs", "b", "b", 3); err != nil {
			t.Fatal(err)
		}
		time.Sleep((askedFor+1)*pace + pace/2) // between two beats
		v.took()
		time.Sleep(3 * pace)
		b, _ := v.took()
		if len(b) != 3 {
			t.Errorf("%d beats in three intervals", len(b))
		}
		for _, m := range b {
			if len(m.Groups) != 1 || m.Groups[0].Group != "lives" {
				t.Errorf("a beat is about %v", m.Groups)
			}
		}
		l.end()
	})
}

func TestSenderReconnectsToANodeThatDoesNotReply(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		defer l.end()
		g, v := &leader{term: 3}, l.voters["b"]
		l.sender.Follow("g", g)
		v.silent = true
		began := l.now()
		if _, err := l.sender.Exchange("g", "b", "b", 3); !errors.Is(err, ErrSendAlone) {
			t.Error(err) // it may be the connection's fault
		}
		if took := l.now() - began; took > 2*pace {
			t.Errorf("it took %v", took)
		}
		for l.now()-began < time.Second {
			l.sender.Exchange("g", "b", "b", 3)
		}
		v.mu.Lock()
		v.silent = false
		v.mu.Unlock()
		l.sender.Exchange("g", "b", "b", 3) // opens a new one, if that was not done yet
		time.Sleep(dialPause)
		l.warm()
		if _, err := l.sender.Exchange("g", "b", "b", 3); err != nil {
			t.Errorf("on a new connection: %v", err)
		}
		if len(v.conns) < 2 {
			t.Errorf("%d connections", len(v.conns))
		}
		// An answer that still comes on the old one says nothing.
		g.took()
		v.conns[0].in <- appendAnswer(nil, Answer{Seq: 1, Results: []Result{{}}})
		synctest.Wait()
		if e := g.took(); len(e) > 0 {
			t.Errorf("evidence %+v", e)
		}
	})
}

// TestDeadConnectionBetweenFollowersIsDetected: between nodes of which neither leads there is a connection, and one that
// is dead is found out.
func TestDeadConnectionBetweenFollowersIsDetected(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		defer l.end()
		g, v := &leader{term: 3}, l.voters["b"]
		l.sender.Follow("g", g)
		warm := func() {
			time.Sleep(idleFor)
			l.warm()
		}
		if len(v.conns) != 1 {
			t.Fatalf("%d connections", len(v.conns))
		}
		v.took()
		warm()
		if b, _ := v.took(); len(b) != 1 || len(b[0].Groups) != 0 {
			t.Errorf("%+v", b)
		}
		v.mu.Lock()
		v.silent = true
		v.mu.Unlock()
		for range 3 {
			warm()
		}
		if len(v.conns) < 2 {
			t.Errorf("%d connections", len(v.conns))
		}
		v.mu.Lock()
		v.silent = false
		v.mu.Unlock()
		for range 3 {
			warm()
		}
		if _, err := l.sender.Exchange("g", "b", "b", 3); err != nil {
			t.Error(err)
		}
		l.sender.Forget(func(string) bool { return false })
		if b, _ := v.took(); len(b) == 0 {
			t.Error("nothing was sent")
		}
		select {
		case <-v.conns[len(v.conns)-1].closed:
		default:
			t.Error("the connection to a node that is gone is open")
		}
	})
}

// TestIdleSenderSleepsWhenTheIntervalChanges: a group that nobody had asked for a while counts as
// asked for again when the pace gets slower, and the sender sleeps all the same.
func TestIdleSenderSleepsWhenTheIntervalChanges(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		defer l.end()
		g := &leader{term: 3}
		l.sender.Follow("g", g)
		if _, err := l.sender.Exchange("g", "b", "b", 3); err != nil {
			t.Fatal(err)
		}
		time.Sleep((askedFor + 2) * pace)
		g.mu.Lock()
		g.pace = 10 * pace
		g.mu.Unlock()
		began := l.now()
		if _, err := l.sender.Exchange("g", "b", "b", 3); err != nil || l.now()-began > 10*pace {
			t.Errorf("%v after %v", err, l.now()-began)
		}
	})
}

func TestVoterResultsReachTheLeader(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		defer l.end()
		g, v := &leader{term: 3}, l.voters["b"]
		l.sender.Follow("g", g)
		ask := func(r Result) (Result, error) {
			v.mu.Lock()
			v.result = func(GroupTerm) Result { return r }
			v.mu.Unlock()
			return l.sender.Exchange("g", "b", "b", 3)
		}
		if r, err := ask(Result{Verdict: Refused, Term: 8}); err != nil || r.Term != 8 || r.Verdict != Refused {
			t.Errorf("refused: %+v, %v", r, err)
		}
		if _, err := ask(Result{Verdict: Unheard}); !errors.Is(err, ErrSendAlone) {
			t.Errorf("unheard: %v", err)
		}
		if _, err := ask(Result{Verdict: Failed, Why: "no disk"}); err == nil || err.Error() != "no disk" {
			t.Errorf("failed: %v", err)
		}
	})
}

func TestStoppingTheSenderEndsPendingRequests(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		l.sender.Follow("g", &leader{term: 3})
		l.voters["b"].silent = true
		done := make(chan error, 1)
		go func() { _, err := l.sender.Exchange("g", "b", "b", 3); done <- err }()
		time.Sleep(pace / 2) // a beat is under way
		l.end()
		if err := <-done; !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
		if _, err := l.sender.Exchange("g", "b", "b", 3); !errors.Is(err, ErrClosed) {
			t.Error(err)
		}
	})
}

// TestEndingOneGroupLeavesTheOthersBeating: who waits for an answer about it has one, what comes later is about
// nothing, and the other groups of the pair go on.
func TestEndingOneGroupLeavesTheOthersBeating(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		defer l.end()
		g, other, v := &leader{term: 3}, &leader{term: 9}, l.voters["b"]
		l.sender.Follow("g", g)
		l.sender.Follow("other", other)
		done, others := make(chan error, 1), make(chan error, 1)
		ask := func() {
			go func() { _, err := l.sender.Exchange("g", "b", "b", 3); done <- err }()
			go func() { _, err := l.sender.Exchange("other", "b", "b", 9); others <- err }()
		}
		ask() // from now on both are listed
		if err := errors.Join(<-done, <-others); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		g.took()
		other.took()
		v.took()
		v.mu.Lock()
		v.silent = true
		v.mu.Unlock()
		ask()
		for about := 0; about < 2; time.Sleep(pace / 50) { // a beat about both is under way
			for _, b := range first(v.took()) {
				about = len(b.Groups)
			}
		}
		l.sender.Leave("g")
		if err := <-done; !errors.Is(err, ErrNotLed) {
			t.Errorf("who waited for an answer about the group got %v", err)
		}
		if _, err := l.sender.Exchange("g", "b", "b", 3); !errors.Is(err, ErrNotLed) {
			t.Error(err)
		}
		v.mu.Lock()
		v.silent = false
		kept, c := v.kept, v.conns[0]
		v.mu.Unlock()
		for _, b := range kept {
			c.reply(b)
		}
		if err := <-others; err != nil {
			t.Errorf("about the other group: %v", err)
		}
		if e := g.took(); len(e) > 0 {
			t.Errorf("evidence for a group that has ended: %+v", e)
		}
		if e := other.took(); len(e) == 0 {
			t.Error("no evidence for the other group")
		}
	})
}

func first[A, B any](a A, _ B) A { return a }

func TestConnFramesMessagesAndRefusesLongOnes(t *testing.T) {
	a, b := net.Pipe()
	x, y := NewConn(a), NewConn(b)
	defer x.Close()
	defer y.Close()
	go func() {
		for _, m := range []string{"one", string(bytes.Repeat([]byte("2"), maxMessage-1)), "three"} {
			if err := x.Send([]byte(m)); err != nil {
				t.Error(err)
			}
		}
	}()
	for _, want := range []int{3, maxMessage - 1, 5} {
		if m, err := y.Receive(); err != nil || len(m) != want {
			t.Errorf("%d bytes, %v; want %d", len(m), err, want)
		}
	}
	if err := x.Send(make([]byte, maxMessage)); err == nil {
		t.Error("a message that is too long was sent")
	}
}

// TestAcknowledgedBeatsDoNotWakeRaft: a Raft that sleeps is listed, and is woken up by what
// is no agreement, by an answer that does not come, and after a while.
func TestAcknowledgedBeatsDoNotWakeRaft(t *testing.T) {
	run(t, func(t *testing.T) {
		l := newLab(t, "b")
		defer l.end()
		l.sender.o.Sleep = 9
		g, v := &leader{term: 3}, l.voters["b"]
		l.sender.Follow("g", g)
		ask := func() (took time.Duration, err error) {
			began := l.now()
			_, err = l.sender.Exchange("g", "b", "b", 3)
			return l.now() - began, err
		}
		ask()
		v.took()
		g.took()
		if took, err := ask(); err != nil || took < 9*pace || took > 10*pace {
			t.Errorf("it slept for %v, %v", took, err)
		}
		time.Sleep(pace / 2) // Raft's pause
		ask()
		if b, _ := v.took(); len(b) != 20 || len(g.took()) != 20 {
			t.Errorf("%d beats in twenty intervals", len(b))
		}
		time.AfterFunc(3*pace+pace/2, func() {
			v.mu.Lock()
			defer v.mu.Unlock()
			v.silent = true
		})
		if took, err := ask(); !errors.Is(err, ErrSendAlone) || took > 6*pace {
			t.Errorf("without an answer it slept for %v, %v", took, err)
		}
		time.AfterFunc(3*pace+pace/2, func() {
			v.mu.Lock()
			defer v.mu.Unlock()
			v.result = func(GroupTerm) Result { return Result{Verdict: Refused, Term: 8} }
		})
		v.mu.Lock()
		v.silent = false
		v.mu.Unlock()
		if took, err := ask(); err != nil || took > 5*pace {
			t.Errorf("with a refusal it slept for %v, %v", took, err)
		}
	})
}

func TestSlowBeatsAreSentMoreOften(t *testing.T) {
	const ms = time.Millisecond
	for pace, want := range map[time.Duration]time.Duration{100 * ms: 100 * ms, 400 * ms: 400 * ms, 500 * ms: 400 * ms, 800 * ms: 400 * ms, 1000 * ms: 500 * ms} {
		if got := Interval(pace); got != want {
			t.Errorf("Interval(%v) = %v, want %v", pace, got, want)
		}
	}
}
