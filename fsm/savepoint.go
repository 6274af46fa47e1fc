package fsm

import (
	"bytes"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/internal/planted"
	"github.com/quorate/quorate/resp"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// savepoint is what it takes to undo a step of an entry: a command or transaction that runs scripts, where these may want keys that aren't
// here (undeclared_keys.go). All replicas undo the same. Each key is saved before the first command that may change it, and what others would hear
// is held back until the step has come to its end.
//
// Of transactions that go together (lending_together.go), all behind one that wants keys are undone, too, and run meanwhile as if it had run: so each finds out what
// it would want behind the others. If only the first one did, workers who take the next job off one list would get their turn one after the other.
//
// To refuse such a script at its first command would do for most. But then one that has written before would be half done, which no client of
// Redis has ever seen.
type savepoint struct {
	wanted wantedKeys
	keys   keyspace.Savepoint
	held   attempt // what others are to hear
	feed   feed    // as it was; only lengths count
	pieces struct{ effects, bytes int }
	stats  struct{ changed, hits, misses int64 }
	lent   []bool // which of the borrowed keys had changed
}

// modified holds back what watching and tracking clients learn of a changed key.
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

// reaches reports whether the step is a write that may use keys which it doesn't name.
func (o *Op) reaches() bool {
	return o.runsScript() || o.Cmd != nil && o.looksUp() && o.storesResult()
}

// mayRollBack reports whether steps may have to be undone, because they reach for keys that may be
// elsewhere or query the server.
func (m *Machine) mayRollBack(steps []Op) bool {
	sc := &m.Scripting
	if !m.runs.Has(rules.ScriptKeys) || sc.m.allShardsHeld {
		return false
	}
	for i := range steps {
		if steps[i].Cmd == everywhereCommand && m.runs.Has(rules.WholeFlushes) {
			return false // a flush cannot be undone, so keys of other shards are refused
		}
		if steps[i].reaches() && (sc.spread(true) || sc.mayQuery(&steps[i])) {
			return true
		}
	}
	return false
}

// runWithRollback runs a step that may have to be undone.
func (m *Machine) runWithRollback(reply *resp.Writer, step func()) {
	mark, errors := len(reply.Buf), reply.Errors
	s := m.savepoint
	if s == nil {
		s = m.beginSavepoint()
		step()
		if !s.wanted.any() {
			m.savepoint = nil
			s.keys.Forget()
			s.held.notify()
			return
		}
		if !m.KeyLoans.joined() {
			m.rollBack()
		}
	} else if step(); !s.wanted.any() {
		return // join knows what that means
	}
	reply.Buf, reply.Errors = reply.Buf[:mark], errors
	s.wanted.reply(reply)
	m.ordering.stop(StopOnWants)
}

func (m *Machine) beginSavepoint() *savepoint {
	s := &savepoint{}
	s.wanted.queriesOnly = !m.Scripting.spread(true)
	s.stats.changed, s.stats.hits, s.stats.misses = m.changed, m.hits, m.misses
	if m.feed != nil {
		s.feed = *m.feed
	}
	s.pieces.effects, s.pieces.bytes = len(m.region.effects.all), len(m.region.effects.text)
	if b := m.KeyLoans.step; b != nil {
		s.lent = make([]bool, len(b.order))
		for i, k := range b.order {
			s.lent[i] = k.changed
		}
	}
	m.savepoint = s
	return s
}

// save saves the keys that a command is about to change.
func (s *savepoint) save(m *Machine, cmd *Command, args [][]byte, db int) {
	if cmd.RunsScript() || cmd.Name == "ONCE" || !cmd.ArityOK(len(args)) {
		return // its commands are saved one by one
	}
	op := Op{Cmd: cmd, Args: args, DB: db}
	op.commandUses(seesValue, func(db int, key []byte, use Use) {
		if use.Writes && db >= 0 && db < MostDatabases {
			s.keys.Save(m.ks, db, hashslot.Of(key), key)
		}
	})
}

// rollBack makes everything what it was. Blocked clients look at the keys once more, which does no harm.
func (m *Machine) rollBack() {
	s := m.savepoint
	m.savepoint = nil
	if !planted.On(planted.WantedKeyHalf) {
		s.keys.Undo(m.ks)
	}
	m.ks.Settle()
	m.changed, m.hits, m.misses = s.stats.changed, s.stats.hits, s.stats.misses
	if m.feed != nil {
		m.feed.back(&s.feed)
	}
	m.region.effects.back(s.pieces.effects, s.pieces.bytes)
	if b := m.KeyLoans.step; b != nil {
		for i, k := range b.order {
			k.changed = s.lent[i]
		}
	}
}

// storesResult reports whether a command that reads keys by pattern also names a destination key.
func (o *Op) storesResult() bool {
	keys, _ := o.Cmd.AppendKeys(nil, o.Args)
	return len(keys) > 1
}
