package group

// Ways in which two nodes could own at once, and the tests that fail without the
// rule that closes each. Some were seen, or follow, with plain Raft; the others were
// found in this package's own rules by reading, by simulation and by the model.
//
// Leases (rules_lease_test.go)
//
//	late replies counted by arrival            TestLeaseCountsFromSendTimeNotReplyTime
//	evidence of those who are no voters        lease.TestLeaseNeedsAMajorityOfVoters
//	vote leaves before own lease has ended     TestGrantedVoteEndsOwnLeaseFirst
//	late reply revives a revoked term          TestRevokedTermStaysRevoked
//	leader learnt of from two goroutines       TestOnlyTheKnownLeadersHeartbeatsTakeTheFastPath
//	pipelined requests are not stamped         TestPipelineIsRefused
//	snapshot does not count as hearing         TestSnapshotFromTheLeaderRenewsThePromise
//	voters of before an installed snapshot     TestLeaseCountsTheVotersOfAnInstalledSnapshot
//	acknowledgement after helping a later term TestAcknowledgementIsWithheldAfterVotingInALaterTerm
//	consent in a term that is not written down TestNoAcknowledgementBeforeTheTermIsOnDisk
//	owns before a command that matters         TestNewLeaderWaitsForAllCommandsButRecords
//	lone voter needs nobody's vote             TestLoneVoterKeepsItsPromise
//	answer of another node at the address      TestReplyFromAnotherNodeDoesNotExtendTheLease, cluster.TestAnotherNodeAtTheDialledAddressIsRefused
//
// Votes (rules_votes_test.go)
//
//	restarted voter votes too early            TestRestartedVoterWaitsBeforeItVotesOrCampaigns
//	the same of a group that it had begun      cluster.TestNewGroupElectsWithoutWaitingForATimeout
//	bound voter votes, whatever the flag says  TestVoterUnderAPromiseVotesForNobodyElse
//	bound voter stands itself                  TestVoterUnderAPromiseDoesNotCampaign
//	leader heard between grant and sending     TestVoteIsWithheldAfterHearingALeader
//	bound again while asking for votes         TestCandidateMakesNoPromiseInAnOlderTerm
//	copy of the leader, helped at once         TestPromiseIsMadeToAProcessNotToItsClone
//	two hold an identity, or it forgot votes   TestFencedOutNodeNeitherCampaignsNorAcknowledges, identity.TestRestartsAreDistinguishedFromClones,
//	                                           identity.TestRolledBackNodeIsFound
//	majority of an earlier epoch that is back  cluster.TestOldMajorityDoesNotOwnAfterARecovery, TestNodeInStartUpHoldNeitherCampaignsNorOwns
//	own vote counted before it is on disk      TestCandidateDoesNotWinBeforeItsVoteIsOnDisk
//	vote written ahead, forgotten by a crash   store.TestVoteWrittenAheadIsNotSyncedAgain
//	two removals that were never committed     TestTwoUncommittedRemovalsStillAllowAnElection (no overlap, no owner)
//	log lost beside an intact vote             store.TestIncompleteLogIsDetected, cluster.TestLostLogIsNoticed
//	uncommitted entries below a snapshot       TestEntriesThatASnapshotReplacesAreNotReplicated, TestSnapshotDropsTheEntriesThatItReplaces
//	stale entries after a request committed    TestCommitIndexIsLimitedToTheMatchedEntries, found by the simulation
//
// Planned moves, and leaders that give up (rules_handover_test.go)
//
//	hand-over while the old lease runs         TestNoHandOverBeforeRelease, TestTransferWithLateReplies
//	release that begins after it was undone    TestTimeoutNowIsNeitherSentNorAccepted
//	released term bound again by heartbeats    lease.TestReleaseEndsThePromiseOfItsTerm
//	failed hand-over, voters still free        TestLeaseReturnsAfterAFailedHandOverOnlyWithNewPromises
//	release that arrives after its rebind      lease.TestWithdrawnReleaseDoesNotEndAPromise
//	answer to an earlier renewal               lease.TestLeaseNeedsNewPromisesAfterARelease
//	older release frees a restarted voter      TestOldReleaseDoesNotEndARestartedVotersPromise
//	release by who does not lead               cluster.TestHostileMemberIsContained, lease.TestOnlyTheTermsLeaderEndsAPromise
//	vote counted without a promise             TestVoteGivesALeaseOnlyIfItCarriesAPromise, TestVoteInAHandOverCarriesAPromise
//	deaf leader goes on binding its voters     TestLeaderDetectsThatItReceivesNothing, TestOwnerThatReceivesNothingStepsDown (no overlap, a gap)
//	leader that can never own                  TestLeaderThatCannotOwnStepsDown, TestLeaderDoesNotWaitForARefusedCommandInASnapshot (the same)
//
// Heartbeat timeouts that change (rules_timing_test.go)
//
//	changed heartbeat timeout                  TestHeartbeatChangePromisesTheLongerAndCountsTheShorterTimeout
//	longer promise, heard before it was made   TestLongerLeaseNeedsAcknowledgementsSentAfterTheChange, lease.TestLeaseUsesTheLengthInForceAtSendTime
//	restarted voter promises the shorter one   TestShorterPromiseWaitsForLongerLeases, found by the model
//	evidence taken before the log was applied  TestNewLeaderUsesTheLeaseLengthOfItsCommittedState
//	older state puts a shorter promise back    TestTimingFollowsTheNewestState, TestLogReplayDoesNotShortenThePromise
//
// Leases that outlive their process (rules_carry_test.go)
//
//	stand-in's lease, which its marks must cover  TestOnlyALeaseFromTheVotersIsCarried
//	vote or release while it still answers        TestCarriedLeaseEndsBeforeItsNodeHelpsAnother, TestSimulationFindsACarriedLeaseThatDoesNotEnd
//	next process has lost a term                  TestProcessWithAnOlderDiskContinuesNothing
//	timeout falls while the lease runs            TestShorterPromiseWaitsForACarriedLease
//	note of a lease that has ended                guard.TestCarriedAddressAnswersUntilItsTime, inplace.TestFaultsInTheWindow
//	note read by two processes                    inplace.TestNoteIsTakenOnce
//	carried address given to another group        inplace.TestCarriedAddressChangesItsGroupOnlyWhenItIsSilent
//
// Beats (beats_test.go)
//
//	repeated beat, stamped anew                beat.TestRetransmittedBeatKeepsItsFirstSendTime, TestLeaseCountsFromTheFirstSendTimeOfABeat
//	late answer taken for a newer beat's       beat.TestLateReplyDoesNotAcknowledgeALaterBeat
//	beat agreed to before Raft has accepted it TestBeatOfANewLeaderStartsAPromiseButIsNotAcknowledged
//	beat of a term that is over                beat.TestBeatListsOnlyGroupsThatTheNodeLeads
//	beat after a later term was helped         TestBeatFollowsTheRulesOfAHeartbeat
//	beat binds a voter that was freed          TestBeatFollowsTheRulesOfAHeartbeat
//	beat of a removed node                     TestGroupVoterFollowsOnlyClusterMembers
//	group that hangs on a node that lives      beat.TestBeatOmitsAGroupWhoseRaftHangs (no overlap, an owner for ever)
//	beats too rare for a lease that is cut     TestBeatIntervalFollowsTimeoutAndLease (no overlap, gaps)
//	connection that hangs                      beat.TestSenderReconnectsToANodeThatDoesNotReply (the same)
//	pace that changes while nobody asks        beat.TestIdleSenderSleepsWhenTheIntervalChanges (the same), found by the simulation
//
// Votes and heartbeats as repeated calls (hedge.go; the simulations deliver late copies)
//
//	late reply taken for a newer call's        beat.TestRepeatedCallIsAnsweredOnceAndGetsOnlyItsOwnReply
//	call in another node's name                TestCallsCarryOnlyTheSendersVotesAndHeartbeats
//	older version closes its connection        beat.TestOlderNodeIsSentNoCalls (no overlap, gaps)
//	faulty leader without TCP stays            daemon.TestFaultyOwnerWithoutTCPLetsTheOthersElect (no overlap, no owner)
//
// Groups whose members are in another log (rules_groups_test.go)
//
//	group's lease rests on a removed voter     TestGroupLeaseCountsOnlyClusterMembers
//	removed leader of a group is followed      TestGroupVoterFollowsOnlyClusterMembers
//	members of before the last run             cluster.TestNoMemberIsListedBeforeTheLogIsApplied
//	timing of before the last run              cluster.TestGroupStartsWithTheNewestHeartbeatTimeout
//	changed timeout, unknown to a removed one  cluster.TestMemberRemovalRestartsAHeartbeatChange
//
// Addresses that move between groups (sim_groups_test.go finds the first six)
//
//	list by the default group's log            TestSimulationFindsBrokenRulesOfGroups
//	given away without the owner's word        cluster.TestAddressChangesGroupOnlyAfterItsRelease
//	ID of an earlier group                     state.TestAddressesMoveBetweenGroups
//	elected between a look at list and lease   owner.TestNewLeaderDoesNotActOnAStaleAddressList
//	left on the kernel from a list of before   owner.TestLeftoverAddressKeepsTheGateShut
//	address that is about to be put up         grouprunner.TestReleasedWaitsForTheOwner
//	older list in a group's log                state.TestGroupOwnsOnlyItsCommittedAddressList, state.TestAddressIsInAtMostOneGroupsLog
//	word of a leader that lags in default      state.TestLaggingLeaderConfirmsOnlyReleasesThatItKnows
//	word of who does not lead any more         cluster.TestOnlyTheGroupLeaderConfirmsARelease
//	group begun anew after its end             cluster.TestRemovedGroupIsNotRecreatedByLogReplay
//	vote written ahead, found by two starts    store.TestGroupVoteWrittenAheadOutlivesTwoStarts
//	all groups' logs and votes lost at once    store.TestGroupsLostLogIsNoticed
//	state of another group                     TestSnapshotOfAnotherGroupIsRefused, state.TestGroupCommandChangesNoOtherState
//
// The third voter of a pair (rules_pair_test.go, and two Keepers in internal/pair)
//
//	lease from a vote that is not held         TestThirdVoterSupportsOnlyItsHolder
//	vote or commit without holding             TestThirdVoterRepliesOnlyToItsHolder
//	third voter undoes a release               TestHolderWithdrawsItsReleaseAlone
//	release outlasts its voters                TestReleaseEndsWhenAllReleasedVotersAreRemoved
//	lease outlasts the return of the vote      pair.TestVoteRestsBeforeItIsReturned
//	peer lacks entries, term or a group's end  pair.TestReturnWaits, pair.TestCovers
//	stance forgotten by a restart              pair.TestStanceIsSyncedBeforeUse, pair.TestStanceIsSyncedBeforeItIsTold, pair.TestFailedReturnMayBeOnDisk
//	lease waits for the holder's disk          pair.TestLeaseStartsBeforeThirdVoteIsSaved
//	lease of an unsaved holder that restarts   pair.TestUnsavedHolderHasLeasesThatItsSuccessorAwaits
//	record lost                                pair.TestLostRecordDoesNotBeginAgain
//	record restored from a snapshot            pair.TestRestoredHolderAsksItsPeerFirst, pair.TestRestoredNodeLearnsOfItsGift
//	store emptied or not mounted               pair.TestStoreWithoutTheMarkerIsNotUsed, pair.TestStoreThatVanishesAfterTheMarkerWasRead,
//	                                           found by the simulation
//	cells of an earlier cluster                state.TestRebuiltPairUsesNewRegisterCells
//	other register or node in a round          pair.TestNewPairEndsTheOldVote, cluster.TestNewPairNeedsBothNodes
//	both give the vote                         pair.TestBothStopAtOnce, pair.TestAdvance
//	deaf or unfit node wins the cell           pair.TestDeafNodeDoesNotClaim, pair.TestOwnerWinsUnlessItIsUnfit (no overlap, no owner)
//	create that takes effect late              pair.TestFailedCreateIsReadBack, pair.TestCreateInDoubtEndsTheRound (the same)
//	stop leaves the peer without the vote      pair.TestCleanStopPassesTheVote, pair.TestCleanStopDuringAReturn,
//	                                           pair.TestLateNoteOfAnEarlierProcess (the same)
//	stop while the peer reconnects             pair.TestCleanStopWaitsForAPeerThatIsComingBack (the same)
//	register needed when it should not be      pair.TestHealthyPairSendsOnlyPreflights, pair.TestSurvivorNeedsNoRegister,
//	                                           pair.TestVoteFollowsTheOwnerWithoutARegister (the same)
//
// Leases from the LAN (rules_pair_test.go)
//
//	lease kept after it had ended              TestLANKeepsOnlyARunningLease
//	gateway's answer counted by arrival        TestLANKeepsOnlyARunningLease, lan.TestAnswerCountsFromTheFirstQuickRepetition
//	acknowledgement counted by arrival         lan.TestDialogueCountsFromTheAcknowledgedAdvertisement
//	acknowledgement of a test counted          lan.TestWhichAcknowledgementIsEvidence, found by the simulation
//	LAN lease during the start-up hold         tiebreak.TestLoneStartWaitsWhateverTheAdvertInt
//	forged advertisement                       lan.TestOnlyWholeAuthenticAdvertisementsAreRead
//	taken during a promise, or not under lan   TestLANGivesNoLeaseUnlessAllConditionsHold
//	silence that proves nothing                lan.TestWhenAStandbyTakesOver, lan.TestPreflightJudgesTheAnswers,
//	                                           tiebreak.TestStandbyThatWouldMissALiveOwnerDoesNotTakeOver
//	two stand-ins stay                         lan.TestWhenAnOwnerYields
//	stand-in supports its peer's lease         TestStandInPromisesNothing, TestRepliesOfAStandInDoNotExtendALease
//	routed leader yields to a cut-off standby  tiebreak.TestRoutedPair (a needless move)
//	routed heal drops the clients' writes      tiebreak.TestNodeThatClientsReachedStaysAfterASplit
//	routed takeover without listening          tiebreak.TestRoutedNodeListensBeforeItTakesOver
//	two routed owners stay                     tiebreak.TestRoutedPair
//	gate outlasts the marks                    TestDeposedLeaderIsAStandInUntilItsGateShuts
//	hand-over while standing in                TestReleaseEndsTheLeaseFromTheLAN
//	new voter outvotes a stand-in              cluster.TestThirdVoterExistsOnlyInAPair
//	stand-in's address given to another group  cluster.TestAddressChangesItsGroupOnlyWithThePeer, found by the simulation
//	probes of a node that cannot serve         lan.TestLeaseThatServesNothingGivesThePeerATurn (no overlap, no owner)

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestIndexOfRulesNamesExistingTests: the tests that are named above are there, in the package that is named.
func TestIndexOfRulesNamesExistingTests(t *testing.T) {
	there := make(map[string]bool)
	function := regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	root := filepath.Join("..", "..")
	err := filepath.WalkDir(root, func(path string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range function.FindAllStringSubmatch(string(text), -1) {
			there[filepath.Base(filepath.Dir(path))+"."+m[1]] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	index, err := os.ReadFile("rules_test.go")
	if err != nil {
		t.Fatal(err)
	}
	head, _, _ := strings.Cut(string(index), "\nimport (")
	named := regexp.MustCompile(`(\w+\.)?Test\w+`).FindAllString(head, -1)
	for _, name := range named {
		if !strings.Contains(name, ".") {
			name = "group." + name
		}
		if !there[name] {
			t.Errorf("%s is named and is not there", name)
		}
	}
	if len(named) < 50 {
		t.Errorf("only %d tests are named", len(named))
	}
}
