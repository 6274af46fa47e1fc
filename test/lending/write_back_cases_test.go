package lending

// The rules of delegation.
const (
	needsLock        = "a write-back runs only in the entry that unlocks"
	numberedLock     = "a write-back names its lock"
	repeated         = "a pending write-back is repeated"
	awaitsReplies    = "the client's node waits for all replies"
	lostIsUncertain  = "lost replies are UNCERTAIN"
	honoursRefusal   = "the commit honours reported refusals"
	neverRefused     = "a write-back is never refused"
	commitTime       = "delegated commands run at the commit's time"
	lockExpires      = "the lock entry deletes expired keys"
	writeBackExpires = "a write-back deletes expired keys that it only reads"
	lockStopsExpiry  = "active expiry skips locked keys"
	lockKeepsSlot    = "a key lock keeps its slot from leaving"
)

// The rules of the expiring lock on all keys, which is called a hold. In place of holdFixesTime, the
// server stops each shard's clock at its own hold, which has the effect of a small clock skew.
const (
	holdAwaitsLocks  = "a hold waits for key locks"
	holdsFirst       = "all holds precede the first step"
	holdsCover       = "the holds cover each slot once"
	holdStopsReads   = "a hold blocks reads"
	holdStopsWrites  = "a hold blocks writes"
	holdStopsExpiry  = "a hold suspends active expiry"
	holdKeepsSlots   = "a hold keeps slots from leaving"
	holdStopsArrival = "a hold keeps slots from arriving"
	holdExpires      = "a hold expires"
	holdFixesTime    = "all steps use the time of the last hold"
	scanNeedsHold    = "a scan needs the hold"
	lockNeedsHold    = "a key lock needs the hold"
	commitNeedsHold  = "the commit needs the hold"
	uninterrupted    = "a hold that was taken again does not count"
)

// The rules of the durable lock on all keys.
const (
	onlyChangesDurable = "only changes to all keys lock durably"
	durableStopsReads  = "the durable lock blocks reads"
	durableStopsWrites = "the durable lock blocks writes"
	durableStopsHolds  = "the durable lock blocks holds"
	durableKeepsSlots  = "the durable lock keeps slots from leaving"
	durableStopsImport = "the durable lock blocks the import of keys"
	flushThenStore     = "a write-back flushes before it stores"
	oneEntry           = "a write-back flushes and stores in one entry"
)

// The commands for all keys. Like SWAPDB, swap changes every key and is not idempotent.
var (
	scan  = use{everyKey, get}
	flush = use{everyKey, del}
	swap  = use{everyKey, add}
)

var scenarios = []scenario{
	{name: "delegation with network faults", shards: []u{0, 1}, delegates: 0b1, faults: 3,
		txs: [][]use{{{0, add}, {1, add}}}, commands: []use{{0, add}, {1, get}, {0, get}},
		without: []string{needsLock, numberedLock, repeated, awaitsReplies, lostIsUncertain}},
	{name: "two delegates", shards: []u{0, 1, 2}, delegates: 0b11, faults: 2,
		txs: [][]use{{{0, add}, {1, add}, {2, add}}}, commands: []use{{0, get}, {1, add}}},
	{name: "delegation beside transfer", shards: []u{0, 1, 2}, delegates: 0b1, faults: 2,
		txs: [][]use{{{0, add}, {1, add}, {2, add}}, {{0, add}, {1, get}}}, commands: []use{{0, get}}},
	{name: "a refusal begins", shards: []u{0, 1}, delegates: 0b1, faults: 1, refusal: true,
		txs: [][]use{{{0, add}, {1, add}}}, commands: []use{{0, get}, {1, get}},
		without: []string{honoursRefusal, neverRefused}},
	{name: "delegation and one deadline", shards: []u{0, 1}, delegates: 0b1, faults: 1, expiring: 0b11,
		txs: [][]use{{{0, add}, {1, add}}}, commands: []use{{0, get}, {1, get}},
		without: []string{commitTime, lockStopsExpiry}},
	{name: "delegation and clock skew", shards: []u{0, 1}, delegates: 0b1, faults: 1, expiring: 0b1, skew: true,
		txs: [][]use{{{0, get}, {1, add}}}, commands: []use{{0, get}, {1, get}, {0, add}},
		without: []string{lockExpires, writeBackExpires}},
	{name: "a slot leaves a delegate", shards: []u{0, 1}, delegates: 0b1, faults: 2, move: &move{0, 1},
		txs: [][]use{{{0, add}, {1, add}}}, commands: []use{{0, add}, {1, get}},
		without: []string{lockKeepsSlot}},
	{name: "a slot arrives at a delegate", shards: []u{0, 1}, delegates: 0b1, faults: 2, move: &move{1, 0},
		txs: [][]use{{{0, add}, {1, add}}}, commands: []use{{0, get}, {1, add}}},

	{name: "a scan and writers", shards: []u{0, 1, 2}, faults: 1,
		txs: [][]use{{scan}}, commands: []use{{0, add}, {1, add}, {2, add}},
		without: []string{holdsFirst, holdStopsWrites, scanNeedsHold, commitNeedsHold, uninterrupted}},
	{name: "a scan that also writes", shards: []u{0, 1, 2}, faults: 1,
		txs: [][]use{{{1, add}, scan, {2, add}}}, commands: []use{{0, add}, {1, get}, {2, get}},
		without: []string{holdStopsReads, lockNeedsHold}},
	{name: "a scan and delegation", shards: []u{0, 1}, delegates: 0b1, faults: 1,
		txs: [][]use{{scan}, {{0, add}, {1, add}}}, commands: []use{{0, add}, {1, get}},
		without: []string{holdAwaitsLocks}},
	{name: "two scans that write", shards: []u{0, 1}, faults: 1,
		txs: [][]use{{scan, {0, add}}, {scan, {1, add}}}, commands: []use{{0, get}}},
	{name: "a scan and a migration", shards: []u{0, 1, 2}, move: &move{0, 1},
		txs: [][]use{{scan}}, commands: []use{{0, add}, {1, add}},
		without: []string{holdsCover, holdKeepsSlots, holdStopsArrival}},
	{name: "a scan and one deadline", shards: []u{0, 0, 1}, expiring: 0b111,
		txs: [][]use{{scan, {0, add}}}, commands: []use{{1, get}, {2, get}},
		without: []string{holdFixesTime, holdStopsExpiry}},
	{name: "scans while the coordinating shard is down", shards: []u{0, 0, 1}, outage: true, faults: 1,
		txs: [][]use{{scan, {0, add}}, {scan}}, commands: []use{{1, add}, {1, get}},
		without: []string{holdExpires, onlyChangesDurable}},

	{name: "a flush and writes", shards: []u{0, 0, 1}, faults: 2,
		txs: [][]use{{flush, {0, add}, {2, add}}}, commands: []use{{0, get}, {1, get}, {1, add}},
		without: []string{durableStopsReads, durableStopsWrites, flushThenStore, oneEntry}},
	{name: "a swap with network faults", shards: []u{0, 1, 2}, faults: 2,
		txs: [][]use{{swap}}, commands: []use{{0, add}, {1, get}},
		without: []string{needsLock, numberedLock, repeated}},
	{name: "a flush and a scan", shards: []u{0, 1}, faults: 1,
		txs: [][]use{{flush}, {scan}}, commands: []use{{0, add}},
		without: []string{durableStopsHolds}},
	{name: "a flush and a swap", shards: []u{0, 1}, faults: 1,
		txs: [][]use{{flush, {0, add}}, {swap, scan}}, commands: []use{{0, get}}},
	{name: "a flush and delegation", shards: []u{0, 1}, delegates: 0b1, faults: 1,
		txs: [][]use{{flush}, {{0, add}, {1, add}}}, commands: []use{{0, get}, {1, add}}},
	{name: "a slot leaves before the flush", shards: []u{0, 1}, faults: 1, move: &move{0, 1},
		txs: [][]use{{flush}}, commands: []use{{0, add}, {1, get}},
		without: []string{durableKeepsSlots}},
	{name: "a slot arrives before the flush", shards: []u{0, 1}, faults: 1, move: &move{1, 0},
		txs: [][]use{{flush}}, commands: []use{{1, add}, {0, get}},
		without: []string{durableStopsImport}},
	{name: "a slot moves between participants of a swap", shards: []u{0, 1, 2}, faults: 1, move: &move{0, 1},
		txs: [][]use{{swap, {0, add}}}, commands: []use{{0, add}},
		without: []string{durableStopsImport}},
}
