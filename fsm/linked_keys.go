package fsm

import (
	"bytes"

	"github.com/quorate/quorate/slots/hashslot"
)

// A linked key is named by a value instead of an argument, like the destination of a compaction rule.
// It is usually available, because it shares the slot of that value. If it is locked or in another
// shard, the write requests it as a script does (undeclared_keys.go).
//
// Treating these writes like scripts in all respects would be simpler, but the shards could then no
// longer run their parts of a pipeline in parallel.

// writesLinks reports whether the operation has a command that may change linked keys.
func (o *Op) writesLinks() bool { return o.has(changesLinks) }

// WritesLinks reports whether the batch may change keys that only its values name.
func (u *Unit) WritesLinks() bool { return anyCommand(u.Ops, changesLinks) }

func changesLinks(c *Command, _ [][]byte) bool { return c.WritesLinks }

// mayLackLinks reports whether a linked key may be unavailable, and the sender can obtain it. In
// cluster mode, only cross-shard transactions have such a sender.
func (m *Machine) mayLackLinks() bool { return m.KeyLoans.step != nil || m.Scripting.spread(true) }

func (h callHost) AcquireLinked(key []byte) bool {
	m, db := h.f.m, h.f.DB
	here := m.KeyLoans.here(db, key, true)
	switch s := m.savepoint; {
	case s == nil:
	case here:
		s.keys.Save(m.ks, db, hashslot.Of(key), key)
	case m.mayLackLinks() && !s.wanted.final && len(s.wanted.keys) <= maxWanted:
		s.wanted.add(db, bytes.Clone(key), Use{Writes: true})
	}
	return here
}
