package main

import "github.com/quorate/quorate/internal/planted"

// tests are some of a package's tests.
type tests struct {
	pkg string
	run string // names, separated by "|"
}

// entry is a bug and the tests that ought to find it, in the order in which they are tried.
type entry struct {
	bug   planted.Bug
	tests []tests
}

func sim(run string) tests { return tests{"test/sim", run} }

// processTests are tests with servers of their own, on machines. They need root, or user namespaces.
const processTests = "test/e2e/cluster"

func e2e(run string) tests { return tests{processTests, run} }

var bugs = []entry{
	{planted.ReadWithoutRound, []tests{sim("TestPausedLeader")}},
	{planted.AnyTermConfirms, []tests{{"store", "TestConfirmedInItsTermOnly"}}},
	{planted.ServeBeforeApplied, []tests{{"store", "TestServesWhatIsApplied"}}},
	{planted.MarkWithoutProof, []tests{sim("TestCutOffLeaderSendsNoMark")}},
	{planted.ReadBeforeMark, []tests{sim("TestReplicaReadsWhatIsNew")}},
	{planted.LeaseFromAnswer, []tests{sim("TestLeaseCountsFromQuestion")}},
	{planted.LeaseKeptAtHandOver, []tests{sim("TestLeaseEndsAtHandOver")}},
	{planted.PromiseForgotten, []tests{sim("TestPromiseOutlivesProcess")}},
	{planted.UnwrittenApplied, []tests{{"store", "TestUnwrittenIsNotApplied"}}},
	{planted.ExpiredKeyComesBack, []tests{sim("TestExpiredForAll")}},
	{planted.TwoMomentsRead, []tests{{"node/lending", "TestFaults"}}},
	{planted.ReadBeforeWaiter, []tests{sim("TestHandedOverUnseen")}},
	{planted.EmptyStateShown, []tests{{"store", "TestRestoreDropsFirst"}}},

	{planted.OldTokenAccepted, []tests{{"fsm", "TestLeaseClock"}}},
	{planted.ChangedLeaseLives, []tests{{"fsm", "TestLeaseInCrossShardTransactions"}}},
	{planted.LockedLeaseExpires, []tests{{"fsm", "TestLeaseInCrossShardTransactions"}}},
	{planted.LastTokenIgnored, []tests{{"fsm", "TestLeaseMigrates"}}},
	{planted.LeaseClocksMixed, []tests{{"fsm", "TestLeaseClock"}}},
	{planted.ForeignDeadlineKept, []tests{{"fsm", "TestLeaseMigrates"}}},
	{planted.ForeignLeaseExpires, []tests{{"fsm", "TestLeaseMigrates"}}},
	{planted.IdleLeaseClock, []tests{sim("TestLeaseExpiresOnTime")}},
	{planted.OutageEndsLease, []tests{sim("TestLeaseSurvivesOutage")}},
	{planted.AttachedKeyStays, []tests{{"fsm", "TestLeaseClock"}}},
	{planted.NewKeyStaysAttached, []tests{{"fsm", "TestLeaseInCrossShardTransactions"}}},
	{planted.LockedOrphanVisible, []tests{{"fsm", "TestLeaseInCrossShardTransactions"}}},
	{planted.LeaseQueueJumped, []tests{sim("TestLeaseWaitersAreServedInOrder")}},
	{planted.NewcomerGetsLease, []tests{sim("TestLeaseWaitersAreServedInOrder")}},
	{planted.LeaseEvicted, []tests{{"fsm", "TestLeaseWhenMemoryIsFull"}}},
	{planted.LeaseExported, []tests{{"fsm", "TestLeasesAmongRandomCommands"}}},

	{planted.SilenceCountsAsStored, []tests{sim("TestAloneAcknowledgesNothing")}},
	{planted.AnswerBeforeOwnDisk, []tests{sim("TestSlowDiskOfLeader")}},
	{planted.CommitBeforeApplied, []tests{{"store", "TestCommittedWhenApplied"}, sim("TestSlowDiskOfLeader")}},
	{planted.UncertainAsRefused, []tests{sim("TestWriteOfUnknownOutcome")}},
	{planted.UncertainWriteAgain, []tests{sim("TestForwardedOnce")}},
	{planted.UncertainPopAgain, []tests{sim("TestPopOfUnknownOutcome")}},
	{planted.WatchesConflict, []tests{sim("TestWatchedTransactionsShareEntries")}},
	{planted.WatchBehindWrites, []tests{sim("TestWatchBehindWrite")}},
	{planted.WaitOutlivesNode, []tests{sim("TestWaitEndsWithNode")}},
	{planted.WatchOverLeaders, []tests{sim("TestWatchOverLeaders")}},
	{planted.RelayedWatchForgotten, []tests{sim("TestRelayedWatch")}},
	{planted.HalfTransaction, []tests{{"fsm", "TestScriptsOutOfMemory"}}},
	{planted.UncertainGivenBack, []tests{{"node/lending", "TestFaults"}}},
	{planted.TwoInFlight, []tests{sim("TestOneEntryInFlight")}},
	{planted.WatchOverlaps, []tests{sim("TestWatchAmongOverlappingEntries")}},
	{planted.LockOverlaps, []tests{sim("TestWriteBehindKeyLock")}},
	{planted.GrowthInFlightIgnored, []tests{sim("TestMemoryLimitCountsEntriesInFlight")}},
	{planted.LateWaiterOvertaken, []tests{sim("TestWaiterArrivesDuringPush")}},
	{planted.EntryResubmitted, []tests{sim("TestExpiryAfterFailedTransfer")}},
	{planted.PipelineLossCounts, []tests{sim("TestBrokenPipelineCommitsNothing")}},
	{planted.ReadJoinsRunningRound, []tests{sim("TestLateReadGetsItsOwnRound")}},
	{planted.AnyViewConfirms, []tests{sim("TestMarkForAnotherView")}},
	{planted.FollowerWithoutMajority, []tests{sim("TestFollowerReadInMinority")}},

	{planted.TimeGoesBack, []tests{{"fsm", "TestTimeNeverGoesBack"}}},
	{planted.ReadDrawsForWrites, []tests{{"fsm", "TestReadsDrawTheirOwn"}}},
	{planted.OrderFromHash, []tests{{"fsm/keyspace", "TestDenseAgainstModel"}}},
	{planted.SnapshotSeesLater, []tests{{"fsm", "TestSnapshotWhileWriting"}}},
	{planted.SnapshotWithoutSeals, []tests{{"fsm", "TestSnapshotKeepsSeals"}}},
	{planted.SnapshotWithGap, []tests{{"store", "TestNoSnapshotWithGap"}}},
	{planted.LiftedSealRemembered, []tests{{"fsm", "TestLiftedTwice"}}},
	{planted.RestoreOverState, []tests{{"store", "TestRestoreDropsFirst"}}},
	{planted.DifferentReplicaStays, []tests{{"node/internal/storage", "TestJudge"}}},
	{planted.AllGiveUp, []tests{{"node", "TestOneReplicaGivesUpAtATime"}}},
	{planted.UnsoundOutvotes, []tests{{"node", "TestUnsoundReplicaHasNoSay"}}},
	{planted.LeaderIsRight, []tests{{"node", "TestDivergedLeader"}}},
	{planted.GapInFile, []tests{{"aof", "TestKeeperTrouble"}}},

	{planted.SealedSlotServed, []tests{{"fsm", "TestSeals"}}},
	{planted.SlotUnchecked, []tests{{"fsm", "TestSeals"}}},
	{planted.LastKeysNotSent, []tests{sim("TestMovedWhileWritten")}},
	{planted.CalledOffShiftCounts, []tests{{"slots", "TestShiftCalledOff"}}},
	{planted.MovedKeyComesBack, []tests{sim("TestMovedKeyStaysExpired")}},
	{planted.LateAttemptAccepted, []tests{{"fsm", "TestLateAttempts"}}},
	{planted.PieceAppliedTwice, []tests{{"fsm", "TestMovedKeysAreWhole"}}},
	{planted.LeftKeysStay, []tests{{"node", "TestLeftKeysGo"}}},

	{planted.LentKeyUsed, []tests{{"store", "TestLendingFitsSerialOrder"}}},
	{planted.WantedKeyHalf, []tests{{"fsm", "TestScriptWantsKeys"}}},
	{planted.ScriptPassesWaiter, []tests{{"store", "TestGuardedEntries"}, sim("TestScriptsYieldToWaiters")}},
	{planted.ReplicaRunsDeferred, []tests{sim("TestScriptsYieldToWaiters")}},
	{planted.DeferredRunsTwice, []tests{{"store", "TestGuardedEntries"}}},
	{planted.InternalDeferred, []tests{{"store", "TestGuardedEntries"}}},
	{planted.PipelineOvertakes, []tests{sim("TestScriptBatchKeepsOrder")}},
	{planted.RemoteWaiterIgnored, []tests{sim("TestScriptsYieldToWaiters")}},
	{planted.UncertainBatchAgain, []tests{sim("TestScriptBatchOfUnknownOutcome")}},
	{planted.LentKeyShown, []tests{sim("TestTransactionSeenEverywhere")}},
	{planted.DebtForgotten, []tests{{"store", "TestLendingFitsSerialOrder"}}},
	{planted.OtherLoanReturned, []tests{{"fsm", "TestLoansOfOneTransaction"}, {"store", "TestLendingFitsSerialOrder"}}},

	{planted.LogNotSynced, []tests{{"store/wal", "TestStoredSurvives"}}},
	{planted.FoundLogNotSynced, []tests{{"store/wal", "TestFoundSurvives"}}},
	{planted.SnapshotWithoutRoom, []tests{{"store", "TestCrammed"}}},
	{planted.FileLacksGroup, []tests{{"node", "TestDumpIncomplete"}}},
	{planted.NewerDataOpened, []tests{{"node", "TestNewerData"}}},
	{planted.SnapshotNotChecked, []tests{{"store", "TestSnapshotFiles|TestDamagedSnapshotStopsStart"}}},
	{planted.LogAgainstSnapshot, []tests{{"store", "TestLogAgainstSnapshot"}}},

	{planted.VoteNotWritten, []tests{{"store", "TestVoteAfterCrash"}}},
	{planted.OldVoteInNewTerm, []tests{{"store", "TestVoteAfterCrash"}}},
	{planted.TermGoesBack, []tests{{"store", "TestVoteAfterCrash"}}},
	{planted.TransferNeverEnds, []tests{{"store", "TestServesAfterLostTransfer"}}},
	{planted.WipedReplicaVotes, []tests{{"node", "TestLostFiles"}}},
	{planted.RemovedReplicaReturns, []tests{{"node", "TestGivenUpStaysAway"}, {"node/internal/core", "TestForget"}}},
	{planted.AnyCandidateKnown, []tests{{"store", "TestVoteForStranger"}}},
	{planted.PromotedTooEarly, []tests{sim("TestOldDiskPutBack")}},
	{planted.OldVoterLeavesFirst, []tests{sim("TestOldDiskPutBack")}},
	{planted.StrangerRefused, []tests{sim("TestElectedByWhoMissedIt")}},
	{planted.DamagedReplicaVotes, []tests{{"store", "TestRecoveringDoesNotVote"}}},
	{planted.OldMapBegins, []tests{{"node", "TestOlderMapBeginsNothing"}}},
	{planted.UnknownReplicaDeleted, []tests{{"node", "TestUnknownReplica"}}},
	{planted.WitnessLeads, []tests{sim("TestWitnessAlone")}},
	{planted.VoteByAddress, []tests{e2e("TestOneLeaderATerm")}},

	{planted.LostDiskFounds, []tests{e2e("TestLostDiskOfMaster")}},
	{planted.OldNodesServe, []tests{e2e("TestOldNodesAfterRecover")}},
	{planted.UsersOverwritten, []tests{{"slots", "TestUsers"}}},
	{planted.SettingsOverwritten, []tests{{"slots", "TestSettings"}}},
	{planted.UncertainSettingsRefused, []tests{sim("TestSettingsOfUnknownOutcome")}},

	{planted.PieceOutOfOrder, []tests{{"fsm", "TestPiecesInOrder"}}},
	{planted.RepeatedPieceTaken, []tests{{"fsm", "TestPiecesInOrder"}}},
	{planted.PieceBeforeCause, []tests{{"fsm", "TestHeirsStamps"}}},
	{planted.StampFromClock, []tests{{"fsm", "TestHeirsStamps"}}},
	{planted.DeletedKeyStays, []tests{{"fsm", "TestCopyOfSlot"}}},
	{planted.LateCopyTaken, []tests{{"fsm", "TestCopyOfSlot"}}},
	{planted.VectorStaysBehind, []tests{{"fsm", "TestRegionMovesWithSlot"}}},
	{planted.StandingStaysBehind, []tests{{"fsm", "TestRegionMovesWithSlot"}}},
	{planted.LatePieceTaken, []tests{{"fsm", "TestCopyStaysAsItIs"}}},
	{planted.CopyWrites, []tests{{"fsm", "TestCopyStaysAsItIs"}}},
	{planted.JoinerComesFirst, []tests{{"regions/roster", "TestJoinerIsLastHeir"}}},
	{planted.RestoredHomeGoesOn, []tests{{"regions/roster", "TestRestoredHome"}, {"test/regions", "TestRestoredHome"}}},
	{planted.FormerHomeReturns, []tests{{"test/regions", "TestRestoredFormerHome"}}},
	{planted.RestoredDoesNotAsk, []tests{{"test/regions", "TestRestoredHome"}}},
	{planted.GapIgnored, []tests{{"test/regions", "TestCopy"}}},
	{planted.HeirDoesNotWait, []tests{{"test/regions", "TestHeirWaits"}}},

	{planted.LoserDropped, []tests{{"fsm", "TestConflicts"}}},
	{planted.UnseenSumTaken, []tests{{"fsm", "TestConflicts"}}},
	{planted.TakenShareForgotten, []tests{{"fsm", "TestConflicts"}}},
	{planted.EverybodyExpires, []tests{{"fsm", "TestConflicts"}}},
	{planted.ExpireLeavesValues, []tests{{"fsm", "TestConflictsBeforeDeferredExpiry"}}},
	{planted.ExpireMakesValuesNew, []tests{{"fsm", "TestConflictsBeforeDeferredExpiry"}}},
	{planted.ExpireWritesSums, []tests{{"fsm", "TestConflictsBeforeDeferredExpiry"}}},
	{planted.WriteLeavesTime, []tests{{"fsm", "TestConflicts"}}},
	{planted.TimeWithoutKeyStays, []tests{{"fsm", "TestConflicts"}}},
	{planted.SetSaysNoTime, []tests{{"fsm", "TestConflicts"}}},
	{planted.HalfTransactionSeen, []tests{{"test/regions", "TestTransactionsArriveWhole"}}},
	{planted.LateEntryPassed, []tests{{"fsm", "TestConflicts"}}},
	{planted.TokenOfOneShard, []tests{{"test/regions", "TestTokenOfAllShards"}}},
	{planted.HomeBeginsAtOnce, []tests{{"test/regions", "TestKeysWithHome"}}},
	{planted.RestoredWritesAtOnce, []tests{{"test/regions", "TestRestoredWriterWaits"}}},
}
