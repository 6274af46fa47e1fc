package fsm

import (
	"bytes"

	"github.com/quorate/quorate/fsm/call"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/rules"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file gives commands the keys that routing cannot foresee. For example, TS.ADD also writes to
// the time series that hold aggregates of its key. If such a key is unavailable, the write is
// rolled back, and retried with that key.
//
// A linked key is named by a value instead of an argument, like the destination of a compaction rule.
// It is usually available, because it shares the slot of that value. If it is locked or in another
// shard, the write requests it as a script does (undeclared_keys.go).
//
// For a key of another shard, the retry is a cross-shard transaction: that shard locks the key and
// sends its value. To avoid copying a long series, a command can request only an "excerpt": the
// elements from a given time on, described by extents. A changed excerpt cannot replace the value,
// so the key's shard later repeats each change as a command.
//
// Treating these writes like scripts in all respects would be simpler, but the shards could then no
// longer run their parts of a pipeline in parallel.
//
// RENAME changes linked keys too, but few values have any. It therefore lacks Command.WritesLinks,
// and gets a savepoint only if its value has links.

// relinkers holds call.Family.Relink for each type. Only initialization changes it.
var relinkers = map[*keyspace.ObjectType]func(c *WriteCall, from, to []byte) bool{}

// Relink lets a value of type t update its links before RENAME moves it. If it returns false, it
// has written an error reply.
func (h callHost) Relink(t *keyspace.ObjectType, from, to []byte) bool {
	return relinkers[t](&h.f.WriteCall, from, to)
}

func isRename(c *Command, _ [][]byte) bool { return c.Name == "RENAME" || c.Name == "RENAMENX" }

// renamesLinked reports whether an operation needs a savepoint because it may rename a value with
// links. It must depend only on what is logged.
func (m *Machine) renamesLinked(op *Op) bool {
	if !op.has(isRename) || !m.runs.Has(rules.StandaloneSeries) || !m.mayLackLinks() {
		return false
	}
	return op.has(func(c *Command, args [][]byte) bool {
		if !isRename(c, args) || !c.ArityOK(len(args)) {
			return false
		}
		e := m.ks.DB(op.DB).Find(hashslot.Of(args[1]), args[1])
		return e != nil && e.RefuseMove(args[1]) != "" // MOVE refuses exactly the values with links.
	})
}

// writesLinks reports whether the operation has a command with Command.WritesLinks.
func (o *Op) writesLinks() bool { return o.has(changesLinks) }

// ReadsLinks reports whether the operation may read keys that only its values name.
func (o *Op) ReadsLinks() bool {
	return o.has(func(c *Command, args [][]byte) bool { return c.ReadsLinks && c.ByPattern(args) })
}

func (o *Op) followsLinks() bool { return o.has(mayChangeLinks) || o.ReadsLinks() }

// LinkedReads calls visit for the keys that a transaction's reads may reach through links. It must wait
// for their locks in advance, because a read cannot roll back the writes beside it.
func (m *Machine) LinkedReads(op *Op, visit func(db int, key []byte, use Use)) {
	if !op.ReadsLinks() || !op.Writes() {
		return
	}
	op.Uses(func(db int, key []byte, _ Use) {
		if !IsDatabase(db) {
			return
		}
		for _, other := range linksOf(m.ks.DB(db).Find(hashslot.Of(key), key), key) {
			visit(db, other, Use{})
		}
	})
}

// WritesLinks reports whether the batch may change keys that only its values name.
func (u *Unit) WritesLinks() bool { return anyCommand(u.Ops, mayChangeLinks) }

func mayChangeLinks(c *Command, args [][]byte) bool { return c.WritesLinks || isRename(c, args) }

func changesLinks(c *Command, _ [][]byte) bool { return c.WritesLinks }

// mayLackLinks reports whether a linked key may be unavailable, and the node that has sent the
// operation can obtain it and retry. In cluster mode, that is so only in a cross-shard transaction,
// or in an entry that lets scripts use undeclared keys of other shards.
func (m *Machine) mayLackLinks() bool { return m.KeyLoans.step != nil || m.Scripting.spread(true) }

// AcquireLinked reports whether a linked key is available with its whole value, and otherwise
// requests it. A command calls it before it looks the key up, and fails if the result is false.
func (h callHost) AcquireLinked(key []byte) bool { return h.acquire(key, nil) }

// AcquireNewest is like AcquireLinked, but an excerpt that starts at the time from suffices. If ok
// is true and whole is false, the key holds an excerpt. That may stem from an earlier request, so
// the command must check that it reaches back far enough, and otherwise call AcquireLinked.
func (h callHost) AcquireNewest(key []byte, from int64) (whole, ok bool) {
	if !h.f.m.runs.Has(rules.Delegation) || h.f.m.KeyLoans.here(h.f.DB, key, true) {
		return true, h.AcquireLinked(key)
	}
	return h.f.m.KeyLoans.step.sent(h.f.DB, key) != sendsExcerpt, h.acquire(key, call.Since(uint64(max(from, 0))))
}

// RepeatAtOwner follows each change to a key that another shard has sent. If that was an excerpt,
// the command args is queued for that shard, which runs it on the whole value after the commit.
func (h callHost) RepeatAtOwner(key []byte, args [][]byte) {
	if b, db := h.f.m.KeyLoans.step, h.f.DB; b.sent(db, key) == sendsExcerpt {
		b.repeat(b.keys[watchedKey{db, string(key)}].participant, db, args)
	}
}

// acquire reports whether a linked key is available. With extents, an excerpt suffices. Under a
// savepoint, it saves an available key for a rollback. It adds an unavailable one to the wanted
// keys if a retry is possible, which causes the rollback and the retry.
func (h callHost) acquire(key []byte, extents []Extent) bool {
	m, db := h.f.m, h.f.DB
	if d := m.Scripting.dryRun; d != nil { // A trial run to discover keys fetches them on demand.
		return d.fetch(m, db, key, true)
	}
	b, here := m.KeyLoans.step, m.KeyLoans.here(db, key, true)
	if extents != nil && b.sent(db, key) == sendsExcerpt {
		here = b.keys[watchedKey{db, string(key)}].mode.permits(true)
	}
	switch s := m.savepoint; {
	case s == nil:
	case here:
		s.keys.Save(m.ks, db, hashslot.Of(key), key)
	case m.mayLackLinks() && !s.wanted.final && len(s.wanted.keys) <= maxWanted:
		before := len(s.wanted.keys)
		if s.wanted.add(db, bytes.Clone(key), Use{Writes: true}); len(s.wanted.keys) > before {
			s.wanted.keys[before].Extents = extents
		}
		s.wanted.keys[s.wanted.find(db, key)].Widen(extents)
	}
	return here
}

// Widen merges another request for a linked key into k, by keeping the earlier start time. Nil
// extents request the whole value.
func (k *NeededKey) Widen(extents []Extent) {
	if k.Extents != nil && (extents == nil || extents[0].After.MS < k.Extents[0].After.MS) {
		k.Extents = extents
	}
}
