package coordination

import "testing"

const (
	duplicatesSkipped    rule = "an item is delivered only if it follows the cursor"
	dropAfterCommit      rule = "a source drops items only up to a committed cursor"
	mismatchIsConfirmed  rule = "only a confirmed leader reports a mismatch"
	staleMismatchIgnored rule = "a mismatch counts only if the cursor is unchanged"
	lockPausesDelivery   rule = "delivery pauses while the stream is locked"
	sealPausesDelivery   rule = "delivery pauses while the stream's slot is sealed"
	cursorsMigrate       rule = "cursors are stored in the stream's slot"

	coordinatorRecordsAll  rule = "the coordinator records the whole transaction"
	writeBackIsSilent      rule = "a write-back records nothing"
	coordinatorServes      rule = "a coordinator serves at least one slot"
	itemsAwaitVector       rule = "an item waits for the items in its vector"
	lockCarriesVector      rule = "a key lock carries the vector"
	writeBackCarriesVector rule = "a write-back carries the vector"
	batchCarriesVector     rule = "the last batch of a migration carries the vector"
	vectorIsWhole          rule = "a vector includes the items of other shards"
	removalAwaitsOutbox    rule = "a shard is removed only with an empty outbox"
	cursorOutlivesShard    rule = "the cursor of a removed shard is kept"

	headCoversSlots rule = "HEAD counts the slots that each shard serves when it answers"
	headAwaitsItems rule = "HEAD waits for the items in the vectors"
	headNeedsEpoch  rule = "HEAD counts only shards in the stream's epoch"

	messagesSpreadEpoch rule = "a shard adopts the newer epoch of a message"
	oldVectorsIgnored   rule = "a vector of an older epoch is ignored"
	fetchNamesEpoch     rule = "a source ignores fetches of other epochs"
	replyNamesEpoch     rule = "the stream ignores items of other epochs"
	gapResets           rule = "a cursor below the outbox begins an epoch"
	unreachedResets     rule = "a cursor beyond the outbox begins an epoch"
	sourceChecksCursor  rule = "the source compares checksums even if it has no further item"
	lossIsAnnounced     rule = "a shard that may have lost entries begins an epoch"
	promotionIsEpoch    rule = "a shard enters a new epoch when its region begins to write"
)

var (
	apart  = [3]uint8{0, 1, 2} // Each slot has its own shard.
	shared = [3]uint8{0, 1, 1} // The stream shares a shard with key 1.
)

func TestCaptureDelivery(t *testing.T) {
	verify(t, "leader changes", captureCase{owners: shared, ops: 3, slowFetch: true}.build, needs{
		duplicatesSkipped: "C1", dropAfterCommit: "C7",
		mismatchIsConfirmed: "C7", staleMismatchIgnored: "C7",
	})
	verify(t, "locked and migrating stream", captureCase{
		owners: shared, ops: 2, slowFetch: true, streamLock: true,
		moves: []slotMove{{streamSlot, 0}},
	}.build, needs{lockPausesDelivery: "C1", sealPausesDelivery: "C7", cursorsMigrate: "C1"})
}

func TestCaptureOrder(t *testing.T) {
	verify(t, "transactions", captureCase{owners: apart, ops: 3, transactions: true}.build, needs{
		itemsAwaitVector: "C2", lockCarriesVector: "C2", writeBackCarriesVector: "C2",
		writeBackIsSilent: "C1", coordinatorRecordsAll: "C3",
	})
	verify(t, "migration and shard removal", captureCase{
		owners: shared, ops: 3, transactions: true, moves: []slotMove{{0, 2}, {1, 0}},
	}.build, needs{
		batchCarriesVector: "C2", vectorIsWhole: "C2",
		removalAwaitsOutbox: "C1", cursorOutlivesShard: "progress",
	})
	verify(t, "HEAD", captureCase{
		owners: shared, ops: 2, transactions: true, head: true, moves: []slotMove{{0, 2}},
	}.build, needs{headAwaitsItems: "C5", batchCarriesVector: "C5", coordinatorServes: "C5"})
	verify(t, "HEAD and a new shard", captureCase{
		owners: shared, ops: 2, head: true, moves: []slotMove{{1, 2}},
	}.build, needs{headCoversSlots: "C5"})
}

func TestCaptureEpochs(t *testing.T) {
	verify(t, "transactions", captureCase{
		owners: shared, ops: 2, transactions: true, epochCause: catalogChange,
	}.build, needs{headNeedsEpoch: "mirror", messagesSpreadEpoch: "C2", oldVectorsIgnored: "C7"})
	verify(t, "migration", captureCase{
		owners: shared, ops: 2, moves: []slotMove{{0, 1}, {streamSlot, 0}},
		epochCause: catalogChange,
	}.build, needs{messagesSpreadEpoch: "C2"})
	verify(t, "leader changes", captureCase{
		owners: shared, ops: 2, slowFetch: true, epochCause: catalogChange,
	}.build, needs{fetchNamesEpoch: "C7", replyNamesEpoch: "C7"})
	verify(t, "primary region", captureCase{
		owners: shared, ops: 2, transactions: true, head: true, epochCause: regionChange,
	}.build, needs{promotionIsEpoch: "C5"})
}

func TestCaptureLostEntries(t *testing.T) {
	verify(t, "source", captureCase{owners: shared, ops: 2, epochCause: detectedLoss}.build, needs{
		unreachedResets: "mirror", sourceChecksCursor: "mirror",
	})
	verify(t, "stream", captureCase{
		owners: shared, ops: 2, epochCause: detectedLoss, loser: 1,
	}.build, needs{gapResets: "progress"})

	// Without announcements, these cases fall back on checksums, which do not suffice.
	verify(t, "half of a transaction", captureCase{
		owners: shared, ops: 2, transactions: true, epochCause: announcedLoss, loser: 1,
	}.build, needs{lossIsAnnounced: "mirror"})
	verify(t, "scanned write", captureCase{
		owners: shared, ops: 1, head: true, epochCause: announcedLoss,
	}.build, needs{lossIsAnnounced: "mirror"})
	verify(t, "cycle of reused numbers", captureCase{
		owners: shared, ops: 2, transactions: true, epochCause: announcedLoss,
	}.build, needs{lossIsAnnounced: "progress"})
}
