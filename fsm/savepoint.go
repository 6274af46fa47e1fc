package fsm

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// savepoint holds what is needed to roll back a command or transaction whose scripts may need keys
// that are not available here (undeclared_keys.go). All replicas roll back identically. Each key is
// saved before the first command that may change it, and notifications are held back until the
// operation ends.
//
// A script can also lack "answers": results that this shard cannot compute, such as those of KEYS
// over all shards, or of PUBSUB, which depends on a node's clients. The script continues so as to
// reveal everything that it lacks, and that is collected in wanted. It is then rolled back, and its
// sender retries it with the keys and answers.
//
// If one of several batched cross-shard transactions (lending_batch.go) lacks keys, the later
// ones still run on its result, and are then rolled back too. Each thereby discovers the keys that
// it needs after its predecessors. Otherwise, workers that take jobs from one list would advance
// only one at a time.
//
// Refusing the script at its first unavailable key would usually suffice. However, a script that
// has already written would be left half done, which Redis clients do not expect.
type savepoint struct {
	wanted wantedKeys
	keys   keyspace.Savepoint
	held   attempt // The notifications that are held back.
	feed   feed    // A copy of the command feed for Redis replicas, for its buffer lengths.
	// deltas has the lengths of the buffers that collect the entry's changes for other regions.
	deltas      struct{ effects, bytes int }
	stats       struct{ changed, hits, misses int64 }
	transferred []bool // Which keys from other shards had already changed.

	retained retention // Estimates the memory that the saved keys take.

	everywhere bool // The operation has locked all keys.

	// These restore what a cross-shard transaction has collected for the other shards.
	commands  [][]byte // A shallow copy of runningTx.commands.
	recreated int      // The length of runningTx.recreated.
}

// modified holds back the WATCH and tracking invalidations for a changed key.
func (s *savepoint) modified(m *Machine, db int, key []byte) {
	if watches := &m.Waiting.watches; watches.keys[watchedKey{db, string(key)}] != nil {
		k, exists := watchedKey{db, string(key)}, m.ks.DB(db).Find(hashslot.Of(key), key) != nil
		s.held.keep(func() { watches.touchAs(k, exists) })
	}
	if tracker, client := m.tracker, m.client; tracker != nil {
		key := bytes.Clone(key)
		s.held.hold(len(key), func() { tracker.Changed(client, key) })
	}
}

// reaches reports whether the operation is a write that may use keys that it does not name.
func (o *Op) reaches() bool {
	return o.runsScript() || o.writesLinks() || o.Cmd != nil && o.looksUp() && o.storesResult()
}

// mayRollBack reports whether the operations need a savepoint, because they may use unavailable
// keys, call PUBSUB or COMMAND (script_queries.go), or exceed the allowance, which is the memory
// budget that the primary logs with the entry.
func (m *Machine) mayRollBack(steps []Op) bool {
	sc := &m.Scripting
	if !m.runs.Has(rules.ScriptKeys) || sc.m.allShardsHeld {
		return false
	}
	for i := range steps {
		if steps[i].Cmd == everywhereCommand && m.runs.Has(rules.WholeFlushes) {
			// The script is going to flush, which cannot be rolled back. Without a savepoint, it
			// cannot request keys of other shards, and gets an error if it uses one.
			return false
		}
		if m.renamesLinked(&steps[i]) {
			return true
		}
		if steps[i].reaches() && (sc.spread(true) || sc.mayQuery(&steps[i]) || m.mayLackLinks() && steps[i].writesLinks()) {
			return true
		}
	}
	return m.checksEachStep(steps)
}

// runWithRollback runs step under a savepoint. If step lacks keys or answers, its reply is replaced
// with a request for them, and it is rolled back, either at once or with its batch of transactions.
// If it exceeds the allowance, it is rolled back too, and asks for more memory or fails.
func (m *Machine) runWithRollback(op *Op, reply *resp.Writer, step func() Result) Result {
	mark, errors := len(reply.Buf), reply.Errors
	s := m.savepoint
	if s == nil {
		s = m.beginSavepoint()
		if result := m.checkGrowth(step); !s.wanted.any() {
			m.savepoint = nil
			s.keys.Forget()
			s.held.notify()
			return result
		}
		if !m.KeyLoans.joined() {
			m.rollBack()
		}
	} else if result := m.checkGrowth(step); !s.wanted.any() {
		// An earlier transaction of the batch has left the savepoint open, so this one will be
		// rolled back too. KeyLoans.join reports that it must run again.
		return result
	}
	wanted := &s.wanted
	if reply.Rewind(mark, errors); wanted.memory {
		if wanted = m.moreMemory(op); wanted == nil {
			reply.Error(op.noMemory())
			return Result{Status: Refused}
		}
	}
	// If the sender has asked for it, skip the rest of its batch, which would overtake the retry.
	m.ordering.stop(StopOnWants)
	return wanted.request(reply)
}

// beginSavepoint opens a savepoint, and records the current state apart from the keys.
func (m *Machine) beginSavepoint() *savepoint {
	s := &savepoint{everywhere: m.KeyLoans.step.everywhere()}
	// Where scripts cannot request keys, they can still request the answers to PUBSUB and COMMAND.
	s.wanted.queriesOnly = !m.Scripting.spread(true)
	s.stats.changed, s.stats.hits, s.stats.misses = m.changed, m.hits, m.misses
	if m.feed != nil {
		s.feed = *m.feed
	}
	s.deltas.effects, s.deltas.bytes = len(m.region.effects.all), len(m.region.effects.text)
	if b := m.KeyLoans.step; b != nil {
		s.transferred, s.recreated = make([]bool, len(b.order)), len(b.recreated)
		s.commands = slices.Clone(b.commands)
		for i, k := range b.order {
			s.transferred[i] = k.changed
		}
	}
	m.savepoint = s
	return s
}

// save saves the keys that a command is about to change.
func (s *savepoint) save(m *Machine, cmd *Command, args [][]byte, db int) {
	if cmd.RunsScript() || Wraps(cmd) || !cmd.ArityOK(len(args)) {
		return // Nested commands save their own keys.
	}
	if cmd.Ranges != nil && s.saveRanges(m.probe(db, args, m.now), cmd) {
		return
	}
	op := Op{Cmd: cmd, Args: args, DB: db}
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		if use.Writes && db >= 0 && db < MostDatabases {
			s.keys.Save(m.ks, db, hashslot.Of(key), key)
		}
	})
}

// saveRanges saves only the bytes that a command may change, and reports whether that was possible.
func (s *savepoint) saveRanges(c *frame, cmd *Command) (saved bool) {
	key := c.Args[1]
	if e := c.Peek(key); e == nil || e.ExpireAt() != 0 && e.ExpireAt() <= c.m.now {
		return false
	}
	cmd.Ranges(&c.ReadCall, func(offset, n int64) {
		s.keys.SaveRange(c.m.ks, c.DB, hashslot.Of(key), key, int(min(offset, keyspace.MaxString)), int(n))
		saved = true
	})
	return saved
}

// rollBack restores the state at the savepoint. Blocked clients still check the keys again, which
// is harmless.
func (m *Machine) rollBack() {
	s := m.savepoint
	m.savepoint = nil
	s.keys.Undo(m.ks)
	m.ks.Settle()
	m.changed, m.hits, m.misses = s.stats.changed, s.stats.hits, s.stats.misses
	if m.feed != nil {
		m.feed.back(&s.feed)
	}
	m.captures.step.clear()
	m.region.effects.back(s.deltas.effects, s.deltas.bytes)
	if b := m.KeyLoans.step; b != nil {
		for i, k := range b.order {
			k.changed = s.transferred[i]
		}
		b.recreated, b.commands = b.recreated[:s.recreated], s.commands
	}
}

// storesResult reports whether a command that reads keys by pattern also names a destination key.
func (o *Op) storesResult() bool {
	keys, _ := o.Cmd.AppendKeys(nil, o.Args)
	return len(keys) > 1
}
