package fsm

import (
	"bytes"
	"cmp"
	"math/bits"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/catalog"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/fsm/search"
	"github.com/quorate/quorate/internal/staging"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/security"
)

// Machine is the state machine of one shard. Its fields are grouped by how long they live.
//
// The caller provides the lock. Apply needs exclusive access. Read, and the other methods that do
// not change the state, may run concurrently.
type Machine struct {
	replicatedState
	entryState
	processState

	// Each of these parts owns the state of one subject.
	Databases Databases
	Transfer  Transfer
	Waiting   WaitingClients
	Scripting Scripting
	KeyLoans  KeyLoans
	leases    leaseState
	captures  captureState
	region    regionPart
	staging   stagingState
	indexes   search.Indexes

	// These are fixed when the machine is created.
	slotted bool            // Clients see hash slots; Options.Cluster.
	skip    map[Poison]bool // Commands that are skipped because they panicked.
	leftOut []Poison        // Operations that an operator has removed from their entries.
	trace   func(int)       // Options.Trace.
	scratch *scratch        // Set if the machine holds only copies of other shards' values.

	recent recentChains

	feed    *feed   // Collects effects, or is nil if nothing consumes them.
	foreign *Replay // Set while another server's append-only file is replayed.

	// These are reused, so that applying a command allocates nothing.
	steps stepReader
	frame frame

	// scriptFlushes are the flushes by scripts since the last #everywhere, which the other shards must
	// repeat. They outlast their entry, in case its reply is dropped.
	scriptFlushes []Op
}

// replicatedState is identical on all replicas that have applied the same entries. Snapshots store
// it, together with the replicated state of the machine's parts.
type replicatedState struct {
	ks        *keyspace.Keyspace
	libraries libraries
	catalog   catalogState

	index uint64      // The Raft index of the last applied entry.
	now   int64       // The latest time of any applied entry, in Unix milliseconds.
	level rules.Level // The highest feature level of any applied entry.
	chain uint64      // A rolling digest of all entries and changed keys.

	owned     *SlotSet   // The slots that the shard serves. Nil means all of them.
	epoch     uint64     // The slot map's epoch at the last change of owned.
	swapped   uint64     // The number of the last SWAPDB that applied to all shards.
	following *Following // The external server that the shard replicates, or nil.
}

// entryState belongs to the log entry that is being applied. Apply resets it for each entry.
type entryState struct {
	runs   rules.Level // The entry's feature level.
	source Source      // Identifies the entry in events. It is zero during reads.
	heard  bool        // Somebody listens to keyspace events.
	access call.Access // How the entry's commands update access words.
	step   int         // The number of write commands so far.

	failure error // Why this replica could not apply the entry.

	previousClock uint64 // The origin of the previous entry's lease clock reading, or zero.
	captureRoom   captureRoom

	// The primary puts these decisions into the entry as internal commands.
	deny           int64         // If not zero, commands that need memory fail above this usage.
	writeRefusal   WriteRefusal  // Why writes are refused.
	entryNames     command.Names // The primary's renamed commands.
	ceiling        int64         // If not zero, reservations fail above this size of the keys.
	allowance      int64         // Likewise for the needs of any write; see allocation_allowance.go.
	backlog        int64         // See backlogLimit. It applies only with an allowance.
	exhausted      bool          // See DenyGrowth.
	unchecked      int64         // The needs below which a write is exempt from the allowance.
	budget         scriptBudget  // The steps and memory that a script may use.
	awaited        awaitedKeys   // The keys on which clients are blocked.
	earlierHash    bool          // See earlier_hash.go.
	letScripts     bool          // Scripts may call commands that are flagged noscript.
	undeclaredKeys bool          // Scripts in a cluster may use undeclared keys of other shards.
	allShardsHeld  bool          // All shards are paused, so scripts may flush.
	shardAnswers   []answered    // The other shards' answers to KEYS, DBSIZE and similar commands.

	// These describe the running batch and its current operation.
	client    int64 // The client's ID, if it is connected to this node.
	flushed   *bool // Unit.Flushed; may be nil.
	ordering  ordering
	receipt   *Receipt   // Set if it gets a reply only for that receipt.
	silent    bool       // Its current command is a read, which the primary has run too.
	savepoint *savepoint // Set if the operation may have to be rolled back.
	withheld  withheldKeys
	inTx      bool
	tx        txScope
	streaming bool // The commands come from a followed server or from another region.

	// These are added to Stats after the entry, because an atomic addition per command is slow.
	changed, hits, misses int64
}

// processState connects the machine to its process. It is not replicated, and TakeOver passes it to
// the machine that replaces this one. Options documents the fields that have no comment here.
type processState struct {
	// Events receives every keyspace event, on every replica. It may be nil, and must not block.
	Events func(class byte, event string, db int, key []byte)
	// ScriptLog receives what scripts log, on the replica that answers. The levels range from
	// redis.LOG_DEBUG (0) to redis.LOG_WARNING (3). It may be nil, and must not block.
	ScriptLog func(level int, text string)
	// Publish receives what scripts publish, on the replica that answers. It may be nil, and must
	// not block.
	Publish func(shard bool, channel, payload []byte)

	Stats *Stats

	messages  Messages
	listening func() bool
	tracker   Tracker
	redirect  func(reply *resp.Writer, slot uint16)
	clock     func() int64
	dumps     func() rdb.Payload
	spools    func() (staging.File, error)

	memory     *Memory
	share      func(l MemoryLimit, used, growth int64) MemoryLimit
	room       func(int64) bool
	scriptRoom func() int64
	collect    func(needed int64)
	beginStep  func(needed int64) (end func())
	claim      func(bytes int64) (release func())

	snapshots snapshotGuard

	commands    *security.Commands
	rules       *atomic.Pointer[map[string]*security.Rules] // Caches parsed ACL rules by text.
	names       command.Names
	renameSteps []Op // The internal commands that put names into an entry.

	receipts *Receipts

	interp     *script.Interpreter
	running    *Running
	brought    *BroughtScripts
	letReads   *atomic.Bool // Like entryState.letScripts, for scripts on the read path.
	anyKeyHere func() bool  // Options.AnyKey
	wallMicros func() int64 // Options.Micros
}

func newProcessState(o *Options) processState {
	p := processState{
		Events: o.Events, ScriptLog: o.ScriptLog, Publish: o.Publish, Stats: &Stats{}, receipts: &Receipts{},
		messages: o.Messages, listening: o.Listening, tracker: o.Tracker, redirect: o.Redirect,
		clock: o.Clock, dumps: o.Dumps, spools: o.Spools, memory: o.Memory, share: o.Share, room: o.Room,
		snapshots: snapshotGuard{spare: o.Spare}, scriptRoom: o.ScriptRoom, collect: o.Collect, beginStep: o.Begin, claim: o.Claim,
		commands: o.Commands, rules: &atomic.Pointer[map[string]*security.Rules]{},
		names: o.Names, renameSteps: renamedSteps(o.Names), interp: &script.Interpreter{},
		running: cmp.Or(o.Running, &Running{}), brought: cmp.Or(o.Brought, &BroughtScripts{}),
		letReads: &atomic.Bool{}, anyKeyHere: o.AnyKey, wallMicros: o.Micros,
	}
	if p.commands == nil {
		p.commands = ownCommands()
	}
	if p.redirect == nil {
		p.redirect = func(reply *resp.Writer, _ uint16) { reply.Error(Strayed) }
	}
	return p
}

// Options configure a machine.
type Options struct {
	Databases int
	Cluster   bool // Clients see hash slots, and the shard initially owns none.
	// Shard makes the machine start without slots in plain mode. It is set for all shards but the
	// first.
	Shard bool
	// Redirect writes the error reply for a slot that the shard does not serve: -MOVED with the
	// currently known address. If it is nil, the reply is Strayed.
	Redirect func(reply *resp.Writer, slot uint16)
	// Events becomes Machine.Events, and Tracker receives the changed keys. Both may be nil.
	// Listening reports whether events have a subscriber, and Apply calls it at the start of each
	// entry. If it is nil, a subscriber is assumed.
	Events    func(class byte, event string, db int, key []byte)
	Listening func() bool
	Tracker   Tracker
	// Messages, if set, is used instead of Events and Publish.
	Messages Messages
	// Skip lists the commands to skip because they panicked earlier, and the results of LeaveOut.
	Skip []Poison
	// Trace, if set, receives the LoggedOp.Number of each operation that Apply parses, before it runs.
	Trace func(operation int)
	// Memory holds the memory limit. Nil means no limit.
	Memory *Memory
	// Share returns the shard's share of l.Max, which is positive, if its data takes used bytes and
	// is about to grow by growth. If it is nil, the shard may use all of l.Max. Limit calls it, but
	// Apply never does.
	Share func(l MemoryLimit, used, growth int64) MemoryLimit
	// ScriptLog becomes Machine.ScriptLog.
	ScriptLog func(level int, text string)
	// Publish becomes Machine.Publish.
	Publish func(shard bool, channel, payload []byte)
	// Clock returns the time in nanoseconds, for Op.Took. If it is nil, nothing is measured.
	Clock func() int64
	// Micros returns the wall clock in Unix microseconds, for TIME in scripts that are not logged.
	// If it is nil, they get the time of the read.
	Micros func() int64
	// Running tracks the node's running scripts. If it is nil, the machine creates its own.
	Running *Running
	// Brought caches the scripts that clients load only on this replica. If it is nil, the machine
	// creates its own.
	Brought *BroughtScripts
	// Loaded counts what Restore and Load have read. It may be nil.
	Loaded *LoadProgress
	// Ahead decodes the records of a file ahead of their reader, until done is called. If it is
	// nil, they are decoded on demand.
	Ahead func(*rdb.Decoder) (r Records, done func())
	// Dumps returns the format of DUMP payloads. If it is nil, they are compressed, and use
	// Valkey's encoding for field expiry. Scripts always get that default, because their writes may
	// depend on the payload.
	Dumps func() rdb.Payload
	// Spools creates a temporary file for the data of an atomic restore. If it is nil, that stays in memory.
	Spools func() (staging.File, error)
	// Level is the server's feature level. Load refuses data that needs a higher one. Zero disables
	// the check.
	Level rules.Level
	// Tail allows data after the end of the RDB file, which Load leaves unread.
	Tail bool
	// Room reports whether the process can allocate the given number of bytes, and collects garbage
	// first if necessary. Nil means that it always can. Committed commands run regardless.
	Room func(bytes int64) bool
	// Limited has no effect, because every process has a memory limit.
	Limited func() bool
	// Spare returns the memory that open snapshots may still take after the given number of bytes.
	// It is negative if those do not fit even after a garbage collection. Nil means no limit.
	Spare func(bytes int64) int64
	// Collect is called before each command with the bytes that it needs, if they are known, and may
	// wait for a garbage collection. It may be nil.
	Collect func(needed int64)
	// Begin is called instead for a command that needs much, and may also wait for the end of such
	// commands in other goroutines. It may be nil.
	Begin func(needed int64) (end func())
	// Claim keeps other work from reserving bytes that a logged script may need. It may be nil.
	Claim func(bytes int64) (release func())
	// ScriptRoom returns how many bytes a script on the read path may allocate without asking Room.
	// It may be nil.
	ScriptRoom func() int64
	// Commands lists the commands that ACL rules can name. Nil means the data commands.
	Commands *security.Commands
	// AnyKey reports whether scripts in a cluster may use undeclared keys of other shards. If it is
	// nil, they may not.
	AnyKey func() bool
	// CaptureAt asks a key's shard for the capture whose stream it is, and whether that shard is in a
	// secondary region. Only a ScratchPool uses it. It may be nil.
	CaptureAt func(db int, key []byte) (def *catalog.Capture, secondary bool, err error)
	// Names holds the renamed commands of this node, for clients and scripts. It may be nil.
	Names command.Names
}

// New returns an empty machine.
func New(o Options) *Machine {
	m := &Machine{processState: newProcessState(&o), slotted: o.Cluster}
	m.ks = keyspace.New(o.Databases, keyspace.DefaultLimits())
	m.level, m.runs = rules.First, rules.First
	m.Transfer.m, m.Waiting.m, m.Scripting.m, m.KeyLoans.m = m, m, m, m
	m.Waiting.waiters = &Waiters{}
	m.indexes.Clock = o.Clock
	m.Leases().init()
	captureStreams{m.Captures()}.observe()
	if m.Databases.own, m.Databases.early = o.Databases, o.Databases; o.Cluster {
		m.Databases.early = 1
	}
	if o.Cluster || o.Shard {
		m.owned = &SlotSet{}
	}
	if m.trace = o.Trace; len(o.Skip) > 0 {
		m.skip, m.leftOut = map[Poison]bool{}, LeftOut(o.Skip)
		for _, p := range o.Skip {
			m.skip[p] = true
		}
	}
	return m
}

// Index returns the Raft index of the last applied entry.
func (m *Machine) Index() uint64 { return m.index }

// Level returns the highest feature level of any applied entry.
func (m *Machine) Level() rules.Level { return m.level }

// Now returns the machine's time, which is the latest time of any applied entry.
func (m *Machine) Now() int64 { return m.now }

// Chain returns the rolling digest. It is equal on all replicas at the same index.
func (m *Machine) Chain() uint64 { return m.chain }

// Keyspace returns the data, for reading.
func (m *Machine) Keyspace() *keyspace.Keyspace { return m.ks }

// Owned returns the slots that the shard serves, or nil for all, and the epoch of their last
// change.
func (m *Machine) Owned() (*SlotSet, uint64) { return m.owned, m.epoch }

// TakeOver passes the process-local state of old to m, which has just been restored: the watches,
// blocked clients, hooks and counters.
func (m *Machine) TakeOver(old *Machine) {
	m.processState = old.processState
	m.snapshots = snapshotGuard{spare: old.snapshots.spare} // The open snapshots stay with old.
	m.receipts.loseAll()
	old.indexes.Close()
	m.Waiting.watches, m.Waiting.waiters = old.Waiting.watches, old.Waiting.waiters
	m.Scripting.countFunctions()
	m.region.recent.Reset(m.index)
	if old.Transfer.outgoing != nil {
		old.Transfer.outgoing.lose() // The migration has missed the snapshot's changes.
	}
	if m.tracker != nil {
		m.tracker.Replaced()
	}
}

// Drop frees the memory of keys and values. The machine must not be used afterwards, except by
// snapshots that are already open. If there are any, the garbage collector frees the memory later.
func (m *Machine) Drop() {
	m.indexes.Close()
	m.staging.spool.Release()
	m.ks.Drop()
}

// serves reports whether the shard serves the slot.
func (m *Machine) serves(slot int) bool {
	return m.owned == nil || slot < 0 || m.owned.Has(uint16(slot))
}

// unserved returns a slot of an operation's keys that the shard does not serve, or -1. across lists
// the slots if there are several.
func (m *Machine) unserved(slot int, across []uint16) int {
	if !m.serves(slot) {
		return slot
	}
	for _, s := range across {
		if !m.serves(int(s)) {
			return int(s)
		}
	}
	return -1
}

// mix adds the XXH64 hash of b to the rolling digest. The mixing step is invertible, so digests
// that differ once stay different. It must be fast, because every replica hashes every byte of
// every entry. The log has its own checksum against corruption.
func (m *Machine) mix(b []byte) {
	m.chain = bits.RotateLeft64(m.chain^xxhash.Sum64(b), 29) * 0x9e3779b97f4a7c15
}

func (m *Machine) modified(db int, key []byte) {
	m.mix(key)
	m.changed++
	if m.leases.inUse() {
		m.Leases().changed(db, key)
	}
	if len(m.captures.all) > 0 {
		m.Captures().changed(db, key)
	}
	if m.KeyLoans.step != nil && m.KeyLoans.step.note(db, key) {
		m.invalidateTransferred(key)
		return
	}
	m.Waiting.touch(db, key)
	if m.Transfer.outgoing != nil {
		m.Transfer.outgoing.changed(db, key)
	}
	if m.savepoint != nil {
		m.savepoint.modified(m, db, key)
		return
	}
	m.Waiting.watches.touch(m.ks, db, key)
	if held := m.Waiting.ownChanges; held != nil {
		client, key := m.client, bytes.Clone(key)
		held.keep(func() { m.tracker.Changed(client, key) })
	} else if m.tracker != nil {
		m.tracker.Changed(m.client, key)
	}
}

func (m *Machine) notify(class byte, event string, db int, key []byte) {
	if len(m.captures.all) > 0 {
		m.Captures().event(class, event, db, key)
	}
	switch {
	case !m.heard:
	case m.savepoint != nil:
		outletOf(m).event(&m.savepoint.held, class, event, db, key)
	default:
		outletOf(m).event(nil, class, event, db, key)
	}
}

// tally adds the entry's counts to Stats.
func (m *Machine) tally() {
	m.Stats.Changes.Add(m.changed)
	m.Stats.Hits.Add(m.hits)
	m.Stats.Misses.Add(m.misses)
	m.Stats.LoggedHits.Add(m.hits)
	m.Stats.LoggedMisses.Add(m.misses)
	m.changed, m.hits, m.misses = 0, 0, 0
}
