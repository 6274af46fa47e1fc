package converge

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
)

// This file contains the read-only scans of a hash slot in an active-active database. They copy the
// slot for a region that has missed changes, find CRDT metadata that is no longer needed, and list
// the values that lost to concurrent writes in other regions.

// Copy encodes all keys of the slot for a region with version vector seen. For versions that the
// region has seen, it includes only the timestamps.
func (s *Slot) Copy(seen stamp.Vector) []byte {
	out := &bodyWriter{Writer: cells.Writer{Seen: seen}}
	s.eachKnown(func(db int, name []byte) {
		k := s.open(db, name).unparked()
		out.key(k, k.whole(), true)
	})
	return out.Buf
}

// eachIrregular calls visit for each key that may have conflicts, counters or hidden state. full
// holds the elements that are stored entirely in the metadata.
func (s *Slot) eachIrregular(visit func(k *key, full *cells.Key)) {
	s.eachHead(func(db int, name []byte, h *head) {
		if h.flags != 0 || len(h.stringMark) > 0 || h.times.Until() != 0 && s.Keyspace.DB(db).Find(s.Number, name) == nil || h.defaults.At == 0 {
			k := s.open(db, bytes.Clone(name))
			visit(k, &cells.Key{Times: k.head.times, Cells: k.fullCells()})
		}
	})
}

// Untidy calls visit for each key with metadata that this region should garbage-collect or queue
// for deletion, and passes the mutation record that does so.
func (s *Slot) Untidy(visit func(db int, key []byte, d Deed)) {
	s.eachIrregular(func(k *key, full *cells.Key) {
		if k.hasQueueable(full.Cells) || k.value == nil && !k.head.is(parked) && s.tidyWhole(full) || k.value != nil && slices.ContainsFunc(full.Cells, func(c cells.Cell) bool { return s.tidyCell(&c) }) {
			visit(k.db, k.name, Tidy(0))
		}
	})
}

// Conflicts calls visit for each value that lost to a concurrent write and is not overwritten yet.
func (s *Slot) Conflicts(visit func(pieces.Conflict)) {
	s.eachIrregular(func(k *key, full *cells.Key) {
		if k.value == nil || k.db == keyspace.Aside {
			return
		}
		for _, c := range full.Cells {
			lost := c.Lost()
			if !k.shows(c.Kind) && c.Latest() != 0 {
				value, _ := c.Value()
				lost = append(lost, cells.Version{Stamps: cells.Stamps{Made: c.Latest()}, Value: value})
			}
			id, entry := cells.EntryOf(c.Name)
			switch {
			case c.Kind == keyspace.KindList:
				c.Name = nil
			case c.Kind != keyspace.KindStream:
			case entry:
				c.Name = idWord(id)
			default:
				continue
			}
			for _, v := range lost {
				if c.Kind == keyspace.KindStream {
					v.Value = bytes.Join(pairsOf(v.Value), []byte(" "))
				}
				typeName := c.Kind.String()
				if c.Kind == keyspace.KindObject {
					if t, _ := typeOfDump(v.Value); t != nil {
						typeName = t.Name
					}
				}
				visit(pieces.Conflict{DB: k.db, Key: k.name, Type: typeName, Name: c.Name, Value: v.Value, Stamp: v.Made})
			}
		}
	})
}
