package fsm

import (
	"github.com/quorate/quorate/fsm/internal/lease"
	"github.com/quorate/quorate/internal/planted"
)

// RDB files, append-only files and Redis replicas get no leases or attached keys, because they have
// no marks, and such a key would never be deleted. Snapshots and other regions get everything.
//
// The feed therefore withholds each effect that uses a marked key, and then each further effect of
// the operation that depends on one. At the end of the operation, it exports the resulting values of
// the keys that have no mark.

// withheldKeys lists the keys of the running operation that differ from what the feed has exported.
type withheldKeys struct {
	order []lease.Key
	known map[lease.Key]bool // True if consumers of the feed may have an earlier value.
}

func (w *withheldKeys) add(k lease.Key, exported bool) {
	if _, listed := w.known[k]; listed {
		return
	}
	if w.known == nil {
		w.known = map[lease.Key]bool{}
	}
	w.order, w.known[k] = append(w.order, k), exported
}

// withhold reports whether an effect must not be exported, and if so, records the keys that it writes.
func (l Leases) withhold(db int, args [][]byte) bool {
	op := Op{Cmd: findWrite(args), Args: args, DB: db}
	if op.Cmd == nil || planted.On(planted.LeaseExported) {
		return false
	}
	marked := func(db int, key []byte) bool {
		return l.index.Find(db, key) != nil || len(l.stale) > 0 && l.mark(db, key).Kind != lease.None
	}
	hidden := op.looksUp()
	op.commandUses(seesValue, func(db int, key []byte, _ Use) {
		_, listed := l.withheld.known[lease.Key{DB: db, Name: string(key)}]
		hidden = hidden || listed || l.attaching != nil || marked(db, key)
	})
	if hidden {
		op.commandUses(seesValue, func(db int, key []byte, use Use) {
			if use.Writes && !l.m.KeyLoans.step.has(db, key) {
				// A key that a region's full copy marks may have existed here without a mark.
				l.withheld.add(lease.Key{DB: db, Name: string(key)}, !marked(db, key) || l.m.streaming)
			}
		})
	}
	return hidden
}

// markChanged makes the feed reconsider a key whose mark has changed.
func (l Leases) markChanged(k lease.Key, wasMarked bool) {
	if f := l.m.feed; f != nil && !f.mute && l.m.serves(int(k.Slot())) && !planted.On(planted.LeaseExported) {
		l.withheld.add(k, !wasMarked)
	}
}

// exportWithheld brings the consumers of the feed up to date. The index must be current.
func (l Leases) exportWithheld() {
	for _, k := range l.withheld.order {
		if key := []byte(k.Name); l.index.Find(k.DB, key) == nil && l.entry(k) != nil {
			h := l.m.hold(k.DB, key)
			l.m.feed.export(k.DB, h.op().Args...)
		} else if l.withheld.known[k] {
			l.m.feed.export(k.DB, wordDel, key)
		}
	}
	l.withheld = withheldKeys{}
}

// omitFrom leaves the marked keys out of a file that has just been opened.
func (l Leases) omitFrom(s *Snapshot) {
	if l.index.Len() == 0 || planted.On(planted.LeaseExported) {
		return
	}
	s.omitted = make(map[watchedKey]bool, l.index.Len())
	for r := range l.index.All() {
		e, k := l.entry(r.Key), watchedKey{r.DB, r.Name}
		if e == nil {
			continue
		}
		s.omitted[k] = true
		s.sizes[r.DB].keys--
		if e.ExpireAt() != 0 || s.lent[k] != 0 {
			s.sizes[r.DB].expires--
		}
	}
	if p := s.file.Progress; p != nil {
		p.Total.Add(-int64(len(s.omitted)))
	}
}
