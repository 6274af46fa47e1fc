package fsm

import (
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
	"github.com/quorate/quorate/slots/hashslot"
)

// Machine is the replicated state of one group. Apply needs it alone; Read and
// the other methods that don't change it may run beside each other. The lock is
// the caller's (package store).
type Machine struct {
	ks           *keyspace.Keyspace
	now          int64           // largest time of any applied entry, Unix ms; it never goes back
	index        uint64          // Raft index of the last applied entry
	owned        *SlotSet        // slots the group serves where there are several groups; nil: all of them
	slotted      bool            // clients see slots: Options.Cluster
	epoch        uint64          // of the last change of owned, from the slot map
	swapped      uint64          // number of the last SWAPDB of all groups: see Swap
	chain        uint64          // rolling digest over entries and changes
	level        rules.Level     // the highest of any applied entry
	runs         rules.Level     // that of the running entry
	steps        stepReader      // of the entry that is applied
	call         frame           // of the step that runs; commands of a script have their own
	step         int             // write commands of the running entry so far
	deny         int64           // bytes above which the running entry's commands are refused memory; 0: never
	writeRefusal WriteRefusal    // for which the running entry's writes are refused
	seen         call.Access     // left behind at the keys of the running entry
	skip         map[Poison]bool // steps that are left out: see poison.go

	following *Following // nil: the state stands alone
	streaming bool       // commands of the stream that it follows run, or of another region

	region regionPart

	foreign *Replay // whose entry is running: it is of another server's append-only file

	memory *Memory
	share  func(l MemoryLimit, used, growth int64) MemoryLimit // Options.Share

	commands *security.Commands // what rules of users can name
	rules    *atomic.Pointer[map[string]*security.Rules]

	redirect func(reply *resp.Writer, slot uint16)

	tracker Tracker // nil: nobody caches
	feed    *feed   // nil: nobody wants to know what entries do
	client  int64   // whose unit runs, if it is one of this node

	// Events is called with every keyspace event on every replica; nil: nobody
	// listens. It must not block.
	Events func(class byte, event string, db int, key []byte)

	messages  Messages    // see Options
	source    Source      // the running entry; zero during reads
	listening func() bool // see Options
	heard     bool        // somebody hears the running entry's events

	// ScriptLog is called with what scripts write to the log, on the replica that
	// answers; levels are those of redis.LOG_DEBUG (0) to redis.LOG_WARNING (3).
	// nil: it is dropped. It must not block.
	ScriptLog func(level int, text string)

	// Publish is called with what scripts publish, on the replica that answers,
	// while the script runs. nil: it is dropped. It must not block.
	Publish func(shard bool, channel, payload []byte)

	flushed *bool // Unit.Flushed of the unit that runs; may be nil

	Stats *Stats

	libraries libraries
	interp    *script.Interpreter // shared by the machines of a process; holds no state
	brought   *BroughtScripts

	names      command.Names // Options.Names
	entryNames command.Names // the same, of the node that proposed the running entry
	budget     scriptBudget  // of scripts of the running entry

	dumps func() rdb.Payload // Options.Dumps

	room func(int64) bool // Options.Room

	clock func() int64 // for Op.Took; nil: nothing is measured

	scratch *scratch // nil: the machine is a group's

	savepoint *savepoint // of the step that runs; nil: it is never undone
	inTx      bool       // a transaction of an entry runs
	ordering  ordering   // of the unit that runs

	// What the running entry adds to Stats, at its end: an atomic addition in the
	// middle would wait for all that the CPU has under way.
	changed, hits, misses int64

	// Each has state and methods of its own.
	Databases Databases
	Transfer  Transfer
	Waiting   WaitingClients
	Scripting Scripting
	KeyLoans  KeyLoans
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
	m := &Machine{ks: keyspace.New(o.Databases, keyspace.DefaultLimits()), redirect: o.Redirect, memory: o.Memory, share: o.Share, Stats: &Stats{},
		tracker: o.Tracker, Events: o.Events, listening: o.Listening, Publish: o.Publish, interp: &script.Interpreter{}, brought: o.Brought, clock: o.Clock, room: o.Room, dumps: o.Dumps,
		commands: o.Commands, rules: &atomic.Pointer[map[string]*security.Rules]{}, level: rules.First, runs: rules.First,
		names: o.Names, messages: o.Messages, ScriptLog: o.ScriptLog}
	if m.Databases.own, m.Databases.early = o.Databases, o.Databases; o.Cluster {
		m.Databases.early = 1
	}
	m.connect()
	m.Waiting.waiters, m.Scripting.letReads, m.Scripting.running, m.Scripting.renamed = &Waiters{}, &atomic.Bool{}, o.Running, renamedSteps(o.Names)
	if m.Scripting.running == nil {
		m.Scripting.running = &Running{}
	}
	if m.brought == nil {
		m.brought = &BroughtScripts{}
	}
	if m.commands == nil {
		m.commands = ownCommands()
	}
	m.slotted, m.Scripting.anyKeyHere, m.Scripting.wallMicros = o.Cluster, o.AnyKey, o.Micros
	if m.redirect == nil {
		m.redirect = func(reply *resp.Writer, _ uint16) { reply.Error(Strayed) }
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
	m.Waiting.watches, m.Waiting.waiters, m.redirect, m.memory, m.share = old.Waiting.watches, old.Waiting.waiters, old.redirect, old.memory, old.share
	m.Events, m.listening, m.messages = old.Events, old.listening, old.messages
	m.Stats, m.ScriptLog, m.Publish = old.Stats, old.ScriptLog, old.Publish
	m.clock, m.interp, m.Scripting.running, m.brought, m.Scripting.letReads = old.clock, old.interp, old.Scripting.running, old.brought, old.Scripting.letReads
	m.dumps, m.room, m.Scripting.wallMicros = old.dumps, old.room, old.Scripting.wallMicros
	m.commands, m.rules = old.commands, old.rules
	m.names, m.Scripting.renamed = old.names, old.Scripting.renamed
	m.Scripting.countFunctions()
	m.region.recent.Reset(m.index)
	if old.Transfer.outgoing != nil {
		old.Transfer.outgoing.lose() // it hasn't seen what has changed
	}
	if m.tracker = old.tracker; m.tracker != nil {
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

// expire deletes a key whose time has come.
func (m *Machine) expire(db int, slot uint16, key []byte) {
	if m.region.state.Merges() {
		deeds{Region{m}}.lapse(db, key)
		defer deeds{Region{m}}.unheard()()
	}
	m.ks.Delete(db, slot, key)
	if db == keyspace.Aside { // nobody hears of it
		m.mix(key)
		Region{m}.noteAside(key)
		return
	}
	m.modified(db, key)
	m.changed-- // as in Redis, the passing of time is no change to save
	m.Stats.Expired.Add(1)
	if m.feed != nil {
		m.feed.add(db, []byte("DEL"), key)
	}
	m.notify('x', "expired", db, key)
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

// SlotSet is a set of hash slots.
type SlotSet [hashslot.Count / 64]uint64

// Has reports whether slot is in the set.
func (s *SlotSet) Has(slot uint16) bool { return s[slot/64]>>(slot%64)&1 != 0 }

// meets reports whether two sets have a slot in common.
func (s *SlotSet) meets(other *SlotSet) bool {
	common := uint64(0)
	for i := range s {
		common |= s[i] & other[i]
	}
	return common != 0
}

// Add adds the slots from first to last.
func (s *SlotSet) Add(first, last uint16) {
	for i := int(first); i <= int(last); i++ {
		s[i/64] |= 1 << (i % 64)
	}
}

// Remove removes a slot.
func (s *SlotSet) Remove(slot uint16) { s[slot/64] &^= 1 << (slot % 64) }

// Ranges calls visit for every maximal run of slots, in order.
func (s *SlotSet) Ranges(visit func(first, last uint16)) {
	for i := 0; i < hashslot.Count; i++ {
		if !s.Has(uint16(i)) {
			continue
		}
		first := i
		for i+1 < hashslot.Count && s.Has(uint16(i+1)) {
			i++
		}
		visit(uint16(first), uint16(i))
	}
}
