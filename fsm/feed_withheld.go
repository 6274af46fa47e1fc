package fsm

import (
	"maps"
	"slices"

	"github.com/quorate/quorate/fsm/internal/lease"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file hides some keys from other programs: leases (LEASE ACQUIRE), keys that are deleted with
// a lease (FENCE ATTACH), and the streams of change capture (CHANGES CREATE). These are "marked":
// they depend on metadata that only Quorate understands. Without it, a lease would never end, and a
// stream would silently stop. RDB files, append-only files and Redis replicas therefore get no
// marked keys. Snapshots and other regions get everything.
//
// The feed is the sequence of commands ("effects") that append-only files and Redis replicas
// receive. It withholds each effect that uses a marked key, and then each further effect of the
// operation that depends on one. At the end of the operation, it exports the resulting values of
// the keys that have no mark.

// exports keeps a machine's marked keys out of files and the feed.
type exports struct{ m *Machine }

// withheldKeys lists the keys of the running operation that differ from what the feed has exported.
type withheldKeys struct {
	order []watchedKey
	known map[watchedKey]bool // True if consumers of the feed may have an earlier value.
}

func (w *withheldKeys) add(k watchedKey, exported bool) {
	if _, listed := w.known[k]; listed {
		return
	}
	if w.known == nil {
		w.known = map[watchedKey]bool{}
	}
	w.order, w.known[k] = append(w.order, k), exported
}

// restricted reports whether there may be marked keys.
func (x exports) restricted() bool {
	return x.m.leases.inUse() || x.m.captures.inUse()
}

// marked reports whether a key has a mark, or had one when the operation began.
func (x exports) marked(db int, key []byte) bool {
	l := x.m.Leases()
	return l.index.Find(db, key) != nil || len(l.stale) > 0 && l.mark(db, key).Kind != lease.None ||
		x.m.Captures().StreamAt(db, key) != nil
}

// withhold reports whether an effect must not be exported, and if so, records the keys that it
// writes for settle. It omits those that belong to other shards in a cross-shard transaction.
//
// Besides effects on marked or already withheld keys, it withholds those that might use one:
// effects within FENCE ATTACH, and those that find keys by a pattern, such as SORT with BY.
func (x exports) withhold(db int, args [][]byte) bool {
	m, op := x.m, Op{Cmd: findWrite(args), Args: args, DB: db}
	if op.Cmd == nil {
		return false
	}
	hidden := op.looksUp()
	op.commandUses(seesValue, func(db int, key []byte, _ Use) {
		_, listed := m.withheld.known[watchedKey{db, string(key)}]
		hidden = hidden || listed || m.leases.attaching != nil || x.marked(db, key)
	})
	if hidden {
		op.commandUses(seesValue, func(db int, key []byte, use Use) {
			if use.Writes && !m.KeyLoans.step.has(db, key) {
				// Replication from another region can mark a key that the feed has already
				// exported.
				k := watchedKey{db, string(key)}
				m.withheld.add(k, !x.marked(db, key) || m.streaming && m.captures.streams[k] == nil)
			}
		})
	}
	return hidden
}

// markChanged makes the feed reconsider a key whose mark has changed.
func (x exports) markChanged(k watchedKey, wasMarked bool) {
	if f := x.m.feed; f != nil && !f.mute && x.m.serves(int(hashslot.Of([]byte(k.key)))) && x.restricted() {
		x.m.withheld.add(k, !wasMarked)
	}
}

// settle exports the withheld changes. It runs at the end of an operation, when all marks are
// final.
func (x exports) settle() {
	m := x.m
	if m.KeyLoans.step != nil || m.savepoint != nil || m.streaming {
		return // A cross-shard transaction, a revertible operation or a replicated batch is still running.
	}
	for _, k := range m.withheld.order {
		if key := []byte(k.key); !x.marked(k.db, key) && m.ks.DB(k.db).Find(hashslot.Of(key), key) != nil {
			h := m.dumpKey(k.db, key)
			m.feed.export(k.db, h.op().Args...)
		} else if m.withheld.known[k] {
			m.feed.export(k.db, wordDel, key)
		}
	}
	m.withheld = withheldKeys{}
}

// omitFrom leaves the marked keys out of a file that has just been opened.
func (x exports) omitFrom(s *Snapshot) {
	if !x.restricted() {
		return
	}
	keys := slices.Collect(maps.Keys(x.m.captures.streams))
	for r := range x.m.leases.index.All() {
		keys = append(keys, watchedKey{r.DB, r.Name})
	}
	s.omitted = make(map[watchedKey]bool, len(keys))
	for _, k := range keys {
		e := x.m.ks.DB(k.db).Find(hashslot.Of([]byte(k.key)), []byte(k.key))
		if e == nil || s.omitted[k] {
			continue
		}
		s.omitted[k] = true
		s.sizes[k.db].keys--
		if e.ExpireAt() != 0 || s.lent[k] != 0 { // lent has the expiries of locked keys.
			s.sizes[k.db].expires--
		}
	}
	if p := s.file.Progress; p != nil {
		p.Total.Add(-int64(len(s.omitted)))
	}
}
