package search

import (
	"math"
	"slices"

	"github.com/quorate/quorate/fsm/keyspace"
	"github.com/quorate/quorate/fsm/search/schema"
	"github.com/quorate/quorate/fsm/search/text"
	"github.com/quorate/quorate/slots/hashslot"
)

// This file updates a search index when a key changes. The indexed values of a key are encoded as
// cells: 32-bit words that hold term numbers, halves of floats or vector IDs. A running query
// (Reader) must keep seeing the index as it was at its start. If one can see the old version of a
// document, that version is retired: it keeps its number and stays in the field indexes until it is
// purged. Otherwise, the new version takes over the number, and only changed fields are updated.

// A document is one version of an indexed key.
type document struct {
	key string
	// cells starts with the offset of each field's cells, and the end of the last. It is nil if the
	// document does not fit the schema.
	cells  []uint32
	text   uint64 // A digest, which spares splitting unchanged text into words again.
	score  float64
	length uint32 // The number of words, multiplied by the weights of their fields.
	number uint32

	expires    int64 // When the key or its next field expires, or zero.
	keyExpires int64
	born, died uint64          // Values of Index.version.
	value      *keyspace.Value // Set once the keyspace no longer has this version.
	slot       uint16
	fate       fate
}

// field returns the cells of a field. d may be nil, or older than the field.
func (d *document) field(i int) []uint32 {
	if d == nil || d.cells == nil || i+1 >= int(d.cells[0]) {
		return nil
	}
	return d.cells[d.cells[i]:d.cells[i+1]]
}

// expiredAt reports whether all of the document has expired by a time.
func (d *document) expiredAt(now int64) bool { return d.fate == ends && d.expires <= now }

// A fieldIndex finds documents by the values of one field.
type fieldIndex interface {
	// encode appends the cells for some values. old has those of the previous version. The new cells
	// must then be passed to replace, unless they equal the old ones of the same document number.
	encode(dst []uint32, v *fieldValues, old []uint32, language text.Language) []uint32
	// replace changes the cells under which a document is found.
	replace(doc uint32, old, next []uint32)
	// cellBytes estimates the memory that the index needs for each cell.
	cellBytes() int
}

// cost estimates the memory of a document in bytes, without the words that it shares with others.
func (x *Index) cost(d *document) int64 {
	const documentBytes = 112 + 8 + 48 // The structure, and its entries in docs and byKey.
	bytes := int64(documentBytes + len(d.key) + 4*cap(d.cells))
	if d.expires != 0 {
		bytes += int64(cellsPerNumber * x.expiry[ends].cellBytes())
	}
	for i, f := range x.fields {
		bytes += int64(len(d.field(i))) * int64(f.cellBytes())
	}
	return bytes
}

// reindex makes the index reflect the entry of a key, which may be nil. It retains key.
func (x *Index) reindex(key string, e *keyspace.Entry) {
	old := x.byKey[key]
	if old != nil {
		x.withdraw(old)
	}
	// One entry deletes thousands of expired keys, so the background work purges those.
	retire := old != nil && (x.readers.canSee(old) || e == nil && old.expiredAt(x.now))
	if x.version++; retire {
		old.died, x.retired = x.version, append(x.retired, old)
	}
	defer x.extractor.reset()
	if e == nil || !x.extractor.extract(key, &e.Value, e.ExpireAt(), x.now) {
		if old != nil && !retire {
			x.purge(old)
		}
		return
	}
	d := x.newDocument(key, old)
	if d.expires != 0 {
		c, _ := contentOf(x.Schema, &e.Value, x.now)
		d.keyExpires = e.ExpireAt()
		d.fate = x.fateOf(d, c)
	}
	if old == nil || retire {
		d.number, old = x.docs.add(), nil
	} else {
		d.number = old.number
	}
	*x.docs.at(d.number) = d
	x.post(d.number, old, d)
	x.publish(d)
}

// newDocument encodes what the extractor has found.
func (x *Index) newDocument(key string, old *document) *document {
	found := &x.extractor
	d := &document{key: key, slot: hashslot.Of([]byte(key)), score: found.score, expires: found.expires, born: x.version}
	if found.err != nil || found.filtered {
		return d
	}
	d.text = found.textDigest()
	sameText := old != nil && old.cells != nil && old.text == d.text
	cells, length := append(x.cells[:0], make([]uint32, len(x.fields)+1)...), 0.0
	for i, f := range x.Schema.Fields {
		cells[i] = uint32(len(cells))
		if f.Type == schema.Text && sameText {
			cells = append(cells, old.field(i)...)
		} else if !f.NoIndex {
			cells = x.fields[i].encode(cells, &found.fields[i], old.field(i), found.language)
		}
		if words := len(cells) - int(cells[i]); f.Type == schema.Text && words > 0 {
			length += f.Weight * float64(words-(len(found.fields[i].texts)-1)) // Without the gaps.
		}
	}
	if x.stalled != nil {
		d.text = 0 // The stall may have cut a field short, so a later version must not reuse the cells.
	}
	cells[len(x.fields)] = uint32(len(cells))
	d.cells, d.length = slices.Clone(cells), uint32(min(math.Ceil(length), math.MaxUint32))
	if cap(cells) <= largestBuffer {
		x.cells = cells
	}
	return d
}

// post updates the fields that differ between two versions with one number. Either may be nil.
func (x *Index) post(number uint32, old, next *document) {
	for i, f := range x.fields {
		if before, after := old.field(i), next.field(i); !slices.Equal(before, after) {
			f.replace(number, before, after)
		}
		switch missing := x.missing[i]; {
		case missing == nil:
		case next != nil && next.cells != nil && !x.extractor.fields[i].present:
			missing.Add(number)
		default:
			missing.Remove(number)
		}
	}
}

// publish makes d the current version of its key.
func (x *Index) publish(d *document) {
	x.byKey[d.key] = d
	if d.expires != 0 {
		itemsOf(x.expiry.of(d)).Set(numberEntry{float64(d.expires), d.number})
	}
	if d.cells != nil {
		x.live.Add(d.number)
	} else if x.extractor.err != nil {
		x.failed.Add(d.number)
	}
	x.count(d, 1)
}

// withdraw undoes publish.
func (x *Index) withdraw(d *document) {
	delete(x.byKey, d.key)
	if d.expires != 0 {
		itemsOf(x.expiry.of(d)).Delete(numberEntry{float64(d.expires), d.number})
	}
	x.live.Remove(d.number)
	x.failed.Remove(d.number)
	x.count(d, -1)
}

func (x *Index) count(d *document, sign int64) {
	if x.bytes += sign * x.cost(d); d.cells == nil {
		return
	}
	change := totals{sign, sign * int64(d.length)}
	x.totals = x.totals.plus(change)
	if sum := x.bySlot[d.slot].plus(change); sum.docs > 0 {
		x.bySlot[d.slot] = sum
	} else {
		delete(x.bySlot, d.slot)
	}
}

// purge removes a withdrawn version that no Reader can see.
func (x *Index) purge(d *document) {
	x.post(d.number, d, nil)
	x.docs.remove(d.number)
}
