package converge

import (
	"bytes"
	"slices"

	"github.com/quorate/quorate/fsm/cells"
	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/pieces"
	"github.com/quorate/quorate/fsm/stamp"
)

// What is here only reads.

// Copy returns the body with all keys, for a region that has seen so much: of that it gets only the stamps.
func (s *Slot) Copy(seen stamp.Vector) []byte {
	out := &bodyWriter{Writer: cells.Writer{Seen: seen}}
	s.eachKnown(func(db int, name []byte) {
		k := s.open(db, name).unparked()
		out.key(k, k.whole(), true)
	})
	return out.Buf
}

// eachOdd calls visit for the keys that have more than plain cells may, or aren't shown, with the cells of which the marks have all.
func (s *Slot) eachOdd(visit func(k *key, full *cells.Key)) {
	s.eachHead(func(db int, name []byte, h *head) {
		if h.flags != 0 || len(h.text) > 0 || h.times.Until() != 0 && s.Keyspace.DB(db).Find(s.Number, name) == nil || h.rest.At == 0 {
			k := s.open(db, bytes.Clone(name))
			visit(k, &cells.Key{Times: k.head.times, Cells: k.fullCells()})
		}
	})
}

// Untidy calls visit for the keys of which this region has something to end, with the deed that does.
func (s *Slot) Untidy(visit func(db int, key []byte, d Deed)) {
	s.eachOdd(func(k *key, full *cells.Key) {
		if k.hasQueueable(full.Cells) || k.value == nil && !k.head.is(parked) && s.tidyWhole(full) || k.value != nil && slices.ContainsFunc(full.Cells, func(c cells.Cell) bool { return s.tidyCell(&c) }) {
			visit(k.db, k.name, Tidy(0))
		}
	})
}

// Conflicts calls visit for the values that have lost against a later one, and aren't overwritten yet.
func (s *Slot) Conflicts(visit func(pieces.Conflict)) {
	s.eachOdd(func(k *key, full *cells.Key) {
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
