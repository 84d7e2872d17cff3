package pair

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/raftvip/raftvip/cluster/state"
)

const byOwner, byRegister = state.TiebreakOwner, state.TiebreakRegister

func TestHealthyPairSendsOnlyPreflights(t *testing.T) {
	inLab(t, byRegister, func(l *lab, _, _ *machine) {
		l.reads, l.creates = 0, 0
		cells := len(l.cells)
		l.expect(time.Hour, "", "both are well")
		// Each node reads three cells and tries a create every minute. It adds one cell an hour.
		if l.reads != 2*(3*60+2) || l.creates != 2*(60+1) || len(l.cells) != cells+2 {
			t.Errorf("%d reads, %d creates and %d new cells in an hour", l.reads, l.creates, len(l.cells)-cells)
		}
	})
}

func TestOwnerWinsUnlessItIsUnfit(t *testing.T) {
	inLab(t, byRegister, func(l *lab, _, b *machine) {
		b.lead()
		l.cut()
		l.expect(labTimeout*6/10, "b", "before the owner's lease ends")
		l.heal()
		l.expect(aWhile, "", "the peer is back")
		b.unfit = true
		l.cut()
		l.expect(labTimeout*11/10, "a", "the leader is unfit")
		l.expect(2*unfitDelay, "a", "the leader has claimed too")
	})
}

func TestOwnerThatHasLostALinkLetsItsPeerWin(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, b *machine) {
		a.outdone = true
		l.cut()
		l.expect(labTimeout*11/10, "b", "the peer can serve more")
		l.heal()
		l.expect(aWhile, "", "the peer is back")
		b.kill()
		l.expect(labTimeout*21/10, "a", "the peer is dead")
	})
}

func TestOwnPauseIsNoReasonToClaim(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, _ *machine) {
		a.pausedUntil = time.Now().Add(10 * latency)
		l.expect(labTimeout/2, "", "the owner has paused")
		a.kill()
		l.expect(labTimeout*11/10, "b", "the owner has died")
	})
}

func TestFullRegisterIsFoundWithinAMinute(t *testing.T) {
	inLab(t, byRegister, func(l *lab, _, b *machine) {
		l.full = true
		l.expect(PreflightEvery, "a", "the register is full")
		b.kill()
		l.expect(aWhile, "a", "the standby has died")
	})
}

func TestSurvivorNeedsNoRegister(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, b *machine) {
		a.kill()
		l.expect(time.Hour, "b", "alone for an hour")
		b.kill()
		l.absent = true
		b.start()
		l.expect(labTimeout, "b", "restarted without the register")
		b.kill()
		l.absent = false
		a.start()
		l.expect(aWhile, "", "the stale node starts alone")
	})
}

func TestVoteRestsBeforeItIsReturned(t *testing.T) {
	inLab(t, byOwner, func(l *lab, a, b *machine) {
		b.lead()
		l.expect(labTimeout, "", "the vote rests")
		l.expect(labTimeout, "b", "the rest is over")
		a.lead()
		l.expect(labTimeout/3, "", "the vote rests again")
		l.cut()
		l.expect(labTimeout*6/10, "b", "the peer has failed during the rest")
	})
}

func TestReturnWaits(t *testing.T) {
	for name, obstacle := range map[string]func(a, b *machine) (remove func()){
		"for entries":       func(a, b *machine) func() { a.last.Index++; return func() { b.last.Index++ } },
		"for the term":      func(a, b *machine) func() { a.term++; b.term++; return func() { b.last.Term++ } },
		"for longer leases": func(a, _ *machine) func() { a.view.Retiming = true; return func() { a.view.Retiming = false } },
		"for a group to end": func(_, b *machine) func() {
			b.keeper.Vote().Attach("ended", labGroup{m: b})
			return func() { b.keeper.Vote().Detach("ended") }
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, byRegister, func(l *lab, a, b *machine) {
				l.cut()
				l.expect(aWhile, "a", "apart")
				remove := obstacle(a, b)
				l.heal()
				l.pass(aWhile)
				if a.record.Position != (Position{0, Holder}) {
					t.Errorf("returned too early: %v", a.record.Position)
				}
				remove()
				l.pass(aWhile)
				if b.record.Position != (Position{1, Shared}) {
					t.Errorf("not returned: %v", b.record.Position)
				}
			})
		})
	}
}

func TestStanceIsSyncedBeforeUse(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, b *machine) {
		a.saveFails = true
		b.kill()
		l.expect(aWhile, "", "the save has failed")
		a.kill()
		a.record.Stance = Holder // it is only in the page cache
		a.start()
		l.expect(aWhile, "", "the record was loaded, but cannot be synced")
		a.saveFails = false
		l.expect(aWhile, "a", "the disk works again")
	})
}

func TestStanceIsSyncedBeforeItIsTold(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, b *machine) {
		b.kill()
		b.record.Stance, b.saveFails = Out, true
		b.start()
		l.heal()
		l.pass(aWhile)
		if a.record.Position != (Position{0, Shared}) {
			t.Errorf("a has accepted a gift that may not be on disk: %v", a.record.Position)
		}
	})
}

func TestUnsavedHolderHasLeasesThatItsSuccessorAwaits(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, b *machine) {
		a.saveFails = true
		l.cut()
		l.expect(aWhile, "", "a cannot record its win")
		if !a.unsaved {
			t.Fatal("the vote does not support the owner's lease")
		}
		a.kill()
		a.record.Stance, a.saveFails = Out, false // an earlier save had failed, and reached the disk all the same
		a.start()
		l.pass(labTimeout * 9 / 10)
		if told := a.keeper.Status().Own.Position; told != (Position{}) {
			t.Errorf("the new process says %v while the lease may run", told)
		}
		l.pass(labTimeout / 5)
		if told := a.keeper.Status().Own.Stance; told != Out {
			t.Errorf("after the lease it says %q", told)
		}
	})
}

func TestLeaseStartsBeforeThirdVoteIsSaved(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, b *machine) {
		a.syncTime = 2 * aWhile
		l.cut()
		l.expect(aWhile, "", "a has not recorded its win yet")
		if !a.unsaved {
			t.Error("the vote does not support the owner's lease")
		}
		l.expect(2*aWhile, "a", "the disk has returned")
	})
}

func TestFailedReturnMayBeOnDisk(t *testing.T) {
	inLab(t, byOwner, func(l *lab, a, b *machine) {
		a.saveFails = true
		b.lead()
		l.pass(2 * labTimeout)
		l.cut()
		l.expect(aWhile, "", "a restart could find the next round")
	})
}

func TestLostRecordDoesNotBeginAgain(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, b *machine) {
		b.stopCleanly() // a round that was given has no cell
		b.record = Record{}
		b.start()
		l.expect(aWhile, "a", "b has forgotten its gift")
		l.heal()
		l.pass(aWhile)
		if a.keeper.Status().Peer.Lost != l.pair.Series {
			t.Error("the leader does not learn that the pair must be replaced")
		}
	})
}

func TestRestoredHolderAsksItsPeerFirst(t *testing.T) {
	inLab(t, byOwner, func(l *lab, a, b *machine) {
		snapshot := a.record
		b.lead()
		l.expect(aWhile, "b", "b owns")
		a.kill()
		a.record = snapshot
		a.start()
		l.heal()
		l.expect(aWhile, "b", "a was restored")
	})
}

func TestRestoredNodeLearnsOfItsGift(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, b *machine) {
		snapshot := b.record
		b.stopCleanly()
		a.last.Index++
		b.record = snapshot
		b.start()
		l.heal()
		l.pass(aWhile)
		l.cut()
		l.expect(aWhile, "a", "b has heard that a holds")
	})
}

func TestDeafNodeDoesNotClaim(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, _ *machine) {
		a.deaf = true
		l.cut()
		l.expect(aWhile, "b", "the owner receives nothing")
	})
}

func TestStoreWithoutTheMarkerIsNotUsed(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, b *machine) {
		b.kill()
		l.expect(aWhile, "a", "b is down")
		clear(l.cells)
		b.start()
		l.expect(aWhile, "a", "the store was emptied")
	})
}

func TestFailedCreateIsReadBack(t *testing.T) {
	inLab(t, byRegister, func(l *lab, _, b *machine) {
		l.lateBy = latency / 2
		b.kill()
		l.expect(labTimeout/2+labTimeout/graceShare+4*latency, "a", "after the marker, the create, the read and the check")
	})
}

func TestCreateInDoubtEndsTheRound(t *testing.T) {
	inLab(t, byRegister, func(l *lab, a, _ *machine) {
		l.lateBy = aWhile
		l.cut()
		l.expect(labTimeout*2/3, "", "the create is under way")
		l.lateBy = 0
		l.heal()
		l.pass(2 * aWhile)
		a.kill()
		l.expect(aWhile, "b", "the create has taken effect, and its sender has died")
	})
}

func TestVoteFollowsTheOwnerWithoutARegister(t *testing.T) {
	inLab(t, byRegister, func(l *lab, _, _ *machine) {
		l.absent = true
		l.expect(PreflightEvery, "a", "neither node can use the register")
		l.absent = false
		l.expect(PreflightRetry+aWhile, "", "the register is back")
	})
}

func TestNewPairEndsTheOldVote(t *testing.T) {
	inLab(t, byOwner, func(l *lab, a, _ *machine) {
		l.pair.Series++
		l.expect(aWhile, "", "no group has the new third voter")
		if got := a.keeper.Vote().Grant().Voter; got != l.pair.Voter() {
			t.Errorf("the grant is for %s", got)
		}
	})
}

func TestCleanStopPassesTheVote(t *testing.T) {
	for _, mode := range []state.TiebreakMode{byOwner, byRegister, state.TiebreakLAN} {
		inLab(t, mode, func(l *lab, a, _ *machine) {
			l.absent = true
			a.stopCleanly()
			l.expect(0, "b", string(mode))
		})
	}
}

func TestCleanStopDuringAReturn(t *testing.T) {
	for after := time.Duration(0); after < 2*labTimeout; after += labTimeout / 20 {
		inLab(t, byOwner, func(l *lab, a, b *machine) {
			a.syncTime = labTimeout / 10
			b.lead()
			l.pass(after)
			b.stopCleanly()
			l.expect(aWhile, "a", "b has stopped after "+after.String())
		})
	}
}

func TestBothStopAtOnce(t *testing.T) {
	for _, mode := range []state.TiebreakMode{byOwner, byRegister} {
		inLab(t, mode, func(l *lab, a, b *machine) {
			l.absent = true
			began := time.Now()
			var stopping sync.WaitGroup
			for _, k := range []*Keeper{a.keeper, b.keeper} {
				stopping.Go(func() { k.Leave(context.Background()) })
			}
			l.during(stopping.Wait)
			if time.Since(began) > labTimeout {
				t.Errorf("%s: the nodes waited %v for each other", mode, time.Since(began))
			}
			a.kill()
			b.kill()
			b.start()
			l.expect(aWhile, "", "the higher ID starts first")
			a.start()
			l.expect(aWhile, "a", "the lower ID starts, and does not reach its peer")
		})
	}
}

func TestLateNoteOfAnEarlierProcess(t *testing.T) {
	inLab(t, byOwner, func(l *lab, a, b *machine) {
		late := Note{Condition: Condition{Series: l.pair.Series, Position: Position{0, Out}, Stopping: true}, Process: "earlier"}
		if _, err := a.keeper.Answer(b.id, late); err != nil {
			t.Fatal(err)
		}
		l.pass(labTimeout)
		a.stopCleanly()
		l.expect(0, "b", "b is not stopping")
	})
}

func TestCleanStopWaitsForAPeerThatIsComingBack(t *testing.T) {
	inLab(t, byOwner, func(l *lab, a, b *machine) {
		for _, m := range []*machine{a, b} {
			m.keeper.Vote().Attach("late", labGroup{m: m, silentUntil: time.Now().Add(time.Second)})
		}
		a.stopCleanly()
		l.expect(0, "b", "one group has reconnected a second after the other")
	})
}

func TestStoreThatVanishesAfterTheMarkerWasRead(t *testing.T) {
	inLab(t, byRegister, func(l *lab, _, _ *machine) {
		l.cut()
		l.expect(labTimeout*3/4, "a", "b has read the marker, and has not claimed yet")
		clear(l.cells)
		l.expect(aWhile, "a", "b has created the cell in an empty directory")
	})
}
