// Package planted defines deliberate bugs that the tests must detect (see test/catch).
//
// A build with the tag "hooks" enables the one [Bug] that QUORATE_PLANTED names. In an ordinary
// build, [On] is constantly false, so the compiler removes the code that depends on it.
//
// Each bug is one condition in the product's code. It either violates an invariant of
// docs/architecture.md or of a package comment, or disables the workaround for a bug in a library.
package planted

// Bug is the name of a planted bug: a sentence that says what the program does wrong.
type Bug string

// Reads.
const (
	ReadWithoutRound    Bug = "a leader answers reads without asking anybody"
	AnyTermConfirms     Bug = "a voter in a later term counts for the leader of an earlier one"
	ServeBeforeApplied  Bug = "a new leader serves before it has applied what was committed"
	MarkWithoutProof    Bug = "a leader that couldn't prove that it leads lets a follower know how far to read"
	ReadBeforeMark      Bug = "a follower reads before it has applied what the leader said"
	LeaseFromAnswer     Bug = "a lease counts from the answer and not from the question"
	LeaseKeptAtHandOver Bug = "a leader that hands over keeps its lease"
	PromiseForgotten    Bug = "a voter that restarts forgets its promise to a leader with a lease"
	UnwrittenApplied    Bug = "an entry that waits for a replica's disk counts as applied there"
	ExpiredKeyComesBack Bug = "a key is read as expired before the group has committed that time"
	TwoMomentsRead      Bug = "a read over several groups mixes two moments"
	ReadBeforeWaiter    Bug = "a read sees an element that is about to go to a blocked client"
	EmptyStateShown     Bug = "clients read while another state is being loaded"
)

// Writes.
const (
	SilenceCountsAsStored Bug = "a follower that doesn't answer counts among those that have an entry"
	AnswerBeforeOwnDisk   Bug = "a leader applies and answers before its own disk has the entry"
	CommitBeforeApplied   Bug = "followers show what the leader has yet to apply"
	UncertainAsRefused    Bug = "a write with an unknown outcome is answered as not executed"
	UncertainWriteAgain   Bug = "a node sends a write with an unknown outcome to the leader again"
	UncertainPopAgain     Bug = "a blocked pop with an unknown outcome is tried again"
	OldTokenAccepted      Bug = "FENCE accepts the token of an earlier holder"
	ChangedLeaseLives     Bug = "a lease survives a change to its key"
	LockedLeaseExpires    Bug = "a lease expires while a cross-shard transaction has locked it"
	LastTokenIgnored      Bug = "tokens depend only on the clock"
	LeaseClocksMixed      Bug = "the lease clock compares the readings of different primaries"
	ForeignDeadlineKept   Bug = "a shard trusts a deadline that another shard has set"
	ForeignLeaseExpires   Bug = "a shard expires leases in slots that it does not serve"
	IdleLeaseClock        Bug = "an idle primary does not advance the lease clock"
	OutageEndsLease       Bug = "an outage counts in full toward a lease's TTL"
	AttachedKeyStays      Bug = "attached keys outlive their lease"
	NewKeyStaysAttached   Bug = "a key that was deleted and created again stays attached"
	LockedOrphanVisible   Bug = "a locked key can be read after its lease has ended"
	LeaseQueueJumped      Bug = "waiters for a lease are ordered by client ID"
	NewcomerGetsLease     Bug = "a newcomer acquires a lease ahead of its waiters"
	LeaseEvicted          Bug = "leases and attached keys can be evicted"
	LeaseExported         Bug = "files and Redis replicas get leases"

	DeletedKeyFound     Bug = "a deleted key stays in its indexes"
	ForeignSlotFound    Bug = "a query returns keys of slots that the shard does not serve"
	QuerySeesLaterValue Bug = "a query returns a value that was written after it had matched the key"
	CatalogUpdateLost   Bug = "concurrent changes to indexes overwrite each other"
	QueryUnconfirmed    Bug = "a primary answers a query without confirming its leadership"
	QueryIgnoresLocks   Bug = "a query does not wait for acknowledged cross-shard transactions"
	QueryWhileBuilding  Bug = "a query runs on an incomplete index"
	ExpiredKeyFound     Bug = "a query returns keys that have expired"
	QueryMissesSlots    Bug = "a query does not check that every slot was read once"
	QueryMixesSchemas   Bug = "shards answer a query with different definitions of the index"
	QueriesNotIsolated  Bug = "writes continue during a transaction with queries"

	ChangeDeliveredTwice    Bug = "a capture's stream takes an item twice"
	ArrivalRecorded         Bug = "migrating keys and write-backs are captured again"
	RollbackRecorded        Bug = "changes that were rolled back are captured"
	SnapshotWithoutOutbox   Bug = "a snapshot lacks the undelivered changes"
	LockedStreamFilled      Bug = "changes are delivered to a locked stream"
	MigrationWithoutCatalog Bug = "a slot migrates without the catalog and the vectors"
	ChangeBeforeCause       Bug = "a change is delivered before those on which it depends"
	WriteBackWithoutVector  Bug = "a write-back carries no vector"
	TransactionSplit        Bug = "each command of a transaction is captured separately"
	HeadDoesNotWait         Bug = "CHANGES HEAD does not wait for other shards"
	TrimUnannounced         Bug = "a reader of a capture skips trimmed entries silently"
	FlushUnannounced        Bug = "a flush writes no reset"
	GapUnannounced          Bug = "a new epoch discards changes without a reset after them"
	RegionKeepsEpoch        Bug = "a new primary region continues the epoch of a capture"
	LossUnreported          Bug = "a shard that may have lost writes continues the epoch of a capture"
	CaptureBypassesACL      Bug = "a capture reveals keys that its reader may not read"
	CaptureNotTrimmed       Bug = "a capture's stream grows beyond KEEP"
	BacklogUnbounded        Bug = "writes continue although an outbox is full"
	WatchesConflict         Bug = "watched transactions share an entry although one changes the keys of another"
	WatchBehindWrites       Bug = "a transaction with watched keys comes behind other writes of its entry"
	WaitOutlivesNode        Bug = "an element goes to a client whose node is gone"
	WatchOverLeaders        Bug = "a watch goes on while others lead"
	RelayedWatchForgotten   Bug = "a transaction runs on a node that doesn't have its watch"
	HalfTransaction         Bug = "without memory only some commands of a transaction are refused"
	TwoInFlight             Bug = "an entry is proposed while the one before is in flight"
	WatchOverlaps           Bug = "a watched transaction is decided while other entries are in flight"
	LockOverlaps            Bug = "an entry that locks keys overlaps later ones"
	GrowthInFlightIgnored   Bug = "the memory limit ignores the entries in flight"
	LateWaiterOvertaken     Bug = "entries in flight are not checked against a new waiter"
	EntryResubmitted        Bug = "a refused entry is submitted again after later ones"
	PipelineLossCounts      Bug = "an unanswered request in a pipeline counts as stored"
	ReadJoinsRunningRound   Bug = "a read shares a round that started before it arrived"
	AnyViewConfirms         Bug = "a leader trusts the proof of a follower in another term or configuration"
	FollowerWithoutMajority Bug = "a follower confirms a read with only the leader and itself"
)

// Cross-shard transactions.
const (
	UncertainGivenBack Bug = "keys go back as they were although their transaction may have run"
)

// The state machine and snapshots.
const (
	TimeGoesBack          Bug = "the machine's time goes back with a leader whose clock is behind"
	ReadDrawsForWrites    Bug = "a read draws from the random numbers of the writes in its entry"
	OrderFromHash         Bug = "the order of elements depends on their hashes"
	SnapshotSeesLater     Bug = "a snapshot has what was written after it began"
	SnapshotWithoutSeals  Bug = "a snapshot forgets which slots the group has given up"
	SnapshotWithGap       Bug = "a snapshot claims entries that were kept from the state"
	LiftedSealRemembered  Bug = "what decides about the next seal is in no snapshot"
	RestoreOverState      Bug = "a snapshot is restored while the old state is still there"
	DifferentReplicaStays Bug = "a replica that differs from the majority keeps its data"
	AllGiveUp             Bug = "replicas give up their data whether or not the others have it"
	UnsoundOutvotes       Bug = "replicas that may not vote help to outvote a leader"
	LeaderIsRight         Bug = "a leader whose state is wrong is never outvoted"
	GapInFile             Bug = "commands follow a gap in an append-only file that the manifest names"
)

// Slot migration. A group is a shard, a shift is a migration step, and a shard seals the slots that
// it hands over.
const (
	SealedSlotServed     Bug = "a group goes on serving slots that it is giving away"
	SlotUnchecked        Bug = "a group runs commands for slots that it doesn't serve"
	LastKeysNotSent      Bug = "slots change their group before the last changes of their keys have arrived"
	CalledOffShiftCounts Bug = "slots change their group by an attempt that was called off"
	MovedKeyComesBack    Bug = "a key that clients have seen expired is back in its next group"
	LateAttemptAccepted  Bug = "an earlier attempt to move slots takes the place of a later one"
	PieceAppliedTwice    Bug = "keys that are sent twice are put in place twice"
	LeftKeysStay         Bug = "keys that an attempt to move slots has left come back with the slots"
)

// Key locks of cross-shard transactions. A participant locks and transfers ("lends") its keys to
// the coordinating shard ("home"), whose pending write-back is a "debt".
const (
	LentKeyUsed       Bug = "a group lets others use keys that it has lent"
	LentKeyShown      Bug = "a replica that doesn't lead shows keys that are lent"
	WantedKeyHalf     Bug = "a script that wants keys of another group keeps what it has written before"
	DebtForgotten     Bug = "the home of a transaction forgets the new values of the keys that it has borrowed"
	OtherLoanReturned Bug = "new values count for any loan to their transaction"
)

// The disk.
const (
	LogNotSynced        Bug = "the log is written and not synced"
	FoundLogNotSynced   Bug = "what a start finds in the log counts before it is synced"
	SnapshotWithoutRoom Bug = "writes take the room of the next snapshot"
	FileLacksGroup      Bug = "an RDB file is written while a replica is missing"
	NewerDataOpened     Bug = "a node opens data of a later release's form"
	SnapshotNotChecked  Bug = "a snapshot is read whatever its checksum says"
	LogAgainstSnapshot  Bug = "a log that disagrees with the newest snapshot is kept (hashicorp/raft 697)"
)

// Elections and membership.
const (
	VoteNotWritten        Bug = "a vote is kept in memory only"
	OldVoteInNewTerm      Bug = "after a crash the last term's vote counts in the new term (hashicorp/raft 661)"
	TermGoesBack          Bug = "a replica's term can go back (hashicorp/raft 695)"
	TransferNeverEnds     Bug = "a lost transfer of leadership has the next term refuse all writes (hashicorp/raft 696)"
	WipedReplicaVotes     Bug = "a replica whose files are gone goes on under its old ID"
	RemovedReplicaReturns Bug = "a node forgets that a replica was removed from it"
	AnyCandidateKnown     Bug = "a voter takes any candidate for a member, whatever its log has"
	PromotedTooEarly      Bug = "a new replica votes before it has the data"
	OldVoterLeavesFirst   Bug = "a replica that is replaced loses its vote before the next one has it"
	StrangerRefused       Bug = "a voter refuses a candidate that it doesn't know, whatever its log has"
	DamagedReplicaVotes   Bug = "a replica that has lost a part of its log votes before it has it back"
	OldMapBegins          Bug = "a node begins a replica that only an older map gives it"
	UnknownReplicaDeleted Bug = "a node deletes replicas that a damaged identity doesn't name"
	WitnessLeads          Bug = "a witness keeps the leadership that it wins"
	VoteByAddress         Bug = "two candidates whose nodes call themselves alike get the same vote"
)

// Cluster formation, users and settings.
const (
	LostDiskFounds           Bug = "a node that lost its disk founds a second cluster"
	OldNodesServe            Bug = "nodes from before a recovery serve beside the recovered cluster"
	UsersOverwritten         Bug = "a change of users takes the place of one that it doesn't know"
	SettingsOverwritten      Bug = "a change of settings rests on values that have changed"
	UncertainSettingsRefused Bug = "a change of settings with an unknown outcome is answered as not made"
)

// Batches of scripts.
const (
	ScriptPassesWaiter  Bug = "a batch continues after a script has changed a key on which a client is blocked"
	ReplicaRunsDeferred Bug = "a follower runs the operations that the primary defers to the next entry"
	DeferredRunsTwice   Bug = "an interrupted batch starts again from its beginning"
	InternalDeferred    Bug = "an internal operation is logged in a part of an entry that may not run"
	PipelineOvertakes   Bug = "a cross-shard script runs although an earlier one of its pipeline has not"
	RemoteWaiterIgnored Bug = "a batch of cross-shard scripts ignores the clients that are blocked at participants"
	UncertainBatchAgain Bug = "a batch of cross-shard scripts is sent again although it may have run"
)

// Regions. The numbers are those of the rules in test/regions/model. A piece is a delta, a stamp is
// a timestamp, the home is the primary region, and an heir is its successor.
const (
	PieceOutOfOrder     Bug = "a region takes a piece without the one before"                           // 1
	RepeatedPieceTaken  Bug = "a piece that comes again is taken again"                                 // 2
	PieceBeforeCause    Bug = "a region takes a piece without what its writer had seen of others"       // 3
	StampFromClock      Bug = "a stamp is what the clock says, and may be below one that was seen"      // 4
	GapIgnored          Bug = "a region that misses a piece gets no copy of the slot"                   // 8
	DeletedKeyStays     Bug = "a copy of a slot leaves keys that it doesn't have"                       // 9
	LateCopyTaken       Bug = "a copy takes the place of a slot that has changed since it was compared" // 10
	VectorStaysBehind   Bug = "a slot moves to another group with an old vector"                        // 11
	RestoredHomeGoesOn  Bug = "a home that has lost writes goes on as it is"                            // 12
	LatePieceTaken      Bug = "what is on its way from a region that was given up is taken"             // 13
	HeirDoesNotWait     Bug = "a new home writes before it has what the others have"                    // 14
	CopyWrites          Bug = "a region that isn't the home takes writes"                               // 22
	StandingStaysBehind Bug = "a slot moves to a group that doesn't know that the home is elsewhere"    // 23
	FormerHomeReturns   Bug = "a region that was restored to when it was the home is that again"        // 24
	RestoredDoesNotAsk  Bug = "a home that starts serves before it has asked the others"                // 28
	JoinerComesFirst    Bug = "a region that joins is the first heir"                                   // 29
)

// Active-active regions. A share is one region's contribution to a counter.
const (
	LoserDropped         Bug = "a value that has lost against another region's is forgotten"      // 5
	UnseenSumTaken       Bug = "a deletion takes away what another region has counted meanwhile"  // 6
	TakenShareForgotten  Bug = "what was taken from a share is forgotten before its region knows" // 7
	EverybodyExpires     Bug = "each region deletes a key that is over by its own clock"          // 15
	ExpireLeavesValues   Bug = "EXPIRE writes the time, and not the values"                       // 16
	ExpireMakesValuesNew Bug = "a value that EXPIRE writes counts as new"                         // 17
	ExpireWritesSums     Bug = "EXPIRE writes the sum of a counter"                               // 18
	WriteLeavesTime      Bug = "a write under a time to live doesn't bring it along"              // 19
	TimeWithoutKeyStays  Bug = "a time stays though its key is gone"                              // 20
	HalfTransactionSeen  Bug = "the pieces of a transaction don't wait for each other"            // 21
	LateEntryPassed      Bug = "a consumer group passes an entry that has come below its last ID"
	TokenOfOneShard      Bug = "a token counts as arrived when one shard has it"           // 25
	SetSaysNoTime        Bug = "SET without a time to live doesn't say that there is none" // 26
	HomeBeginsAtOnce     Bug = "keys get a home that doesn't wait for the others"          // 27
	RestoredWritesAtOnce Bug = "a restored region writes before it has its own writes back"
)

// Faults of earlier releases, which the random searches must find without a scenario.
const (
	UnmatchedCommitted   Bug = "a follower commits entries that the request has not matched"
	CompactedRefused     Bug = "a follower refuses requests that start inside its snapshot"
	ReadLockWritten      Bug = "a script writes a key that is locked only for reading"
	OnceOnOneShard       Bug = "ONCE runs a command for all shards on one of them"
	MeasuredRepliesKept  Bug = "the replies of a measured read stay in the buffer when it runs again"
	MeasuredReplySent    Bug = "a reply that was only measured is sent to the client"
	DroppedWatchExtended Bug = "a second WATCH revives a watch that the primary has dropped"
	ReleasedWatchHolds   Bug = "a queued transaction runs although its watch has been released"
)
