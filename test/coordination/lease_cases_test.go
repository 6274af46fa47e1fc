package coordination

import "testing"

const (
	changeEndsLease     rule = "any change to a lease key ends the lease"
	deleteDetaches      rule = "deleting a key deletes its mark"
	flushKeepsToken     rule = "a flush keeps the last token"
	sweepAfterOperation rule = "orphans are deleted after each operation"

	fenceLocks          rule = "FENCE locks the lease key for reading"
	lockDelaysExpiry    rule = "a lease does not expire while its key is locked"
	writeBackEndsLease  rule = "the write-back of a changed lease key ends the lease"
	changeDropsSentMark rule = "a change at the coordinator deletes the transferred mark"
	recreatedDetaches   rule = "the coordinator reports keys that were deleted and created again"
	lockHidesAttached   rule = "a locked attached key is unreadable"
	sweepSkipsLocked    rule = "a locked orphan is not deleted"
	sweepAfterUnlock    rule = "orphans are deleted after each unlock"
	sweepComparesTokens rule = "a key is an orphan if its lease has another token"
	renewPassesReadLock rule = "RENEW passes a read lock"
	renewAwaitsWriter   rule = "RENEW does not succeed under a write lock"
	blockedRenewExtends rule = "RENEW restarts the deadline even under a write lock"

	expiryNeedsAuthority rule = "only a shard with authority expires leases"
	sweepNeedsAuthority  rule = "only a shard with authority deletes orphans"
	authorityRestarts    rule = "gaining authority restarts deadlines"
	authoritySweeps      rule = "gaining authority deletes orphans"
	unsealRestarts       rule = "lifting a seal counts as gaining authority"
	marksAreResent       rule = "changed marks are copied again"
	arrivalKeepsMarks    rule = "an arriving key does not change marks"
	emptySlotSendsToken  rule = "an empty slot migrates with its last token"
	handoverAwaitsLocks  rule = "a handover waits for key locks"
	demotedUpdatesMarks  rule = "a write-back updates marks even without authority"
)

func TestLeases(t *testing.T) {
	verify(t, "one shard", leaseCase{}.build, needs{
		changeEndsLease: "L1", flushKeepsToken: "L2",
		deleteDetaches: "L6", sweepAfterOperation: "L6",
	})
	verify(t, "transactions", leaseCase{locks: true}.build, needs{
		fenceLocks: "L1", lockDelaysExpiry: "L1", writeBackEndsLease: "L1",
		changeDropsSentMark: "L1", renewAwaitsWriter: "L1",
		renewPassesReadLock: "L5", blockedRenewExtends: "L5",
		recreatedDetaches: "L6", lockHidesAttached: "L6", sweepSkipsLocked: "L6",
		sweepAfterUnlock: "L6", sweepComparesTokens: "L6",
	})
	verify(t, "migration", leaseCase{migration: true}.build, needs{
		marksAreResent: "L1", arrivalKeepsMarks: "L1", emptySlotSendsToken: "L2",
		expiryNeedsAuthority: "L3", authorityRestarts: "L3", unsealRestarts: "L5",
		sweepNeedsAuthority: "L6",
	})
	verify(t, "migration and transactions",
		leaseCase{migration: true, locks: true, oneToken: true}.build,
		needs{handoverAwaitsLocks: "L1"})
	verify(t, "regions", leaseCase{regions: true}.build, needs{
		expiryNeedsAuthority: "L3", authorityRestarts: "L3",
	})
	verify(t, "regions and transactions",
		leaseCase{regions: true, locks: true, oneToken: true}.build,
		needs{handoverAwaitsLocks: "L1", demotedUpdatesMarks: "L1", authoritySweeps: "L6"})
}
