package fsm

import (
	"cmp"
	"math/bits"
	"sync/atomic"

	"github.com/cespare/xxhash/v2"

	"github.com/quorate/quorate/command"
	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/rdb"
	"github.com/quorate/quorate/fsm/script"
	"github.com/quorate/quorate/internal/planted"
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
	region    regionPart

	// These are fixed when the machine is created.
	slotted bool            // Clients see hash slots; Options.Cluster.
	skip    map[Poison]bool // Commands that are skipped because they panicked.
	scratch *scratch        // Set if the machine holds only copies of other shards' values.

	feed    *feed   // Collects effects, or is nil if nothing consumes them.
	foreign *Replay // Set while another server's append-only file is replayed.

	// These are reused, so that applying a command allocates nothing.
	steps stepReader
	frame frame
}

// replicatedState is identical on all replicas that have applied the same entries. Snapshots store
// it, together with the replicated state of the machine's parts.
type replicatedState struct {
	ks        *keyspace.Keyspace
	libraries libraries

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

	// The primary puts these decisions into the entry as internal commands.
	deny           int64         // Commands that need memory fail above this usage. Zero means never.
	writeRefusal   WriteRefusal  // Why writes are refused.
	entryNames     command.Names // The primary's renamed commands.
	budget         scriptBudget  // The steps and memory that a script may use.
	letScripts     bool          // Scripts may call commands that are flagged noscript.
	undeclaredKeys bool          // Scripts in a cluster may use undeclared keys of other shards.
	allShardsHeld  bool          // All shards are paused, so scripts may flush.
	shardAnswers   []answered    // The other shards' answers to KEYS, DBSIZE and similar commands.
	scriptFlushes  []Op          // The flushes by scripts, which the other shards must repeat.

	// These describe the running batch and its current operation.
	client    int64 // The client's ID, if it is connected to this node.
	flushed   *bool // Unit.Flushed; may be nil.
	ordering  ordering
	savepoint *savepoint // Set if the operation may have to be rolled back.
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
	// Publish receives what scripts publish, on the replica that answers. It may be nil, and must not
	// block.
	Publish func(shard bool, channel, payload []byte)

	Stats *Stats

	messages  Messages
	listening func() bool
	tracker   Tracker
	redirect  func(reply *resp.Writer, slot uint16)
	clock     func() int64
	dumps     func() rdb.Payload

	memory *Memory
	share  func(l MemoryLimit, used, growth int64) MemoryLimit
	room   func(int64) bool

	commands    *security.Commands
	rules       *atomic.Pointer[map[string]*security.Rules] // Caches parsed ACL rules by their text.
	names       command.Names
	renameSteps []Op // The internal commands that put names into an entry.

	interp     *script.Interpreter
	running    *Running
	brought    *BroughtScripts
	letReads   *atomic.Bool // Like entryState.letScripts, for scripts on the read path.
	anyKeyHere func() bool  // Options.AnyKey
	wallMicros func() int64 // Options.Micros
}

func newProcessState(o *Options) processState {
	p := processState{
		Events: o.Events, ScriptLog: o.ScriptLog, Publish: o.Publish, Stats: &Stats{},
		messages: o.Messages, listening: o.Listening, tracker: o.Tracker, redirect: o.Redirect,
		clock: o.Clock, dumps: o.Dumps, memory: o.Memory, share: o.Share, room: o.Room,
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
	Cluster   bool // own no slot at first, and clients see slots
	// Shard has the group own no slot at first although clients see none: it isn't the first of a server in plain mode.
	Shard bool
	// Redirect appends the error reply for a command whose slot the group
	// doesn't serve: -MOVED with the address known at the time. nil: Strayed.
	Redirect func(reply *resp.Writer, slot uint16)
	// Events becomes Machine.Events, Tracker gets the changed keys. Both may be nil.
	// Listening is asked once an entry whether anybody hears events; nil: yes.
	Events    func(class byte, event string, db int, key []byte)
	Listening func() bool
	Tracker   Tracker
	// Messages, if set, is used instead of Events and Publish.
	Messages Messages
	// Skip are steps that panicked before and are left out.
	Skip []Poison
	// Memory says what may be used; nil: no limit.
	Memory *Memory
	// Share returns what of l.Max, which is above 0, the data may take that take used bytes and are about to grow by
	// growth; nil: all of it. Limit asks it, and Apply never does.
	Share func(l MemoryLimit, used, growth int64) MemoryLimit
	// ScriptLog becomes Machine.ScriptLog.
	ScriptLog func(level int, text string)
	// Publish becomes Machine.Publish.
	Publish func(shard bool, channel, payload []byte)
	// Clock is read for Op.Took, in ns; nil: nothing is measured.
	Clock func() int64
	// Micros returns the wall clock in Unix microseconds, for TIME in scripts that are not logged.
	// If it is nil, they get the time of the read.
	Micros func() int64
	// Running are the scripts that run on the node; nil: the machine's own.
	Running *Running
	// Brought are the scripts that clients bring to a replica; nil: the machine's own.
	Brought *BroughtScripts
	// Loaded counts what Restore and Load have read; nil: nobody looks.
	Loaded *LoadProgress
	// Ahead decodes the records of a file ahead of who reads them, until done is called; nil:
	// they are decoded when they are read.
	Ahead func(*rdb.Decoder) (r Records, done func())
	// Dumps says what the payloads of DUMP are like; nil: compressed, and as Valkey's where fields expire. In scripts they always are like
	// that: what they write may depend on it.
	Dumps func() rdb.Payload
	// Level is that of the server while Load reads: what needs a higher one is refused. 0: nothing is.
	Level rules.Level
	// Tail says that Load may find something behind the file, which it leaves.
	Tail bool
	// Room reports whether the process has room for so many bytes, and collects garbage if there is none without that; nil:
	// there is always room. What is in the log runs whatever it says.
	Room func(bytes int64) bool
	// Commands are all that rules of users can name; nil: the data commands.
	Commands *security.Commands
	// AnyKey reports whether scripts of a cluster may use keys that they haven't declared, which other groups lend; nil: they may not.
	AnyKey func() bool
	// Names are those by which clients and scripts call commands on this node; nil: their own.
	Names command.Names
}

// New returns an empty machine.
func New(o Options) *Machine {
	m := &Machine{processState: newProcessState(&o), slotted: o.Cluster}
	m.ks = keyspace.New(o.Databases, keyspace.DefaultLimits())
	m.level, m.runs = rules.First, rules.First
	m.Transfer.m, m.Waiting.m, m.Scripting.m, m.KeyLoans.m = m, m, m, m
	m.Waiting.waiters = &Waiters{}
	if m.Databases.own, m.Databases.early = o.Databases, o.Databases; o.Cluster {
		m.Databases.early = 1
	}
	if o.Cluster || o.Shard {
		m.owned = &SlotSet{}
	}
	if len(o.Skip) > 0 {
		m.skip = map[Poison]bool{}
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

// Now returns the machine's time: the largest of all applied entries.
func (m *Machine) Now() int64 { return m.now }

// Chain returns the rolling digest: replicas that applied the same index have
// the same.
func (m *Machine) Chain() uint64 { return m.chain }

// Keyspace returns the data, for reading.
func (m *Machine) Keyspace() *keyspace.Keyspace { return m.ks }

// Owned returns the slots the group serves, nil for all, and the epoch of that
// decision.
func (m *Machine) Owned() (*SlotSet, uint64) { return m.owned, m.epoch }

// TakeOver gives a machine that was just restored what belongs to this process
// and not to the replicated state: the watches, the waiters, the hooks, the counters.
func (m *Machine) TakeOver(old *Machine) {
	m.processState = old.processState
	m.Waiting.watches, m.Waiting.waiters = old.Waiting.watches, old.Waiting.waiters
	m.Scripting.countFunctions()
	m.region.recent.Reset(m.index)
	if old.Transfer.outgoing != nil {
		old.Transfer.outgoing.lose() // it hasn't seen what has changed
	}
	if m.tracker != nil {
		m.tracker.Replaced()
	}
}

// Drop gives the memory of keys and values back. The machine is good for nothing afterwards, and
// nobody may look at it but snapshots that are open: these keep it until the collector finds it.
func (m *Machine) Drop() { m.ks.Drop() }

// serves reports whether the group serves the slot.
func (m *Machine) serves(slot int) bool {
	return m.owned == nil || slot < 0 || m.owned.Has(uint16(slot)) || planted.On(planted.SlotUnchecked)
}

// unserved returns a slot of a step's keys that the group doesn't serve, or -1. across are the slots if they are several.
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

// mix adds b to the rolling digest: XXH64 of b, then a step that can be undone,
// so that what differs once differs for ever. It covers every byte of every entry
// on every replica, and so had better be fast; against damage the log has a
// checksum of its own.
func (m *Machine) mix(b []byte) {
	m.chain = bits.RotateLeft64(m.chain^xxhash.Sum64(b), 29) * 0x9e3779b97f4a7c15
}

func (m *Machine) modified(db int, key []byte) {
	m.mix(key)
	m.changed++
	if m.KeyLoans.step != nil && m.KeyLoans.step.note(db, key) {
		return
	}
	m.Waiting.waiters.touch(db, key)
	if m.Transfer.outgoing != nil {
		m.Transfer.outgoing.changed(db, key)
	}
	if m.savepoint != nil {
		m.savepoint.modified(m, db, key)
		return
	}
	m.Waiting.watches.touch(m.ks, db, key)
	if m.tracker != nil {
		m.tracker.Changed(m.client, key)
	}
}

func (m *Machine) notify(class byte, event string, db int, key []byte) {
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
